// 1,000 queues in SQLite share 16 MiB, with a group. Link it with -lsqlite3.
#include <queuecore.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { QUEUES = 1000, WINDOW = 20, BODY_BYTES = 300 };

typedef struct {
    qc_queue_id id;
    uint64_t last; // the sequence of its newest message
    size_t credit; // of its consumers
    int number;
} queue;

// ---- Your store. The address of a message's body is in qc_message.user.

static sqlite3 *database;
static sqlite3_stmt *select_page, *insert_message, *delete_message;
static long reads;

static void run(sqlite3_stmt *statement, const queue *q, uint64_t sequence) {
    sqlite3_bind_int(statement, 1, q->number);
    sqlite3_bind_int64(statement, 2, (sqlite3_int64)sequence);
    if (sqlite3_step(statement) != SQLITE_DONE || sqlite3_reset(statement) != SQLITE_OK) abort();
}

static qc_message load(uint64_t sequence, const void *body, int size) {
    void *copy = malloc(size);
    if (copy == NULL) abort();
    return (qc_message){.sequence = sequence, .user = (uintptr_t)memcpy(copy, body, size), .size_bytes = size};
}

static void discard(void *ctx, const qc_message *message) {
    (void)ctx;
    free((void *)(uintptr_t)message->user);
}

static int fetch(void *ctx, uint64_t first, uint64_t last, size_t max_messages, uint64_t max_bytes, qc_message *out, size_t *count) {
    uint64_t bytes = 0;
    reads += 1;
    sqlite3_bind_int(select_page, 1, ((queue *)ctx)->number);
    sqlite3_bind_int64(select_page, 2, (sqlite3_int64)first);
    sqlite3_bind_int64(select_page, 3, (sqlite3_int64)last);
    while (*count < max_messages && sqlite3_step(select_page) == SQLITE_ROW) {
        const void *body = sqlite3_column_blob(select_page, 1);
        const int size = sqlite3_column_bytes(select_page, 1);
        bytes += size;
        if (*count > 0 && bytes > max_bytes) break;
        out[(*count)++] = load(sqlite3_column_int64(select_page, 0), body, size);
    }
    const int status = sqlite3_reset(select_page);
    while (status != SQLITE_OK && *count > 0) discard(ctx, &out[--*count]);
    return status;
}

static void open_database(void) {
    const char *table = "CREATE TABLE messages (queue, sequence, body, PRIMARY KEY (queue, sequence)) WITHOUT ROWID";
    const char *page = "SELECT sequence, body FROM messages WHERE queue = ? AND sequence BETWEEN ? AND ? ORDER BY sequence";
    if (sqlite3_open("", &database) || sqlite3_exec(database, table, NULL, NULL, NULL) || // a temporary file
        sqlite3_prepare_v2(database, page, -1, &select_page, NULL) ||
        sqlite3_prepare_v2(database, "INSERT INTO messages VALUES (?, ?, ?)", -1, &insert_message, NULL) ||
        sqlite3_prepare_v2(database, "DELETE FROM messages WHERE queue = ? AND sequence = ?", -1, &delete_message, NULL)) {
        abort();
    }
}

static void send_to_consumer(queue *q, qc_message message);

// ---- All that queuecore needs.

static qc_usage *memory;
static qc_group *group;

static void check(qc_status status) {
    if (status == QC_OK) return;
    fprintf(stderr, "%s\n", qc_last_error());
    exit(1);
}
static void start(uint64_t limit) {
    check(qc_usage_create(&(qc_usage_options){.struct_size = sizeof(qc_usage_options), .limit_bytes = limit}, &memory));
    check(qc_group_create(memory, NULL, &group));
}
static void add_queue(queue *q) { // after a restart, qc_group_open() follows
    check(qc_group_add_queue(group, &(qc_store){sizeof(qc_store), q, fetch, discard}, NULL, &q->id, NULL));
}
static void on_stored(queue *q, qc_message message) {
    int kept = 0;
    check(qc_group_push(group, q->id, &message, 0, &kept));
    if (!kept) discard(q, &message);
}
static void on_credit(queue *q, size_t more) {
    qc_message messages[WINDOW];
    size_t count = 0;
    q->credit += more;
    check(qc_group_pull(group, q->id, q->credit < WINDOW ? q->credit : WINDOW, messages, &count));
    q->credit -= count;
    for (size_t i = 0; i < count; ++i) send_to_consumer(q, messages[i]);
}
static void on_ack(queue *q, uint64_t sequence) { check(qc_group_ack(group, q->id, sequence)); }
static void on_last_consumer_gone(queue *q) {
    q->credit = 0;
    check(qc_group_consumers_left(group, q->id));
}
static void on_timer(void) { check(qc_group_tick(group)); }
static void before_sleep(void) {
    qc_queue_id id = 0;
    void *q = NULL;
    for (check(qc_group_next_ready(group, &id, &q)); id != 0; check(qc_group_next_ready(group, &id, &q))) on_credit(q, 0);
}

// ---- This stands in for the network. Each consumer has a window of 20, and acknowledges its messages in order.

static queue queues[QUEUES];
static struct {
    queue *from;
    qc_message message;
} in_flight[QUEUES * WINDOW];
static size_t sent, acknowledged;

static void send_to_consumer(queue *q, qc_message message) {
    in_flight[sent % (QUEUES * WINDOW)].from = q;
    in_flight[sent++ % (QUEUES * WINDOW)].message = message;
}

static void receive_message(queue *q) {
    static const char body[BODY_BYTES];
    sqlite3_bind_blob(insert_message, 3, body, sizeof body, SQLITE_STATIC);
    run(insert_message, q, ++q->last);
    on_stored(q, load(q->last, body, sizeof body));
}

static void receive_ack(void) {
    queue *q = in_flight[acknowledged % (QUEUES * WINDOW)].from;
    const qc_message message = in_flight[acknowledged++ % (QUEUES * WINDOW)].message;
    on_ack(q, message.sequence);
    run(delete_message, q, message.sequence);
    discard(q, &message);
    on_credit(q, 1);
}

int main(void) {
    open_database();
    start(16 << 20);
    for (int i = 0; i < QUEUES; ++i) {
        queues[i].number = i;
        add_queue(&queues[i]);
        while (queues[i].last < 200) receive_message(&queues[i]);
    }
    for (int i = 0; i < QUEUES; ++i) on_credit(&queues[i], WINDOW);
    for (before_sleep(); acknowledged < sent; before_sleep()) {
        receive_ack();
        if (acknowledged % 1000 == 0) on_timer();
    }
    for (int i = 0; i < QUEUES; ++i) on_last_consumer_gone(&queues[i]);
    printf("%zu messages, %ld reads\n", acknowledged, reads);

    qc_group_destroy(group);
    qc_usage_destroy(memory);
    return 0;
}
// prints: 200000 messages, 6752 reads
