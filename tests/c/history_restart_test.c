/* qc_history: keys from bytes, remembered values, restore and purge. */
#include "../harness/check.h"
#include <queuecore.h>
#include <string.h>

static const qc_key secret = {{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}};

static qc_lookup insert(qc_history *history, const char *id, uint64_t value, int64_t now) {
    qc_key key;
    qc_lookup result;
    CHECK(qc_key_from_bytes(id, strlen(id), &secret, &key) == QC_OK);
    CHECK(qc_history_prefetch(history, &key) == QC_OK);
    CHECK(qc_history_insert(history, &key, value, now, now, &result) == QC_OK);
    return result;
}

static qc_history *create(void) {
    const qc_history_options options = {.struct_size = sizeof options, .remember_values = 1};
    qc_history *history = NULL;
    CHECK(qc_history_create(100, &options, &history) == QC_OK);
    return history;
}

static void the_empty_id_has_the_key_of_the_reference_implementation(void) {
    qc_key key;
    CHECK(qc_key_from_bytes(NULL, 0, &secret, &key) == QC_OK);
    CHECK(memcmp(key.bytes, "\xa3\x81\x7f\x04\xba\x25\xa8\xe6\x6d\xf6\x72\x14\xc7\x55\x02\x93", 16) == 0);
}

static void a_duplicate_names_its_original_after_a_restart(void) {
    qc_history *before = create();
    qc_history *after = create();
    qc_history_stats stats = {.struct_size = sizeof stats};
    qc_record records[4];
    uint64_t position = 0;
    size_t count = 0;
    CHECK(qc_history_erase(before, insert(before, "old", 5, 5000).entry) == QC_OK);
    CHECK(qc_history_erase(before, insert(before, "new", 6, 5050).entry) == QC_OK);
    CHECK(insert(before, "new", 7, 5060).value == 6);
    CHECK(qc_history_scan(before, &position, records, 4, &count) == QC_OK && count == 2);

    CHECK(qc_history_restore(after, records, count, 5120, 0) == QC_OK);
    CHECK(insert(after, "new", 8, 29).value == 6);
    CHECK(qc_history_get_stats(after, &stats) == QC_OK);
    CHECK(stats.live == 0 && stats.remembered == 1 && stats.duplicates == 1);
    CHECK(insert(after, "new", 8, 30).before == QC_ABSENT);
    qc_history_destroy(before);
    qc_history_destroy(after);
}

static void a_purge_spares_later_messages(void) {
    qc_history *history = create();
    qc_record records[4];
    uint64_t position = 0;
    size_t count = 0;
    insert(history, "a", 1, 0);
    insert(history, "b", 2, 0);
    CHECK(qc_history_purge(history, &position, records, 1, &count) == QC_OK && count == 1 && records[0].value == 1);
    insert(history, "c", 3, 0);
    CHECK(qc_history_purge(history, &position, records, 4, &count) == QC_OK && count == 1 && records[0].value == 2);
    CHECK(qc_history_purge(history, &position, records, 4, &count) == QC_OK && count == 0);
    CHECK(insert(history, "b", 0, 0).before == QC_REMEMBERED && insert(history, "c", 0, 0).before == QC_LIVE);
    qc_history_destroy(history);
}

static void null_is_an_error(void) {
    qc_history *history = create();
    qc_key key;
    uint64_t position = 0;
    size_t count = 0;
    insert(history, "a", 1, 0);
    CHECK(qc_key_from_bytes(NULL, 1, &secret, &key) == QC_ERR_MISUSE);
    CHECK(qc_key_from_bytes("a", 1, NULL, &key) == QC_ERR_MISUSE);
    CHECK(qc_history_prefetch(history, NULL) == QC_ERR_MISUSE);
    CHECK(qc_history_restore(history, NULL, 1, 0, 0) == QC_ERR_MISUSE);
    CHECK(qc_history_purge(history, &position, NULL, 1, &count) == QC_ERR_MISUSE);
    CHECK(position == 0 && qc_history_next(history, 0) != 0);
    qc_history_destroy(history);
}

int main(void) {
    the_empty_id_has_the_key_of_the_reference_implementation();
    a_duplicate_names_its_original_after_a_restart();
    a_purge_spares_later_messages();
    null_is_an_error();
    return 0;
}
