// What the C API adds to the deduplicator: its flags, its buffers, and its checks of structs that C can forge.
#include "../harness/check.h"

#include <queuecore.h>
#include <string.h>

static const int64_t window_ns = 300'000'000'000;
static const qc_key secret = {{42}};

static qc_dedup *create(uint64_t max_ids) {
    const qc_dedup_options options = {.struct_size = sizeof options, .max_ids = max_ids, .remember_values = 1};
    qc_dedup *dedup = nullptr;
    CHECK_EQUAL(qc_dedup_create(window_ns, &secret, &options, &dedup), QC_OK);
    return dedup;
}

static qc_dedup_publish arrive(qc_dedup *dedup, const char *id, uint64_t connection, uint64_t token) {
    qc_key key;
    qc_dedup_publish publish;
    CHECK_EQUAL(qc_dedup_key_of(dedup, "q", 1, nullptr, 0, id, strlen(id), "body", 4, &key), QC_OK);
    CHECK_EQUAL(qc_dedup_arrive(dedup, &key, connection, token, &publish), QC_OK);
    return publish;
}

static qc_dedup_write begin(qc_dedup *dedup, const char *id) {
    qc_dedup_write write;
    CHECK_EQUAL(qc_dedup_begin_write(dedup, arrive(dedup, id, 1, 0), &write), QC_OK);
    return write;
}

static void expect_answer(qc_dedup *dedup, qc_dedup_answer expected) {
    qc_dedup_answer answer;
    CHECK_EQUAL(qc_dedup_next_answer(dedup, &answer), QC_OK);
    CHECK_EQUAL(answer.token, expected.token);
    CHECK_EQUAL(answer.connection, expected.connection);
    CHECK_EQUAL(answer.value, expected.value);
    CHECK_EQUAL(answer.is_stored, expected.is_stored);
    CHECK_EQUAL(answer.is_duplicate, expected.is_duplicate);
    CHECK_EQUAL(answer.is_refused, expected.is_refused);
    CHECK_EQUAL(answer.is_closed, expected.is_closed);
}

static qc_dedup_stats stats_of(const qc_dedup *dedup) {
    qc_dedup_stats stats = {.struct_size = sizeof stats};
    CHECK_EQUAL(qc_dedup_get_stats(dedup, &stats), QC_OK);
    return stats;
}

static void only_the_answer_tells_a_duplicate_from_a_refusal(void) {
    qc_dedup *dedup = create(1);
    qc_dedup_write write = begin(dedup, "a"), unused;
    CHECK_EQUAL(qc_dedup_begin_write(dedup, arrive(dedup, "a", 2, 20), &unused), QC_ERR_NOT_FOUND);
    CHECK_EQUAL(qc_dedup_begin_write(dedup, arrive(dedup, "b", 3, 30), &unused), QC_ERR_NOT_FOUND);
    CHECK(strstr(qc_last_error(), "qc_dedup_next_answer") != nullptr);
    CHECK_EQUAL(arrive(dedup, "a", 4, 40).needs_backpressure, 0);
    CHECK_EQUAL(qc_dedup_close(dedup, 4), QC_OK);
    const qc_dedup_stats stats = stats_of(dedup);
    CHECK_EQUAL(stats.room, 0);
    CHECK_EQUAL(stats.unanswered, 4);
    CHECK_EQUAL(stats.pending_writes, 1);
    CHECK_EQUAL(stats.duplicates, 2);
    CHECK_EQUAL(stats.refused, 1);
    write.value = 6;
    CHECK_EQUAL(qc_dedup_stored(dedup, &write), QC_OK);
    expect_answer(dedup, (qc_dedup_answer){.token = 30, .connection = 3, .is_refused = 1});
    expect_answer(dedup, (qc_dedup_answer){.token = 40, .connection = 4, .is_closed = 1});
    expect_answer(dedup, (qc_dedup_answer){.connection = 1, .value = 6, .is_stored = 1});
    expect_answer(dedup, (qc_dedup_answer){.token = 20, .connection = 2, .value = 6, .is_stored = 1, .is_duplicate = 1});
    CHECK_EQUAL(qc_dedup_next_answer(dedup, &(qc_dedup_answer){}), QC_ERR_NOT_FOUND);
    CHECK_EQUAL(stats_of(dedup).remembered, 1);
    CHECK_EQUAL(stats_of(dedup).oldest_write_age_ns, 0);
    qc_dedup_destroy(dedup);
}

