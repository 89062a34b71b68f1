/* Tests each guarantee that the header gives for the cursor, with an array as the store. */
#include "../harness/check.h"
#include <queuecore.h>
#include <string.h>

enum { MOST = 1000 };

/* A message is in the store if its size is not 0. Its body is in memory if `bodies` counts it. */
typedef struct store {
    qc_message messages[MOST + 1];
    int bodies[MOST + 1];
    int fetches;
    int fails;
    int claims;
    qc_cursor *cursor;
    qc_status nested;
} store;

static int fetch(void *ctx, uint64_t first, uint64_t last, size_t max_messages, uint64_t max_bytes, qc_message *out,
                 size_t *count) {
    store *from = ctx;
    uint64_t bytes = 0;
    ++from->fetches;
    from->nested = qc_cursor_ack(from->cursor, 1);
    if (from->fails) return from->fails;
    for (uint64_t sequence = first; sequence <= last && *count < max_messages; ++sequence) {
        const qc_message *message = &from->messages[sequence];
        bytes += message->size_bytes;
        if (*count > 0 && bytes > max_bytes) break;
        if (message->size_bytes == 0) continue;
        out[(*count)++] = *message;
        ++from->bodies[sequence];
    }
    *count += from->claims;
    return 0;
}

static void discard(void *ctx, const qc_message *message) { --((store *)ctx)->bodies[message->sequence]; }

static void count_call(void *calls) { ++*(int *)calls; }

static int bodies(const store *from) {
    int sum = 0;
    for (int i = 0; i <= MOST; ++i) {
        CHECK(from->bodies[i] == 0 || from->bodies[i] == 1);
        sum += from->bodies[i];
    }
    return sum;
}

static qc_usage *tracker(uint64_t limit, qc_usage *parent) {
    qc_usage_options options = {0};
    qc_usage *usage;
    options.struct_size = sizeof options;
    options.limit_bytes = limit;
    options.parent = parent;
    CHECK(qc_usage_create(&options, &usage) == QC_OK);
    return usage;
}

static qc_cursor *create(store *from, qc_usage *usage, const qc_cursor_options *options) {
    qc_store calls = {0};
    calls.struct_size = sizeof calls;
    calls.ctx = from;
    calls.fetch = fetch;
    calls.discard = discard;
    CHECK(qc_cursor_create(usage, &calls, options, &from->cursor) == QC_OK);
    return from->cursor;
}

static int push(store *to, uint64_t sequence, int open) {
    qc_message message = {0};
    int kept;
    message.sequence = sequence;
    message.size_bytes = 10;
    if (!open) to->messages[sequence] = message;
    CHECK(qc_cursor_push(to->cursor, &message, open, &kept) == QC_OK);
    to->bodies[sequence] = kept;
    return kept;
}

static void ack(store *from, uint64_t sequence) {
    CHECK(qc_cursor_ack(from->cursor, sequence) == QC_OK);
    --from->bodies[sequence];
    from->messages[sequence].size_bytes = 0;
}

/* Pulls one message at a time, and expects the sequence numbers from `first` to `last`. */
static void expect(store *from, uint64_t first, uint64_t last) {
    for (uint64_t sequence = first; sequence <= last; ++sequence) {
        qc_message out;
        size_t count;
        CHECK(qc_cursor_pull(from->cursor, 1, &out, &count, NULL) == QC_OK && count == 1);
        CHECK(out.sequence == sequence);
    }
}

static void expect_nothing(store *from, qc_wait reason) {
    qc_message out[10];
    size_t count = 7;
    qc_wait wait;
    CHECK(qc_cursor_pull(from->cursor, 10, out, &count, &wait) == QC_OK);
    CHECK(count == 0 && wait == reason);
}

