// 1,000 queues in SQLite share 16 MiB, with a group. Link it with -lsqlite3.
// Another connection locks the database for a while, so reads, writes and deletes fail. No message is lost.
// One more consumer receives twice the memory limit and then hangs, without holding up the others.
#include <queuecore.h>
#include <sqlite3.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { QUEUES = 1000, WINDOW = 20 };

typedef struct {
    qc_queue_id id;
    uint64_t last;          // the sequence of its newest message
    size_t credit;          // of its consumer
    size_t pending_deletes; // its entries in stale_rows
    int number;
} queue;

// The address of a body is in qc_message.user.
typedef struct {
    size_t length;
    char bytes[];
} body;

static long failed_reads, failed_writes, failed_deletes; // a broker also logs them

static void die(const char *why) {
    fprintf(stderr, "%s\n", why);
    exit(1);
}
static void *allocate(size_t size) {
    void *block = malloc(size);
    if (block == NULL) die("out of memory");
    return block;
}

static body *body_at(uint64_t user) { return (body *)(uintptr_t)user; }
static uint32_t size_in_memory(size_t length) { return (uint32_t)(sizeof(body) + length + QC_MESSAGE_OVERHEAD_BYTES); }
static qc_message new_message(uint64_t sequence, const void *bytes, size_t length) {
    body *copy = allocate(sizeof(body) + length);
    copy->length = length;
    if (length > 0) memcpy(copy->bytes, bytes, length);
    return (qc_message){.sequence = sequence, .user = (uintptr_t)copy, .size_bytes = size_in_memory(length)};
}

// ---- The store

static sqlite3 *database;
static sqlite3_stmt *select_page, *insert_message, *delete_message;

// In a broker: a file. This database is in memory, and its connections lock each other out too.
static sqlite3 *open_connection(void) {
    const int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_URI;
    sqlite3 *connection = NULL;
    if (sqlite3_open_v2("file:/queues?vfs=memdb", &connection, flags, NULL) != SQLITE_OK) die(sqlite3_errmsg(connection));
    sqlite3_busy_timeout(connection, 5000); // otherwise even a brief lock of another connection fails a statement
    return connection;
}
static void execute(sqlite3 *connection, const char *sql) {
    if (sqlite3_exec(connection, sql, NULL, NULL, NULL) != SQLITE_OK) die(sqlite3_errmsg(connection));
}
static sqlite3_stmt *prepare(const char *sql) {
    sqlite3_stmt *statement = NULL;
    if (sqlite3_prepare_v2(database, sql, -1, &statement, NULL) != SQLITE_OK) die(sqlite3_errmsg(database));
    return statement;
}
static void open_database(void) {
    database = open_connection();
    execute(database, "CREATE TABLE messages (queue, sequence, body, PRIMARY KEY (queue, sequence)) WITHOUT ROWID");
    select_page = prepare("SELECT sequence, body FROM messages WHERE queue = ? AND sequence BETWEEN ? AND ? ORDER BY sequence");
    insert_message = prepare("INSERT INTO messages VALUES (?, ?, ?)");
    delete_message = prepare("DELETE FROM messages WHERE queue = ? AND sequence = ?");
}
static void close_database(void) {
    sqlite3_finalize(select_page);
    sqlite3_finalize(insert_message);
    sqlite3_finalize(delete_message);
    sqlite3_close(database);
}

// Runs an insert or a delete, and returns whether it has succeeded.
static bool change_row(sqlite3_stmt *statement, int queue_number, uint64_t sequence) {
    sqlite3_bind_int(statement, 1, queue_number);
    sqlite3_bind_int64(statement, 2, (sqlite3_int64)sequence);
    const int status = sqlite3_step(statement);
    sqlite3_reset(statement); // also after a failure
    sqlite3_clear_bindings(statement);
    return status == SQLITE_DONE;
}
static bool insert_row(int queue_number, uint64_t sequence, const void *bytes, size_t length) {
    if (sqlite3_bind_blob64(insert_message, 3, bytes, length, SQLITE_STATIC) != SQLITE_OK) return false;
    return change_row(insert_message, queue_number, sequence);
}

