/* The contract of the C read pool. A queue's key is a word that tells the query how to behave. */
#define _POSIX_C_SOURCE 200809L
#include "read_pool_support.h"

#include <signal.h>

#define FAILS(call, status, text) (CHECK_EQUAL(call, status), check_last_error(text))

enum { NO_TIMEOUT_MS = 1000000, HANG_MS = 30000 };

static qc_usage *memory;
static event_loop *loop;
static qc_read_pool *pool;
static long queries;
static size_t first_worker;
static bool is_released, is_in_cancel, is_in_wake_up;

static void check_last_error(const char *text) {
    if (strstr(qc_last_error(), text) != NULL) return;
    fprintf(stderr, "\"%s\" does not contain \"%s\"\n", qc_last_error(), text);
    abort();
}

static bool is_blocked(int signal_number) {
    sigset_t mask;
    CHECK_EQUAL(pthread_sigmask(SIG_BLOCK, NULL, &mask), 0);
    return sigismember(&mask, signal_number) == 1;
}

static bool has_key(const qc_read *read, const char *key) { return read->key_size == strlen(key) && strcmp(read->key, key) == 0; }

static int query(void *ctx, const qc_read *read, qc_page *page) {
    (void)ctx;
    CHECK_EQUAL((uintptr_t)read->key % 16, 0);
    CHECK(is_blocked(SIGTERM));
    CHECK(!is_blocked(SIGSEGV));
    const bool hangs = has_key(read, "hangs") && !GET(is_released);
    if (ADD(queries, 1) == 1) SET(first_worker, read->worker);
    while (hangs && !GET(is_released)) sleep_us(1000);
    if (hangs) return 0; /* an interrupted query may well report no rows and no error */
    if (has_key(read, "hangs on the first worker") && read->worker == GET(first_worker)) {
        sleep_us(300000);
        while (stats_of(pool).timeouts == 0) sleep_us(1000);
    }
    if (has_key(read, "repeats a row")) add_row(page, (body){.sequence = read->first});
    if (has_key(read, "starts at the end")) add_row(page, (body){.sequence = read->last});
    if (has_key(read, "adds NULL")) FAILS(qc_page_add(page, NULL), 0, "NULL message");
    if (has_key(read, "destroys the pool")) {
        qc_read_pool_destroy(pool);
        check_last_error("its own threads");
    }
    for (body row = {.sequence = read->first}; add_row(page, row);) ++row.sequence;
    return has_key(read, "fails") ? STORE_CODE : 0;
}

static void discard(void *ctx, const qc_message *message) {
    (void)ctx;
    free_body(message->user);
}

static void cancel(void *ctx, size_t worker) {
    (void)ctx, (void)worker;
    SET(is_in_cancel, true);
    while (!GET(is_released)) sleep_us(1000);
}

static qc_read_callbacks callbacks = {sizeof callbacks, NULL, query, discard, NULL};

static void start(size_t workers, int64_t timeout_ms) {
    alarm(100);
    queries = 0;
    is_released = is_in_cancel = false;
    OK(qc_usage_create(NULL, &memory));
    loop = create_loop(memory);
    OK(qc_read_pool_create(&callbacks, workers, timeout_ms * MILLISECOND_NS, &pool));
    CHECK(!is_blocked(SIGTERM));
}

static void stop(void) {
    destroy_loop(loop);
    SET(is_released, true);
    qc_read_pool_destroy(pool);
    qc_usage_destroy(memory);
    CHECK_EQUAL(live_bodies, 0);
}

/* A NULL key leaves the queue without a pool. */
static qc_queue_id add_backlog(const char *key, uint64_t messages) {
    qc_queue_id queue = 0;
    OK(qc_group_add_queue(loop->group, &(qc_store){sizeof(qc_store), NULL, fetch_in_pool, discard}, NULL, &queue, NULL));
    if (key != NULL) OK(qc_group_set_read_pool(loop->group, queue, pool, key, strlen(key)));
    OK(qc_group_open(loop->group, queue, 1, messages));
    return queue;
}

/* Consumes one message. Returns its sequence number, 0 if there is none, and -1 after a failed read. */
static long consume(qc_queue_id queue) {
    qc_message message = {0};
    size_t count = 0;
    const qc_status status = qc_group_pull(loop->group, queue, 1, &message, &count);
    if (status == QC_ERR_STORE) return -1;
    OK(status);
    if (count == 0) return 0;
    OK(qc_group_ack(loop->group, queue, message.sequence, &message.user));
    free_body(message.user);
    return (long)message.sequence;
}

static qc_queue_id start_read(const char *key, uint64_t messages) {
    const qc_queue_id queue = add_backlog(key, messages);
    CHECK_EQUAL(consume(queue), 0);
    return queue;
}