static void memory_then_pages(void) {
    static store from;
    qc_usage *usage = tracker(1000, NULL);
    qc_cursor_stats stats = {0};
    int ready = 0;
    create(&from, usage, NULL);
    CHECK(qc_cursor_on_ready(from.cursor, count_call, &ready) == QC_OK);
    for (int sequence = 1; sequence <= 200; ++sequence) CHECK(push(&from, sequence, 0) == (sequence <= 70));
    CHECK(qc_usage_bytes(usage) == 700 && bodies(&from) == 70);

    expect(&from, 1, 70);
    CHECK(from.fetches == 0);
    expect_nothing(&from, QC_WAIT_MEMORY);
    CHECK(ready == 0);
    for (int sequence = 1; sequence <= 70; ++sequence) ack(&from, sequence);
    CHECK(ready == 1);
    expect(&from, 71, 170);
    CHECK(from.fetches == 1 && from.nested == QC_ERR_MISUSE);

    stats.struct_size = sizeof stats;
    CHECK(qc_cursor_get_stats(from.cursor, &stats) == QC_OK);
    CHECK(stats.held == 100 && stats.in_memory == 0 && stats.bytes == 1000);
    CHECK(stats.not_kept == 130 && stats.loaded == 100 && stats.fetches == 1 && stats.failed_fetches == 0);

    CHECK(qc_cursor_requeue(from.cursor, 80) == QC_OK);
    CHECK(qc_cursor_ack(from.cursor, 80) == QC_ERR_NOT_FOUND);
    expect(&from, 80, 80);
    CHECK(qc_cursor_remove(from.cursor, 80) == QC_OK);
    CHECK(qc_cursor_ack(from.cursor, 80) == QC_ERR_NOT_FOUND);

    /* The broker owns the bodies of messages in flight. */
    CHECK(from.bodies[80] == 1);
    qc_cursor_destroy(from.cursor);
    CHECK(bodies(&from) == 100 && qc_usage_bytes(usage) == 0);
    qc_usage_destroy(usage);
}

static void uncommitted_writes(void) {
    static store from;
    qc_usage *usage = tracker(0, NULL);
    int ready = 0;
    create(&from, usage, NULL);
    CHECK(qc_cursor_on_ready(from.cursor, count_call, &ready) == QC_OK);
    push(&from, 1, 0);
    push(&from, 2, 1);
    push(&from, 3, 1);
    push(&from, 4, 0);
    expect(&from, 1, 1);
    expect_nothing(&from, QC_WAIT_COMMIT);
    CHECK(qc_cursor_committed(from.cursor, 3) == QC_OK && ready == 0);
    CHECK(qc_cursor_aborted(from.cursor, 2) == QC_OK && ready == 1);
    CHECK(from.bodies[2] == 0);
    CHECK(qc_cursor_committed(from.cursor, 2) == QC_ERR_NOT_FOUND);
    expect(&from, 3, 4);
    expect_nothing(&from, QC_WAIT_MESSAGES);

    push(&from, 5, 0);
    push(&from, 6, 1);
    push(&from, 7, 0);
    CHECK(ready == 2);
    CHECK(qc_cursor_clear(from.cursor) == QC_OK);
    CHECK(from.bodies[4] == 1 && from.bodies[5] == 0 && from.bodies[6] == 1 && from.bodies[7] == 0);
    CHECK(qc_cursor_committed(from.cursor, 6) == QC_OK);
    expect(&from, 6, 6);
    qc_cursor_destroy(from.cursor);
    qc_usage_destroy(usage);
}

static void restart_and_bad_stores(void) {
    static store from;
    qc_usage *usage = tracker(0, NULL);
    qc_cursor_options options = {0};
    qc_message out[100];
    size_t count;
    for (int sequence = 1; sequence <= 100; ++sequence) {
        from.messages[sequence].sequence = sequence;
        from.messages[sequence].size_bytes = 10;
    }
    options.struct_size = sizeof options;
    options.page_messages = 20;
    create(&from, usage, &options);
    CHECK(qc_cursor_open(from.cursor, 5, 3) == QC_ERR_INVALID);
    CHECK(qc_cursor_open(from.cursor, 1, 100) == QC_OK);
    CHECK(from.fetches == 0);

    from.fails = 42;
    CHECK(qc_cursor_pull(from.cursor, 100, out, &count, NULL) == QC_ERR_STORE);
    CHECK(strstr(qc_last_error(), "42") != NULL);
    from.fails = 0;
    from.claims = 100;
    CHECK(qc_cursor_pull(from.cursor, 100, out, &count, NULL) == QC_ERR_STORE);
    from.claims = 0;
    CHECK(bodies(&from) == 0 && qc_usage_bytes(usage) == 0);

    /* The page size shrinks after a failed read, and then grows again. */
    for (int sequence = 1; sequence <= 100; sequence += (int)count) {
        CHECK(qc_cursor_pull(from.cursor, 100, out, &count, NULL) == QC_OK);
        CHECK(0 < count && count <= 20 && out[0].sequence == (uint64_t)sequence);
    }
    CHECK(qc_cursor_configure(from.cursor, NULL) == QC_OK);
    options.high_percent = 101;
    CHECK(qc_cursor_configure(from.cursor, &options) == QC_ERR_INVALID);
    qc_cursor_destroy(from.cursor);
    qc_usage_destroy(usage);
}

