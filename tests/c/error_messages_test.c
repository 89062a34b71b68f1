// Common mistakes in C get a message that names their cause or their fix.
#include "../harness/check.h"

#include <queuecore.h>
#include <string.h>

#define FAILS(call, status, advice) (CHECK_EQUAL(call, status), check_message(#call, advice))

static int unhelpful_messages;

static void check_message(const char *call, const char *advice) {
    printf("%s\n    %s\n", call, qc_last_error());
    if (strstr(qc_last_error(), advice) != NULL) return;
    printf("    FAILED: the message lacks \"%s\"\n", advice);
    ++unhelpful_messages;
}

static qc_usage *new_tracker(void) {
    const qc_usage_options options = {.struct_size = sizeof options, .limit_bytes = 1000};
    qc_usage *memory = NULL;
    CHECK_EQUAL(qc_usage_create(&options, &memory), QC_OK);
    return memory;
}

static void block_in_callback(void *memory, qc_status status) {
    CHECK_EQUAL(status, QC_OK);
    FAILS(qc_usage_reserve(memory, 1000, QC_WAIT_FOREVER), QC_ERR_MISUSE, "post a task");
}

static void tracker_errors_say_what_to_do(void) {
    qc_usage *memory = NULL;
    const qc_usage_options unsized = {.limit_bytes = 1000};
    FAILS(qc_usage_create(&unsized, &memory), QC_ERR_INVALID, "before the call");
    memory = new_tracker();
    FAILS(qc_usage_reserve(memory, 1001, QC_WAIT_FOREVER), QC_ERR_FULL, "raise the limit");
    FAILS(qc_usage_increase(memory, (uint64_t)-10), QC_ERR_INVALID, "negative");
    FAILS(qc_usage_set_window_shrinking(memory, 3), QC_ERR_INVALID, "QC_SHRINK_NEVER");

    uint64_t ticket = 0;
    CHECK_EQUAL(qc_usage_increase(memory, 1000), QC_OK);
    FAILS(qc_usage_admit(memory, 10, 5), QC_ERR_TIMEOUT, "nanoseconds");
    CHECK_EQUAL(qc_usage_admit_async(memory, 10, block_in_callback, memory, &ticket), QC_OK);
    CHECK_EQUAL(qc_usage_decrease(memory, 1000), QC_OK);
    FAILS(qc_usage_cancel(memory, ticket), QC_ERR_NOT_FOUND, "release any bytes");

    qc_usage_stats stats = {.struct_size = sizeof stats};
    FAILS(qc_usage_decrease(memory, 11), QC_ERR_MISUSE, "release each message's bytes once");
    CHECK_EQUAL(qc_usage_get_stats(memory, &stats), QC_OK);
    CHECK_EQUAL(stats.bytes, 0);
    CHECK_EQUAL(stats.excess_releases, 1);
    qc_usage_destroy(memory);
}

static void ignore_result(void *context, qc_status status) { (void)context, (void)status; }

static void a_refusal_at_half_the_limit_mentions_the_waiting_reservation(void) {
    qc_usage *memory = new_tracker();
    CHECK_EQUAL(qc_usage_set_stall_timeout(memory, INT64_MAX), QC_OK);
    CHECK_EQUAL(qc_usage_increase(memory, 500), QC_OK);
    CHECK_EQUAL(qc_usage_tick(memory), QC_OK);
    CHECK_EQUAL(qc_usage_reserve_async(memory, 1000, ignore_result, NULL, NULL), QC_OK);
    // Small requests may overtake the large one only for a while.
    while (qc_usage_try_reserve(memory, 10) == QC_OK) CHECK_EQUAL(qc_usage_decrease(memory, 10), QC_OK);
    CHECK_EQUAL(qc_usage_bytes(memory), 500);
    FAILS(qc_usage_try_reserve(memory, 10), QC_ERR_FULL, "set aside");
    qc_usage_destroy(memory);
}

static void history_errors_say_what_to_do(void) {
    const qc_history_options options = {.struct_size = sizeof options, .max_live = 1};
    const qc_key key = {{1}}, other_key = {{2}};
    qc_history *history = NULL;
    qc_lookup original, retry;
    CHECK_EQUAL(qc_history_create(1000, &options, &history), QC_OK);
    CHECK_EQUAL(qc_history_insert(history, &key, 0, 0, 0, &original), QC_OK);
    FAILS(qc_history_insert(history, &other_key, 0, 0, 0, &retry), QC_ERR_FULL, "erase");
    CHECK_EQUAL(qc_history_erase(history, original.entry), QC_OK);
    FAILS(qc_history_erase(history, original.entry), QC_ERR_NOT_FOUND, "already erased");
    CHECK_EQUAL(qc_history_insert(history, &key, 0, 0, 0, &retry), QC_OK);
    FAILS(qc_history_erase(history, retry.entry), QC_ERR_NOT_FOUND, "duplicate");
    qc_history_destroy(history);
}