static qc_queue_id next_ready(void) {
    qc_queue_id queue = 0;
    OK(qc_group_next_ready(loop->group, &queue, NULL));
    return queue;
}

/* It does not tick, so a lost wake-up fails the test. */
static qc_queue_id wait_until_ready(void) {
    for (;;) {
        const qc_queue_id queue = next_ready();
        if (queue != 0) return queue;
        CHECK(wait_for_wake_up(loop, HANG_MS));
    }
}

/* For pools with a short timeout, in which a healthy query can time out on a busy machine. */
static long wait_for_message(void) {
    for (;;) {
        const qc_queue_id queue = wait_until_ready();
        const long sequence = consume(queue);
        if (sequence > 0) return sequence;
        if (sequence < 0) CHECK_EQUAL(consume(queue), 0);
    }
}

/* Returns once a pool's only worker has handed over all pages so far, which it does before it runs a later query. */
static void wait_for_pages(void) {
    event_loop *tested = loop;
    loop = create_loop(memory);
    start_read("", 1);
    wait_until_ready();
    destroy_loop(loop);
    loop = tested;
}

static void bad_arguments_create_no_pool(void) {
    qc_read_pool *created = NULL;
    FAILS(qc_read_pool_create(NULL, 2, MILLISECOND_NS, &created), QC_ERR_MISUSE, "callbacks is NULL");
    FAILS(qc_read_pool_create(&callbacks, 2, MILLISECOND_NS, NULL), QC_ERR_MISUSE, "out is NULL");
    FAILS(qc_read_pool_create(&callbacks, 0, MILLISECOND_NS, &created), QC_ERR_INVALID, "workers is 0");
    FAILS(qc_read_pool_create(&callbacks, SIZE_MAX, MILLISECOND_NS, &created), QC_ERR_INVALID, "workers");
    FAILS(qc_read_pool_create(&callbacks, 2, 5000, &created), QC_ERR_INVALID, "timeout_ns is 5000");
    FAILS(qc_read_pool_create(&callbacks, 2, -1, &created), QC_ERR_INVALID, "timeout_ns is -1");
    qc_read_callbacks wrong = {.query = query};
    FAILS(qc_read_pool_create(&wrong, 2, MILLISECOND_NS, &created), QC_ERR_INVALID, "struct_size");
    wrong.struct_size = sizeof wrong;
    FAILS(qc_read_pool_create(&wrong, 2, MILLISECOND_NS, &created), QC_ERR_MISUSE, "discard");
    CHECK(created == NULL);
    qc_read_pool_destroy(NULL);
}

static void bad_arguments_leave_the_queue_usable(void) {
    start(2, NO_TIMEOUT_MS);
    const qc_queue_id queue = add_backlog(NULL, 1);
    FAILS(qc_group_set_read_pool(NULL, queue, pool, NULL, 0), QC_ERR_MISUSE, "group is NULL");
    FAILS(qc_group_set_read_pool(loop->group, 0, pool, NULL, 0), QC_ERR_MISUSE, "queue");
    FAILS(qc_group_set_read_pool(loop->group, queue, NULL, NULL, 0), QC_ERR_MISUSE, "pool is NULL");
    FAILS(qc_group_set_read_pool(loop->group, queue, pool, NULL, 1), QC_ERR_MISUSE, "key is NULL");
    FAILS(qc_group_set_read_pool(loop->group, queue, pool, "key", SIZE_MAX), QC_ERR_INVALID, "key_size");
    FAILS(qc_read_pool_get_stats(pool, NULL), QC_ERR_MISUSE, "out is NULL");
    FAILS(qc_page_add(NULL, NULL), 0, "page is NULL");
    FAILS(consume(queue), -1, "qc_group_set_read_pool");
    OK(qc_group_set_read_pool(loop->group, queue, pool, NULL, 0));
    FAILS(qc_group_set_read_pool(loop->group, queue, pool, "fails", 5), QC_ERR_MISUSE, "already has");
    CHECK_EQUAL(consume(queue), 0);
    FAILS(qc_group_fetched(loop->group, queue, 0, NULL, 0), QC_ERR_MISUSE, "in its pool");
    CHECK_EQUAL(consume(wait_until_ready()), 1);
    stop();
}

static void a_bad_page_delivers_nothing_and_names_its_cause(const char *key, const char *cause) {
    start(2, NO_TIMEOUT_MS);
    start_read(key, 5);
    FAILS(consume(wait_until_ready()), -1, cause);
    CHECK_EQUAL(stats_of(pool).failures, 1);
    stop();
}

static void a_late_empty_page_skips_no_message(void) {
    start(1, 20);
    const qc_queue_id queue = start_read("hangs", 5);
    FAILS(consume(wait_until_ready()), -1, "timeout");
    CHECK_EQUAL(consume(queue), 0);
    CHECK_EQUAL(stats_of(pool).timeouts, 1);
    CHECK_EQUAL(stats_of(pool).running, 1);
    CHECK_EQUAL(stats_of(pool).waiting, 1);
    SET(is_released, true);
    CHECK_EQUAL(wait_for_message(), 1);
    stop();
}

