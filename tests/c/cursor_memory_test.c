/* The cursor: asynchronous reads, eviction, the hard limit and reserved messages, through the C functions. */
#include "../harness/check.h"
#include <queuecore.h>
#include <string.h>

typedef struct queue {
    qc_usage *broker, *usage;
    qc_cursor *cursor;
    int discarded;
    int returns_started; /* and does not put it into *count */
} queue;

static const qc_message page[] = {{1, 0, 100, 0}, {2, 0, 100, 0}, {3, 0, 100, 0}};

static int start(void *ctx, uint64_t first, uint64_t last, size_t max_messages, uint64_t max_bytes, qc_message *out, size_t *count) {
    (void)first, (void)last, (void)max_messages, (void)max_bytes, (void)out;
    if (((queue *)ctx)->returns_started) return QC_FETCH_STARTED;
    *count = QC_FETCH_STARTED;
    return 0;
}

static void discard(void *ctx, const qc_message *message) {
    (void)message;
    ++((queue *)ctx)->discarded;
}

static void run(void (*test)(queue *)) {
    queue self = {0};
    const qc_store store = {sizeof store, &self, start, discard};
    const qc_cursor_options options = {.struct_size = sizeof options, .hard_limit = 1};
    qc_usage_options limit = {.struct_size = sizeof limit, .limit_bytes = 500};
    CHECK(qc_usage_create(&limit, &self.broker) == QC_OK);
    limit.parent = self.broker;
    CHECK(qc_usage_create(&limit, &self.usage) == QC_OK);
    CHECK(qc_cursor_create(self.usage, &store, &options, &self.cursor) == QC_OK);
    test(&self);
    qc_cursor_destroy(self.cursor);
    CHECK(qc_usage_bytes(self.broker) == 0);
    qc_usage_destroy(self.usage);
    qc_usage_destroy(self.broker);
}

static void expect(queue *self, size_t expected, qc_wait reason) {
    qc_message out[3];
    size_t count = 0;
    qc_wait wait = QC_WAIT_NONE;
    CHECK(qc_cursor_pull(self->cursor, 3, out, &count, &wait) == QC_OK && count == expected && wait == reason);
}

static void evicted_messages_come_back_unless_they_are_removed(queue *self) {
    uint64_t freed = 0;
    for (int i = 0; i < 3; ++i) CHECK(qc_cursor_push(self->cursor, &page[i], 0, NULL) == QC_OK);
    CHECK(qc_cursor_evict(self->cursor, 101, &freed) == QC_OK && freed == 200);
    CHECK(qc_cursor_evict(self->cursor, UINT64_MAX, NULL) == QC_OK && self->discarded == 3);
    expect(self, 0, QC_WAIT_COMMIT);
    CHECK(qc_cursor_remove(self->cursor, 2) == QC_OK);
    CHECK(qc_cursor_fetched(self->cursor, 0, NULL, 3) == QC_ERR_MISUSE);
    CHECK(qc_cursor_fetched(self->cursor, 0, page, 3) == QC_OK);
    CHECK(qc_cursor_fetched(self->cursor, 0, page, 3) == QC_ERR_MISUSE && self->discarded == 4);
    expect(self, 2, QC_WAIT_NONE);
}

static void fetch_may_return_that_it_has_started(queue *self) {
    self->returns_started = 1;
    CHECK(qc_cursor_open(self->cursor, 1, 1) == QC_OK);
    expect(self, 0, QC_WAIT_COMMIT);
    CHECK(qc_cursor_fetched(self->cursor, 0, page, 1) == QC_OK);
    expect(self, 1, QC_WAIT_NONE);
}

static void the_next_pull_reports_a_failed_read(queue *self) {
    qc_message out;
    size_t count = 0;
    CHECK(qc_cursor_open(self->cursor, 1, 2) == QC_OK);
    for (int code = 0; code <= 42; code += 42) {
        expect(self, 0, QC_WAIT_COMMIT);
        CHECK(qc_cursor_fetched(self->cursor, code, page, 3) == QC_OK && self->discarded == 3);
        CHECK(qc_cursor_pull(self->cursor, 1, &out, &count, NULL) == QC_ERR_STORE);
        CHECK(strstr(qc_last_error(), code ? "42" : "page") != NULL);
    }
    expect(self, 0, QC_WAIT_COMMIT); /* The cursor is destroyed during this read. */
}

static void the_hard_limit_can_be_lifted(queue *self) {
    CHECK(qc_usage_increase(self->broker, 500) == QC_OK && qc_cursor_open(self->cursor, 1, 3) == QC_OK);
    expect(self, 0, QC_WAIT_COMMIT);
    CHECK(qc_cursor_fetched(self->cursor, 0, page, 1) == QC_OK && self->discarded == 1);
    expect(self, 0, QC_WAIT_PARENT);
    CHECK(qc_cursor_configure(self->cursor, NULL) == QC_OK);
    expect(self, 0, QC_WAIT_COMMIT);
    CHECK(qc_cursor_fetched(self->cursor, 0, page, 1) == QC_OK);
    expect(self, 1, QC_WAIT_NONE);
    CHECK(qc_usage_decrease(self->broker, 500) == QC_OK);
}

static void a_reserved_message_counts_once(queue *self) {
    int kept = 7;
    CHECK(qc_usage_try_reserve(self->usage, 100) == QC_OK);
    CHECK(qc_cursor_push_reserved(self->cursor, page, self->broker, 100, 0, &kept) == QC_ERR_MISUSE);
    CHECK(qc_cursor_push_reserved(self->cursor, page, self->usage, 99, 0, &kept) == QC_ERR_INVALID && kept == 7);
    CHECK(qc_cursor_push_reserved(self->cursor, page, self->usage, 100, 0, &kept) == QC_OK && kept == 1);
    CHECK(qc_usage_try_reserve(self->usage, 400) == QC_OK);
    CHECK(qc_cursor_push_reserved(self->cursor, &page[1], self->usage, 100, 0, &kept) == QC_OK && kept == 0);
    CHECK(qc_usage_decrease(self->usage, 400) == QC_OK && qc_usage_bytes(self->broker) == 100);
}

int main(void) {
    run(evicted_messages_come_back_unless_they_are_removed);
    run(fetch_may_return_that_it_has_started);
    run(the_next_pull_reports_a_failed_read);
    run(the_hard_limit_can_be_lifted);
    run(a_reserved_message_counts_once);
    return 0;
}