/* The queue's tracker and its parents may be destroyed first. */
static void nobody_starves(void) {
    static store idle, from;
    qc_usage *broker = tracker(1000, NULL), *one = tracker(0, broker), *two = tracker(0, broker);
    create(&idle, one, NULL);
    create(&from, two, NULL);
    for (int sequence = 1; sequence <= 65; ++sequence) CHECK(push(&idle, sequence, 0));
    CHECK(qc_usage_try_reserve(one, 350) == QC_OK);
    for (int sequence = 1; sequence <= 100; ++sequence) push(&from, sequence, 0);
    qc_usage_destroy(one);
    qc_usage_destroy(two);
    for (int sequence = 1; sequence <= 100; ++sequence) {
        expect(&from, sequence, sequence);
        CHECK_AT_MOST(qc_usage_bytes(broker), 1100 + 10);
        ack(&from, sequence);
    }
    CHECK_AT_MOST(from.fetches, 50);
    qc_cursor_destroy(from.cursor);
    qc_cursor_destroy(idle.cursor);
    CHECK(bodies(&idle) == 0 && qc_usage_bytes(broker) == 0);
    qc_usage_destroy(broker);
}

/* The cursor keeps using a tracker that the broker has destroyed. */
static void a_tracker_is_destroyed_during_a_wait(void) {
    static store from;
    qc_usage *usage = tracker(100, NULL);
    int ready = 0;
    create(&from, usage, NULL);
    CHECK(qc_cursor_on_ready(from.cursor, count_call, &ready) == QC_OK);
    for (int sequence = 1; sequence <= 20; ++sequence) push(&from, sequence, 0);
    expect(&from, 1, 7);
    expect_nothing(&from, QC_WAIT_MEMORY);
    qc_usage_destroy(usage);
    CHECK(ready == 1);
    expect_nothing(&from, QC_WAIT_MEMORY);
    for (int sequence = 1; sequence <= 7; ++sequence) ack(&from, sequence);
    CHECK(ready == 2);
    expect(&from, 8, 17);
    qc_cursor_destroy(from.cursor);
}

static void wrong_use(void) {
    static store from;
    qc_usage *usage = tracker(0, NULL);
    qc_store no_fetch = {0};
    qc_message message = {0};
    qc_cursor *cursor = NULL;
    size_t count;
    no_fetch.struct_size = sizeof no_fetch;
    CHECK(qc_cursor_create(usage, NULL, NULL, &cursor) == QC_ERR_MISUSE);
    CHECK(qc_cursor_create(usage, &no_fetch, NULL, &cursor) == QC_ERR_MISUSE);
    CHECK(qc_cursor_create(NULL, &no_fetch, NULL, &cursor) == QC_ERR_MISUSE && cursor == NULL);
    create(&from, usage, NULL);
    CHECK(qc_cursor_push(from.cursor, &message, 0, NULL) == QC_ERR_INVALID);
    CHECK(push(&from, 7, 0) == 1);
    message.sequence = 7;
    CHECK(qc_cursor_push(from.cursor, &message, 0, NULL) == QC_ERR_INVALID);
    CHECK(qc_cursor_pull(from.cursor, 1, NULL, &count, NULL) == QC_ERR_MISUSE);
    CHECK(qc_cursor_ack((qc_cursor *)usage, 7) == QC_ERR_MISUSE);
    CHECK(qc_cursor_ack(NULL, 7) == QC_ERR_MISUSE);
    CHECK(qc_cursor_ack(from.cursor, 7) == QC_ERR_NOT_FOUND);
    CHECK(strstr(qc_last_error(), "7") != NULL);
    qc_cursor_destroy(from.cursor);
    qc_cursor_destroy(NULL);
    qc_usage_destroy(usage);
}

int main(void) {
    memory_then_pages();
    uncommitted_writes();
    restart_and_bad_stores();
    nobody_starves();
    a_tracker_is_destroyed_during_a_wait();
    wrong_use();
    return 0;
}