static void a_hanging_connection_does_not_slow_a_backlog(void) {
    start(4, 200);
    const qc_queue_id queue = add_backlog("hangs on the first worker", 20000);
    for (long sequence = 0; sequence < 20000;) {
        sequence = consume(queue);
        if (sequence != 0) continue;
        while (stats_of(pool).waiting + stats_of(pool).running > 0) sleep_us(1000); /* so that all workers are idle at each read */
        next_ready();
    }
    CHECK(stats_of(pool).timeouts > 0);
    CHECK_AT_MOST(stats_of(pool).timeouts, 2);
    stop();
}

static void two_hung_queries_do_not_stop_healthy_queues(void) {
    start(4, 20);
    for (int i = 0; i < 2; ++i) start_read("hangs", 1);
    for (int timeouts = 0; timeouts < 3; ++timeouts) {
        const qc_queue_id queue = wait_until_ready();
        FAILS(consume(queue), -1, "timeout");
        CHECK_EQUAL(consume(queue), 0);
    }
    for (int i = 0; i < 200; ++i) start_read("", 1);
    for (int i = 0; i < 200; ++i) CHECK_EQUAL(wait_for_message(), 1);
    stop();
}

static void a_removed_queue_neither_waits_for_its_query_nor_starts_one(void) {
    start(1, NO_TIMEOUT_MS);
    const qc_queue_id running = start_read("hangs", 1);
    while (GET(queries) == 0) sleep_us(1000);
    OK(qc_group_remove_queue(loop->group, start_read("", 1)));
    OK(qc_group_remove_queue(loop->group, running));
    CHECK_EQUAL(stats_of(pool).waiting, 0);
    stop();
}

static void a_destroyed_pool_keeps_its_completed_pages_and_fails_later_reads(void) {
    start(1, NO_TIMEOUT_MS);
    const qc_queue_id later = add_backlog("", 1);
    start_read("", 1);
    wait_for_pages();
    qc_read_pool_destroy(pool);
    pool = NULL;
    CHECK_EQUAL(consume(next_ready()), 1);
    CHECK_EQUAL(consume(later), 0);
    FAILS(consume(wait_until_ready()), -1, "destroyed");
    stop();
}

static void a_query_that_destroys_its_pool_does_not_deadlock(void) {
    start(1, NO_TIMEOUT_MS);
    start_read("destroys the pool", 1);
    CHECK_EQUAL(consume(wait_until_ready()), 1);
    stop();
}

/* Serves 80 queues whose pages arrive at once, and returns how often the loop has been free for other events. */
static long drain_backlogs(void) {
    OK(qc_group_set_max_reads(loop->group, 8));
    for (int i = 0; i < 80; ++i) start_read("", 1);
    wait_for_pages();
    long drains = 0;
    for (long left = 80; left > 0; ++drains) {
        if (drains > 0) CHECK(wait_for_wake_up(loop, HANG_MS));
        for (qc_queue_id queue = next_ready(); queue != 0; queue = next_ready()) {
            left -= consume(queue) > 0;
            wait_for_pages();
        }
    }
    return drains;
}

static void a_fast_store_does_not_keep_the_loop_from_its_sockets(void) {
    start(1, NO_TIMEOUT_MS);
    CHECK(drain_backlogs() > 1);
    stop();
}

/* Each of these queues starts its next read in a pull, without waiting for the read limit. */
static void long_backlogs_do_not_keep_the_loop_from_its_sockets(void) {
    start(1, NO_TIMEOUT_MS);
    for (int i = 0; i < 4; ++i) start_read("", 2000);
    wait_for_pages();
    long delivered = 0;
    for (qc_queue_id queue = next_ready(); queue != 0; queue = next_ready()) {
        for (; consume(queue) > 0; ++delivered) {}
        wait_for_pages();
    }
    CHECK_AT_MOST(delivered, 2000);
    stop();
}

static void rule_reads_in_line_start_once_the_ready_queues_are_served(void) {
    start(1, NO_TIMEOUT_MS);
    CHECK_EQUAL(drain_backlogs(), 80 / 8);
    stop();
}

/* One of two workers hangs, and the timer thread stays in its cancel hook, until is_released is set. */
static void start_with_blocked_cancel_hook(int64_t timeout_ms) {
    callbacks.cancel = cancel;
    start(2, timeout_ms);
    callbacks.cancel = NULL;
    const qc_queue_id hung = start_read("hangs", 1);
    while (!GET(is_in_cancel)) sleep_us(1000);
    OK(qc_group_remove_queue(loop->group, hung));
}