// The row of an acknowledged message whose delete has failed. The timer tries again. Only a restart before that would deliver
// the message once more. Each row counts against its queue's credit, even after a reconnect, which bounds the list.
typedef struct stale_row {
    struct stale_row *next;
    uint64_t sequence;
    queue *owner;
} stale_row;
static stale_row *stale_rows;

static void delete_row(queue *q, uint64_t sequence) {
    if (change_row(delete_message, q->number, sequence)) return;
    failed_deletes += 1;
    q->pending_deletes += 1;
    stale_row *row = allocate(sizeof *row);
    *row = (stale_row){.next = stale_rows, .sequence = sequence, .owner = q};
    stale_rows = row;
}

static void discard(void *ctx, const qc_message *message) {
    (void)ctx;
    free(body_at(message->user));
}
static int fetch(void *ctx, uint64_t first, uint64_t last, size_t max_messages, uint64_t max_bytes, qc_message *out, size_t *count) {
    const queue *q = ctx;
    uint64_t page_bytes = 0;
    sqlite3_bind_int(select_page, 1, q->number);
    sqlite3_bind_int64(select_page, 2, (sqlite3_int64)first);
    sqlite3_bind_int64(select_page, 3, (sqlite3_int64)last);
    while (*count < max_messages && sqlite3_step(select_page) == SQLITE_ROW) {
        const void *bytes = sqlite3_column_blob(select_page, 1);
        const size_t length = sqlite3_column_bytes(select_page, 1);
        page_bytes += size_in_memory(length);
        if (*count > 0 && page_bytes > max_bytes) break;
        out[(*count)++] = new_message(sqlite3_column_int64(select_page, 0), bytes, length);
    }
    // Return the error of the last step. An empty page without one would say that the range has no messages.
    const int status = sqlite3_reset(select_page);
    while (status != SQLITE_OK && *count > 0) discard(ctx, &out[--*count]);
    return status;
}

// ---- The broker

static qc_usage *memory;
static qc_group *group;

// Has written the whole message when it returns. It only borrows the body, and must not call the broker:
// acknowledgements and a closed socket are later events.
static void send_to_consumer(const queue *q, const qc_message *message);

// For calls that fail only through a bug, or for lack of memory.
static void check(qc_status status) {
    if (status != QC_OK) die(qc_last_error());
}
static void start(uint64_t limit) {
    check(qc_usage_create(&(qc_usage_options){.struct_size = sizeof(qc_usage_options), .limit_bytes = limit}, &memory));
    check(qc_group_create(memory, NULL, &group));
    check(qc_group_set_policy(group, QC_POLICY_WEIGHTED_QUOTAS));
    check(qc_group_set_reclaim_percent(group, 50)); // from half of the limit, the group frees the bodies of sent messages
}
static void add_queue(queue *q) { // after a restart, qc_group_open() follows
    check(qc_group_add_queue(group, &(qc_store){sizeof(qc_store), q, fetch, discard}, NULL, &q->id, NULL));
}

// Returns whether the message is stored. If it is not, the group never hears of it, and the producer may send it again.
static bool on_publish(queue *q, const void *bytes, size_t length) {
    if (!insert_row(q->number, q->last + 1, bytes, length)) {
        failed_writes += 1;
        return false;
    }
    const qc_message message = new_message(++q->last, bytes, length);
    int kept = 0;
    check(qc_group_push(group, q->id, &message, /*open=*/0, &kept));
    if (!kept) discard(q, &message);
    return true;
}