// Makes two mistakes: it calls its group, and returns the number of messages instead of 0.
static int fetch(void *group, uint64_t first, uint64_t last, size_t max_messages, uint64_t max_bytes, qc_message *out, size_t *count) {
    (void)last, (void)max_messages, (void)max_bytes;
    FAILS(qc_group_tick(group), QC_ERR_MISUSE, "post a task");
    out[0] = (qc_message){.sequence = first, .size_bytes = 10};
    *count = 1;
    return 1;
}

static void group_errors_say_what_to_do(void) {
    qc_usage *memory = new_tracker(), *queue_memory = NULL;
    qc_group *group = NULL;
    qc_queue_id queue = 0;
    CHECK_EQUAL(qc_group_create(memory, NULL, &group), QC_OK);
    qc_store store = {.struct_size = sizeof store, .ctx = group};
    const qc_queue_options lazy = {.struct_size = sizeof lazy, .lazy_dispatch = 1};
    FAILS(qc_group_add_queue(group, &store, &lazy, &queue, NULL), QC_ERR_MISUSE, "store.fetch is NULL");
    store.fetch = fetch;
    CHECK_EQUAL(qc_group_add_queue(group, &store, &lazy, &queue, &queue_memory), QC_OK);
    FAILS(qc_group_set_read_ahead(group, queue, 1), QC_ERR_INVALID, "cannot be combined");

    qc_message message = {.sequence = 0, .size_bytes = 10};
    FAILS(qc_group_push(group, queue, &message, 0, NULL), QC_ERR_INVALID, "at least 1");
    FAILS(qc_group_open(group, queue, 0, 4), QC_ERR_INVALID, "at least 1");
    FAILS(qc_group_open(group, queue, 1, UINT64_MAX), QC_ERR_INVALID, "reserved");
    FAILS(qc_group_open(group, queue, 4, 3), QC_ERR_INVALID, "empty");
    FAILS(qc_group_open_counted(group, queue, 1, 4, 5), QC_ERR_INVALID, "leaves out acknowledged");
    CHECK_EQUAL(qc_group_open(group, queue, 1, 4), QC_OK);
    FAILS(qc_group_open(group, queue, 1, 4), QC_ERR_INVALID, "before the first push");
    message.sequence = 4;
    FAILS(qc_group_push(group, queue, &message, 0, NULL), QC_ERR_INVALID, "push or open");

    int is_cached = 0;
    message.sequence = 5;
    FAILS(qc_group_push_reserved(group, queue, &message, memory, 10, 0, &is_cached), QC_ERR_MISUSE, "qc_group_add_queue");
    FAILS(qc_group_push_reserved(group, queue, &message, queue_memory, 9, 0, &is_cached), QC_ERR_INVALID, "size_bytes");
    CHECK_EQUAL(qc_group_push(group, queue, &message, 0, NULL), QC_OK);

    uint64_t body = 0;
    size_t count = 0;
    FAILS(qc_group_committed(group, queue, 5), QC_ERR_NOT_FOUND, "pushed as uncommitted");
    FAILS(qc_group_ack(group, queue, 5, &body), QC_ERR_NOT_FOUND, "in flight");
    FAILS(qc_group_fetched(group, queue, 0, NULL, 0), QC_ERR_MISUSE, "FETCH_STARTED");
    FAILS(qc_group_pull(group, queue, 1, &message, &count), QC_ERR_STORE, "return 0");
    CHECK(strstr(qc_last_error(), "C++") == NULL); // a read pool's EIO gets the same text

    CHECK_EQUAL(qc_group_remove_queue(group, queue), QC_OK);
    FAILS(qc_group_sent(group, queue, 5), QC_ERR_NOT_FOUND, "queue was removed");
    FAILS(qc_group_clear(group, queue), QC_ERR_MISUSE, "another group");
    CHECK_EQUAL(qc_usage_increase(memory, 1000), QC_OK);
    FAILS(qc_usage_admit(queue_memory, 10, QC_WAIT_FOREVER), QC_ERR_STOPPED, "queue was removed");
    FAILS(qc_cursor_resume_ready(), QC_ERR_MISUSE, "qc_cursor_defer_ready");
    qc_group_destroy(group);
    qc_usage_destroy(queue_memory);
    qc_usage_destroy(memory);
}

int main(void) {
    tracker_errors_say_what_to_do();
    a_refusal_at_half_the_limit_mentions_the_waiting_reservation();
    history_errors_say_what_to_do();
    group_errors_say_what_to_do();
    return unhelpful_messages > 0;
}