static void a_slow_cancel_hook_does_not_hold_up_completed_pages(void) {
    start_with_blocked_cancel_hook(1);
    drain_backlogs();
    stop();
}

static void block_wake_up(void *ctx) {
    (void)ctx;
    for (SET(is_in_wake_up, true); GET(is_in_wake_up);) sleep_us(1000);
}

static int fetch_after_other_pages(void *ctx, uint64_t first, uint64_t last, size_t max, uint64_t bytes, qc_message *out, size_t *count) {
    (void)ctx, (void)first, (void)last, (void)max, (void)bytes, (void)out;
    wait_for_pages();
    *count = QC_FETCH_STARTED;
    return 0;
}

/* A page arrives during next_ready. The cancel hook keeps the timer thread busy, so the healthy worker has to wake the loop. */
static void rule_a_worker_that_has_hung_is_used_while_the_other_is_waking_a_group(void) {
    start_with_blocked_cancel_hook(20);
    OK(qc_group_set_max_reads(loop->group, 1));
    const qc_queue_id first = start_read("", 1);
    start_read("", 1);
    qc_queue_id slow = 0;
    OK(qc_group_add_queue(loop->group, &(qc_store){sizeof(qc_store), NULL, fetch_after_other_pages, NULL}, NULL, &slow, NULL));
    OK(qc_group_open(loop->group, slow, 1, 1));
    CHECK_EQUAL(consume(slow), 0);
    CHECK_EQUAL(wait_until_ready(), first);
    CHECK_EQUAL(consume(first), 1);
    OK(qc_group_set_max_reads(loop->group, 2));
    OK(qc_group_on_signal(loop->group, block_wake_up, NULL));
    CHECK_EQUAL(next_ready(), 0);
    while (!GET(is_in_wake_up)) sleep_us(1000);
    SET(is_released, true);
    wait_for_pages();
    SET(is_in_wake_up, false);
    stop();
}

static int fetch_with_count(void *ctx, uint64_t first, uint64_t last, size_t max, uint64_t bytes, qc_message *out, size_t *count) {
    *count = fetch_in_pool(ctx, first, last, max, bytes, out, count);
    return 0;
}

static void a_fetch_that_answers_in_its_count_does_not_fail(void) {
    start(1, NO_TIMEOUT_MS);
    qc_queue_id queue = 0;
    OK(qc_group_add_queue(loop->group, &(qc_store){sizeof(qc_store), NULL, fetch_with_count, discard}, NULL, &queue, NULL));
    OK(qc_group_set_read_pool(loop->group, queue, pool, NULL, 0));
    OK(qc_group_open(loop->group, queue, 1, 1));
    CHECK_EQUAL(consume(queue), 0);
    CHECK_EQUAL(consume(wait_until_ready()), 1);
    stop();
}

/* Returns how often a queue with 200 messages is served while the page of another one waits. */
static int turns_of_a_busy_queue(void) {
    start(1, NO_TIMEOUT_MS);
    const qc_queue_id busy = start_read("", 200);
    CHECK_EQUAL(consume(wait_until_ready()), 1);
    start_read("", 1);
    wait_for_pages();
    int turns = 0;
    for (; wait_until_ready() == busy; ++turns) CHECK(consume(busy) > 0);
    stop();
    return turns;
}

static void a_queue_that_is_always_ready_does_not_hold_up_other_pages(void) { CHECK_AT_MOST(turns_of_a_busy_queue(), 64); }

int main(void) {
    bad_arguments_create_no_pool();
    bad_arguments_leave_the_queue_usable();
    a_bad_page_delivers_nothing_and_names_its_cause("fails", "42");
    a_bad_page_delivers_nothing_and_names_its_cause("repeats a row", "out of order");
    a_bad_page_delivers_nothing_and_names_its_cause("starts at the end", "out of order");
    a_bad_page_delivers_nothing_and_names_its_cause("adds NULL", "NULL message");
    a_late_empty_page_skips_no_message();
    a_hanging_connection_does_not_slow_a_backlog();
    two_hung_queries_do_not_stop_healthy_queues();
    a_removed_queue_neither_waits_for_its_query_nor_starts_one();
    a_destroyed_pool_keeps_its_completed_pages_and_fails_later_reads();
    a_query_that_destroys_its_pool_does_not_deadlock();
    a_fast_store_does_not_keep_the_loop_from_its_sockets();
    long_backlogs_do_not_keep_the_loop_from_its_sockets();
    a_slow_cancel_hook_does_not_hold_up_completed_pages();
    a_fetch_that_answers_in_its_count_does_not_fail();
    a_queue_that_is_always_ready_does_not_hold_up_other_pages();
    RULE(rule_reads_in_line_start_once_the_ready_queues_are_served());
    RULE(rule_a_worker_that_has_hung_is_used_while_the_other_is_waking_a_group());
    return 0;
}