// The body now belongs to the group, unless qc_group_settle() returns it. If your socket writes complete later, call
// this at each completion, give each write its own copy of the body, and limit each consumer's unsent bytes.
static void on_sent(const queue *q, uint64_t sequence) {
    const qc_status status = qc_group_sent(group, q->id, sequence);
    if (status != QC_ERR_NOT_FOUND) check(status); // a late completion finds the message acknowledged or requeued
}
static void dispatch(queue *q) {
    if (q->credit <= q->pending_deletes) return;
    const size_t credit = q->credit - q->pending_deletes;
    qc_message messages[WINDOW];
    size_t count = 0;
    const qc_status status = qc_group_pull(group, q->id, credit < WINDOW ? credit : WINDOW, messages, &count);
    if (status == QC_ERR_STORE) { // no message is lost, and a later tick makes the queue ready again
        failed_reads += 1;
        return;
    }
    check(status);
    q->credit -= count;
    for (size_t i = 0; i < count; ++i) {
        send_to_consumer(q, &messages[i]);
        on_sent(q, messages[i].sequence);
    }
}
static void on_credit(queue *q, size_t more) {
    q->credit += more;
    dispatch(q);
}
// The connection has checked that it has sent this message.
static void on_ack(queue *q, uint64_t sequence) {
    uint64_t user = 0;
    delete_row(q, sequence);
    const qc_status status = qc_group_settle(group, q->id, sequence, &user);
    if (status == QC_ERR_NOT_FOUND) { // it may have been requeued, and must not come again
        check(qc_group_remove_message(group, q->id, sequence));
        return;
    }
    check(status);
    free(body_at(user)); // NULL if the group has released the body
}
// The bodies in flight become the group's again, so do not free them.
static void on_last_consumer_gone(queue *q) {
    q->credit = 0;
    check(qc_group_consumers_left(group, q->id));
}

static void retry_deletes(void) {
    for (int i = 0; i < 1000 && stale_rows != NULL; ++i) { // not all at once, which would stall the loop
        stale_row *row = stale_rows;
        if (!change_row(delete_message, row->owner->number, row->sequence)) return;
        stale_rows = row->next;
        row->owner->pending_deletes -= 1;
        dispatch(row->owner);
        free(row);
    }
}
static void on_timer(void) { // every 10 to 100 ms
    check(qc_group_tick(group));
    retry_deletes();
}
static void before_sleep(void) {
    for (;;) {
        qc_queue_id id = 0;
        void *q = NULL;
        check(qc_group_next_ready(group, &id, &q));
        if (id == 0) return;
        dispatch(q);
    }
}

// ---- The clients, with a simulated clock. Each queue has a producer and a consumer.

enum { BACKLOG = 180, MESSAGES = 200, BODY_BYTES = 300 }; // for each queue
enum { HUNG_MESSAGES = 2048, HUNG_BODY_BYTES = 16 << 10 };
enum { DISCONNECT_AT = 1, LOCK_AT = 3, UNLOCK_AT = 8, WRITABLE_AT = 14, END_AT = 1000 };

typedef struct {
    int published, acknowledged, in_flight;
    uint64_t sequences[WINDOW]; // of the messages in flight
} client;

static queue queues[QUEUES];
static client clients[QUEUES];
static queue hung_queue = {.number = QUEUES};
static long acknowledged, redelivered;

static void expect(bool is_true, const char *what) {
    if (is_true) return;
    fprintf(stderr, "expected: %s\n", what);
    exit(1);
}
static void expect_equal(long actual, long expected, const char *what) {
    if (actual == expected) return;
    fprintf(stderr, "%s: %ld, expected %ld\n", what, actual, expected);
    exit(1);
}

static void write_order(char text[BODY_BYTES], const queue *q, int number) {
    memset(text, '.', BODY_BYTES);
    snprintf(text, BODY_BYTES, "order %d of queue %d", number, q->number);
}
// Sends the next order. One that is refused comes again at the next call.
static void produce(queue *q) {
    client *c = &clients[q->number];
    char text[BODY_BYTES];
    if (c->published == MESSAGES) return;
    write_order(text, q, c->published);
    if (on_publish(q, text, sizeof text)) c->published += 1;
}
static void send_to_consumer(const queue *q, const qc_message *message) {
    if (q == &hung_queue) return; // its consumer never answers
    client *c = &clients[q->number];
    const body *received = body_at(message->user);
    char text[BODY_BYTES];
    write_order(text, q, c->acknowledged + c->in_flight);
    expect(received->length == sizeof text && memcmp(received->bytes, text, sizeof text) == 0, "the next order, intact");
    c->sequences[c->in_flight++] = message->sequence;
    if (message->redeliveries > 0) redelivered += 1;
}
// Acknowledges all that has arrived, and asks for as much again.
static void consume(queue *q) {
    client *c = &clients[q->number];
    const int count = c->in_flight;
    for (int i = 0; i < count; ++i) on_ack(q, c->sequences[i]);
    c->in_flight = 0;
    c->acknowledged += count;
    acknowledged += count;
    if (count > 0) on_credit(q, count);
}
// The consumer disconnects with messages in flight, and another one takes its place. One acknowledgement arrives in between.
static void replace_consumer(queue *q) {
    client *c = &clients[q->number];
    c->in_flight = 0;
    on_last_consumer_gone(q);
    on_ack(q, c->sequences[0]);
    c->acknowledged += 1;
    acknowledged += 1;
    on_credit(q, WINDOW);
}

