/* Tests the guarantees that the header gives for qc_history. */
#include "../harness/check.h"
#include <queuecore.h>
#include <string.h>

static qc_key key(uint64_t number) {
    qc_key key = {{0}};
    memcpy(key.bytes, &number, sizeof number);
    return key;
}

static qc_lookup insert(qc_history *history, uint64_t number, int64_t now) {
    qc_key k = key(number);
    qc_lookup result;
    CHECK(qc_history_insert(history, &k, number, now, now, &result) == QC_OK);
    return result;
}

static qc_lookup find(qc_history *history, uint64_t number, int64_t now) {
    qc_key k = key(number);
    qc_lookup result;
    CHECK(qc_history_find(history, &k, now, &result) == QC_OK);
    return result;
}

static qc_history_stats stats(const qc_history *history) {
    qc_history_stats stats;
    stats.struct_size = sizeof stats;
    CHECK(qc_history_get_stats(history, &stats) == QC_OK);
    return stats;
}

static void live_and_remembered(void) {
    qc_history *history;
    qc_lookup added, again;
    qc_record record;
    CHECK(qc_history_create(100, NULL, &history) == QC_OK);

    added = insert(history, 1, 10);
    CHECK(added.before == QC_ABSENT && added.entry != 0);
    again = insert(history, 1, 11);
    CHECK(again.before == QC_LIVE && again.entry == added.entry);
    CHECK(qc_history_get(history, added.entry, &record) == QC_OK);
    CHECK(record.value == 1 && record.inserted_at == 10 && record.entry == added.entry);

    CHECK(qc_history_erase(history, added.entry) == QC_OK);
    CHECK(qc_history_erase(history, added.entry) == QC_ERR_NOT_FOUND);
    CHECK(qc_history_get(history, added.entry, &record) == QC_ERR_NOT_FOUND);
    CHECK(insert(history, 1, 109).before == QC_REMEMBERED && insert(history, 1, 109).entry == 0);
    CHECK(stats(history).live == 0 && stats(history).remembered == 1);
    CHECK(find(history, 1, 110).before == QC_ABSENT);
    CHECK(find(history, 1, QC_NO_TIME).before == QC_REMEMBERED);
    CHECK(insert(history, 1, 110).before == QC_ABSENT);

    added = insert(history, 2, 110);
    CHECK(qc_history_forget(history, added.entry) == QC_OK);
    CHECK(find(history, 2, QC_NO_TIME).before == QC_ABSENT);
    qc_history_destroy(history);
}

static void readmit_makes_live(void) {
    qc_history *history;
    qc_lookup first, second;
    qc_key k = key(1);
    CHECK(qc_history_create(100, NULL, &history) == QC_OK);
    first = insert(history, 1, 0);
    CHECK(qc_history_readmit(history, &k, 7, 0, 0, &second) == QC_OK);
    CHECK(second.before == QC_LIVE && second.entry == first.entry);
    CHECK(qc_history_erase(history, first.entry) == QC_OK);
    CHECK(qc_history_readmit(history, &k, 7, 0, 1, &second) == QC_OK);
    CHECK(second.before == QC_REMEMBERED && second.entry != 0 && second.entry != first.entry);
    qc_history_destroy(history);
}

static void limits(void) {
    qc_history *history;
    qc_history_options options;
    qc_lookup result;
    qc_entry entries[3];
    qc_key k = key(3);
    uint64_t i;
    memset(&options, 0, sizeof options);
    options.struct_size = sizeof options;
    options.max_live = 3;
    options.max_remembered = 2;
    CHECK(qc_history_create(100, &options, &history) == QC_OK);
    for (i = 0; i < 3; i++) entries[i] = insert(history, i, 0).entry;
    CHECK(qc_history_insert(history, &k, 0, 0, 0, &result) == QC_ERR_FULL);
    CHECK(insert(history, 2, 0).before == QC_LIVE);
    for (i = 0; i < 3; i++) CHECK(qc_history_erase(history, entries[i]) == QC_OK);
    CHECK(stats(history).remembered == 2 && stats(history).forgotten_early == 1);
    CHECK(find(history, 0, 0).before == QC_ABSENT && find(history, 1, 0).before == QC_REMEMBERED);
    qc_history_destroy(history);
}

static void batches_stop_at_the_first_error(void) {
    qc_history *history;
    qc_history_options options;
    qc_key keys[4];
    uint64_t values[4] = {10, 11, 12, 13};
    qc_lookup results[4];
    qc_entry entries[2];
    size_t done = 9, i;
    memset(&options, 0, sizeof options);
    options.struct_size = sizeof options;
    options.max_live = 2;
    CHECK(qc_history_create(100, &options, &history) == QC_OK);
    for (i = 0; i < 4; i++) keys[i] = key(i == 1 ? 0 : i);
    CHECK(qc_history_insert_batch(history, keys, values, 4, 0, results, &done) == QC_ERR_FULL);
    CHECK(done == 3 && results[0].before == QC_ABSENT && results[1].before == QC_LIVE);
    entries[0] = results[0].entry;
    entries[1] = 0;
    CHECK(qc_history_erase_batch(history, entries, 2, &done) == QC_ERR_NOT_FOUND && done == 1);
    CHECK(qc_history_insert_batch(history, NULL, NULL, 0, 0, NULL, &done) == QC_OK && done == 0);
    qc_history_destroy(history);
}

static void scan_returns_everything_in_order(void) {
    qc_history *history;
    qc_record records[8];
    uint64_t position = 0, i, seen = 0;
    size_t count;
    CHECK(qc_history_create(1000, NULL, &history) == QC_OK);
    for (i = 0; i < 100; i++) {
        qc_entry entry = insert(history, i, (int64_t)i).entry;
        if (i % 2 == 0) CHECK(qc_history_erase(history, entry) == QC_OK);
    }
    do {
        CHECK(qc_history_scan(history, &position, records, 8, &count) == QC_OK);
        for (i = 0; i < count; i++, seen++) {
            qc_key expected = key(seen);
            CHECK(memcmp(&records[i].key, &expected, sizeof expected) == 0);
            CHECK(records[i].inserted_at == (int64_t)seen && (records[i].entry != 0) == (seen % 2 == 1));
        }
    } while (count > 0);
    CHECK(seen == 100);
    qc_history_destroy(history);
}

static void wrong_use_is_an_error(void) {
    qc_history *history = NULL;
    qc_lookup result;
    CHECK(qc_history_create(-1, NULL, &history) == QC_ERR_INVALID && history == NULL);
    CHECK(strstr(qc_last_error(), "window_ns") != NULL);
    CHECK(qc_history_create(1, NULL, NULL) == QC_ERR_MISUSE);
    CHECK(qc_history_create(1, NULL, &history) == QC_OK);
    CHECK(qc_history_insert(history, NULL, 0, 0, 0, &result) == QC_ERR_MISUSE);
    CHECK(qc_history_erase(history, 0) == QC_ERR_NOT_FOUND);
    CHECK(qc_history_erase(history, UINT64_MAX) == QC_ERR_NOT_FOUND);
    CHECK(qc_history_erase(NULL, 1) == QC_ERR_MISUSE);
    qc_history_destroy(history);
    qc_history_destroy(NULL);
}

int main(void) {
    live_and_remembered();
    readmit_makes_live();
    limits();
    batches_stop_at_the_first_error();
    scan_returns_everything_in_order();
    wrong_use_is_an_error();
    return 0;
}