static void a_write_that_the_library_has_not_issued_gets_no_receipt(void) {
    qc_dedup *dedup = create(0);
    qc_dedup_write writes[] = {begin(dedup, "a"), begin(dedup, "b")};
    writes[1].key.bytes[0] ^= 1;
    const qc_dedup_write by_hand = {.publish = arrive(dedup, "c", 1, 0), .key = writes[0].key};
    const qc_dedup_write forged[] = {{}, by_hand, writes[1]};
    for (size_t i = 0; i < 3; ++i) {
        char buffer[QC_DEDUP_RECEIPT_BYTES(2)];
        writes[1] = forged[i];
        CHECK_EQUAL(qc_dedup_receipt(writes, 2, buffer, sizeof buffer, &(size_t){}), QC_ERR_MISUSE);
        CHECK_EQUAL(qc_dedup_stored(dedup, &forged[i]), QC_ERR_MISUSE);
    }
    CHECK_EQUAL(qc_dedup_reject(dedup, (qc_dedup_publish){}), QC_ERR_MISUSE);
    CHECK_EQUAL(stats_of(dedup).remembered, 0);
    qc_dedup_destroy(dedup);
}

static void a_stale_handle_does_not_affect_the_next_publish_in_its_slot(void) {
    qc_dedup *dedup = create(0);
    qc_dedup_write old = begin(dedup, "a"), unused;
    CHECK_EQUAL(qc_dedup_begin_write(dedup, old.publish, &unused), QC_ERR_NOT_FOUND);
    CHECK_EQUAL(qc_dedup_reject(dedup, old.publish), QC_OK);
    CHECK_EQUAL(qc_dedup_stored(dedup, &old), QC_ERR_MISUSE);
    expect_answer(dedup, (qc_dedup_answer){.connection = 1});
    CHECK_EQUAL(begin(dedup, "b").publish.slot, old.publish.slot);
    CHECK_EQUAL(qc_dedup_stored(dedup, &old), QC_ERR_MISUSE);
    CHECK_EQUAL(qc_dedup_reject(dedup, old.publish), QC_OK);
    CHECK_EQUAL(stats_of(dedup).pending_writes, 1);
    qc_dedup_destroy(dedup);
}

static void receipts_and_snapshots_stay_within_their_buffers(void) {
    qc_dedup *dedup = create(0), *replica = create(0);
    qc_dedup_write writes[] = {begin(dedup, "a"), begin(dedup, "b"), begin(dedup, "c")};
    writes[0].value = 1;
    char buffer[QC_DEDUP_RECEIPT_BYTES(3)];
    size_t size = 0;
    CHECK_EQUAL(qc_dedup_receipt(writes, 3, buffer, sizeof buffer - 1, &size), QC_ERR_INVALID);
    CHECK_EQUAL(qc_dedup_receipt(writes, 3, buffer, sizeof buffer, &size), QC_OK);
    CHECK_EQUAL(size, sizeof buffer);
    CHECK_EQUAL(qc_dedup_load(replica, buffer, size - 1, nullptr), QC_ERR_INVALID);
    CHECK(strstr(qc_last_error(), "the receipt at byte 0 is cut short") != nullptr);
    for (size_t i = 0; i < 3; ++i) CHECK_EQUAL(qc_dedup_stored(dedup, &writes[i]), QC_OK);

    qc_dedup_position position = {};
    CHECK_EQUAL(qc_dedup_save(dedup, &position, buffer, 0, &size), QC_ERR_INVALID);
    for (uint64_t slice = 0, loaded = 0; slice < 4; ++slice) {
        CHECK_EQUAL(qc_dedup_save(dedup, &position, buffer, QC_DEDUP_RECEIPT_BYTES(1), &size), QC_OK);
        CHECK_EQUAL(qc_dedup_load(replica, buffer, size, &loaded), QC_OK);
        CHECK_EQUAL(loaded, slice < 3);
    }
    CHECK_EQUAL(size, 0);
    arrive(replica, "a", 1, 0);
    expect_answer(replica, (qc_dedup_answer){.connection = 1, .value = 1, .is_stored = 1, .is_duplicate = 1});
    qc_dedup_destroy(dedup);
    qc_dedup_destroy(replica);
}

static void a_window_in_the_wrong_unit_is_refused(void) {
    qc_dedup *dedup = nullptr;
    CHECK_EQUAL(qc_dedup_create(300, &secret, nullptr, &dedup), QC_ERR_INVALID);
    CHECK_EQUAL(qc_dedup_create(-1, &secret, nullptr, &dedup), QC_ERR_INVALID);
    CHECK(strstr(qc_last_error(), "the window in nanoseconds is -1; it must be from 1 second") != nullptr);
    CHECK(dedup == nullptr);
}

int main(void) {
    only_the_answer_tells_a_duplicate_from_a_refusal();
    a_write_that_the_library_has_not_issued_gets_no_receipt();
    a_stale_handle_does_not_affect_the_next_publish_in_its_slot();
    receipts_and_snapshots_stay_within_their_buffers();
    a_window_in_the_wrong_unit_is_refused();
    return 0;
}