static void start_hung_consumer(void) {
    static const char text[HUNG_BODY_BYTES] = "report";
    add_queue(&hung_queue);
    on_credit(&hung_queue, HUNG_MESSAGES);
    for (int i = 0; i < HUNG_MESSAGES; ++i) {
        expect(on_publish(&hung_queue, text, sizeof text), "a stored message");
        before_sleep();
    }
    expect_equal((long)hung_queue.credit, 0, "messages that the hung consumer has not received");
}

static long select_number(const char *sql) {
    sqlite3_stmt *statement = prepare(sql);
    if (sqlite3_step(statement) != SQLITE_ROW) die(sqlite3_errmsg(database));
    const long number = sqlite3_column_int(statement, 0);
    sqlite3_finalize(statement);
    return number;
}

int main(void) {
    open_database();
    start(16 << 20);
    start_hung_consumer();
    for (int i = 0; i < QUEUES; ++i) {
        queues[i].number = i;
        add_queue(&queues[i]);
        for (int sent = 0; sent < BACKLOG; ++sent) produce(&queues[i]);
    }
    for (int i = 0; i < QUEUES / 2; ++i) on_credit(&queues[i], WINDOW);

    expect(select_number("PRAGMA busy_timeout") > 0, "a busy timeout");
    sqlite3_busy_timeout(database, 0); // simulates a lock that outlasts the timeout, without the wait
    sqlite3 *maintenance = open_connection();
    for (int tick = 0; tick < END_AT; ++tick) {
        if (tick == DISCONNECT_AT) replace_consumer(&queues[0]);
        if (tick == LOCK_AT) {
            execute(maintenance, "BEGIN EXCLUSIVE");                                 // the broker's statements get SQLITE_BUSY
            for (int i = QUEUES / 2; i < QUEUES; ++i) on_credit(&queues[i], WINDOW); // the other consumers connect
        }
        if (tick == UNLOCK_AT) {
            execute(maintenance, "COMMIT");
            execute(database, "PRAGMA query_only = ON"); // reads succeed again, but deletes still fail
        }
        if (tick == WRITABLE_AT) execute(database, "PRAGMA query_only = OFF");
        for (int i = 0; i < QUEUES; ++i) {
            produce(&queues[i]);
            consume(&queues[i]);
        }
        on_timer();
        before_sleep();
    }
    sqlite3_close(maintenance);

    qc_cursor_stats stats = {.struct_size = sizeof stats};
    check(qc_group_get_queue_stats(group, queues[QUEUES - 1].id, &stats));
    expect(stats.loaded > 0, "messages from the backlog");
    expect(stats.loaded >= 10 * (stats.fetches - stats.failed_fetches), "large pages beside the hung consumer");
    expect(failed_reads > 0, "a failed read");
    expect(failed_writes > 0, "a failed write");
    expect(failed_deletes > 0, "a failed delete");
    expect(failed_deletes <= QUEUES * WINDOW, "at most a window of failed deletes per queue");
    expect_equal(redelivered, WINDOW - 1, "redelivered messages");
    expect_equal(acknowledged, (long)QUEUES * MESSAGES, "acknowledged messages");
    expect_equal(select_number("SELECT count(*) FROM messages"), HUNG_MESSAGES, "rows left");
    check(qc_group_remove_queue(group, hung_queue.id)); // discards the sent bodies that it still has
    expect_equal(qc_usage_bytes(memory), 0, "bytes in use");
    printf("%ld messages, %ld redelivered\n", acknowledged, redelivered);

    for (int i = 0; i < QUEUES; ++i) on_last_consumer_gone(&queues[i]); // qc_group_destroy() frees no unsent body in flight
    qc_group_destroy(group);
    qc_usage_destroy(memory);
    close_database();
    return 0;
}
// prints: 200000 messages, 19 redelivered
