// Situations from the field for the history and the tracker.
#include "../harness/check.h"
#include "../harness/dice.hpp"
#include "../harness/sample.hpp"
#include "../harness/units.hpp"
#include <queuecore.hpp>

#include <cstring>
#include <deque>

namespace {

using History = queuecore::History<std::uint64_t>;

constexpr std::int64_t window = 120 * second, day = 86'400 * second;
constexpr std::int64_t keys = is_sample ? 10'000 : 100'000;

qc_key key_of(std::int64_t number) {
    qc_key key{};
    std::memcpy(key.bytes, &number, sizeof number);
    return key;
}

// The message is acknowledged at once.
void publish(History& history, std::int64_t number, std::int64_t now) {
    const auto put = history.insert(key_of(number), 0, now);
    CHECK(put.added);
    history.erase(put.entry);
}

// Each day brings a burst of new IDs, twice as many as the history may remember.
void ids_of_redeployed_producers() {
    qc_history_options options{};
    options.max_remembered = keys;
    History history(7 * day, options);
    for (std::int64_t i = 0; i < 20 * keys; ++i) {
        const std::int64_t now = i / (2 * keys) * day + i * 1'000;
        publish(history, i, now);
        if (i >= keys) CHECK(history.insert(key_of(i - keys * 9 / 10), 0, now).is_duplicate());
        if (i % 1'000 == 0) CHECK_AT_MOST(history.stats().bytes, 64 * keys);
    }
}

// A replica's copy breaks off halfway and starts again, while it also gets the new messages. Then it takes over.
void replica_catches_up_twice() {
    constexpr std::int64_t step = window / keys;
    History leader(window), replica(window);
    std::int64_t sent = 0;
    for (; sent < keys; ++sent) publish(leader, sent, sent * step);
    const auto copy = [&](const qc_record& record, const std::uint64_t* /*value*/) {
        replica.erase(replica.readmit(record.key, 0, record.inserted_at, sent * step).entry);
    };
    for (const std::int64_t parts : {keys / 200, keys / 100}) {
        std::uint64_t position = 0;
        for (std::int64_t part = 0; part < parts && leader.scan(position, 100, copy); ++part, ++sent) {
            publish(leader, sent, sent * step);
            publish(replica, sent, sent * step);
        }
    }
    for (const std::int64_t end = sent + 2 * keys; sent < end; ++sent) {
        publish(replica, sent, sent * step);
        CHECK(replica.find(key_of(sent - keys + 10), sent * step).is_duplicate());
        CHECK(!replica.find(key_of(sent - keys - 10), sent * step).is_duplicate());
        if (sent % 1'000 == 0) CHECK_AT_MOST(replica.stats().bytes / keys, 80);
    }
    CHECK_AT_MOST(replica.stats().bytes / keys, is_sample ? 60 : 40);
}

// Returns the IDs that a bounded replica forgets early. The manual says to hold back new messages until the copy is complete.
Count forgotten_by_replica_that_joins_under_traffic(bool copies_first) {
    qc_history_options options{};
    options.max_remembered = keys + keys / 4;
    History leader(keys, options), replica(keys, options); // one ID arrives in each nanosecond of the window
    std::int64_t now = 0;
    const auto apply = [&](const qc_key& key, std::int64_t time) { replica.erase(replica.readmit(key, 0, time, now).entry); };

    for (; now < keys; ++now) publish(leader, now, now);
    std::uint64_t position = 0;
    for (int part = 0; part < keys / 100; ++part) {
        leader.scan(position, 100, [&](const qc_record& record, const std::uint64_t* /*value*/) { apply(record.key, record.inserted_at); });
        for (int i = 0; i < 10; ++i, ++now) {
            publish(leader, now, now);
            if (!copies_first) apply(key_of(now), now);
        }
    }
    for (std::int64_t held_back = keys; copies_first && held_back < now; ++held_back) apply(key_of(held_back), held_back);

    Count forgotten = 0;
    for (const std::int64_t end = now + keys; now < end; ++now) {
        publish(replica, now, now);
        if (!replica.find(key_of(now - keys + 10), now).is_duplicate()) forgotten += 1;
    }
    CHECK_EQUAL(leader.stats().forgotten_early, 0);
    return forgotten;
}

void bounded_replica_joins_under_traffic() {
    CHECK(forgotten_by_replica_that_joins_under_traffic(false) > 0);
    CHECK_EQUAL(forgotten_by_replica_that_joins_under_traffic(true), 0);
}

// A stream takes live messages while it catches up on a day of another one, whose IDs rightly repeat every hour.
void source_catches_up() {
    constexpr std::int64_t messages = 240'000;
    History history(window);
    for (std::int64_t i = 0; i < messages; ++i) {
        const std::int64_t now = day + i * 10'000;
        const auto old = history.insert(key_of(i % (messages / 24)), 0, day / messages * i, now);
        CHECK(old.added);
        history.erase(old.entry);
        if (i % 100 == 0) publish(history, messages + i, now);
        if (i % 1'000 == 0) CHECK_AT_MOST(history.stats().bytes, 40 * messages);
    }
}

// Sends time out in random order at a full buffer. Afterwards, all of it is free.
void sends_time_out_during_outage() {
    queuecore::Usage client(8 * MiB), producer(0, &client);
    std::deque<std::pair<queuecore::Usage::Request, Bytes>> sends;
    Dice dice(1);
    const auto time_out = [&] {
        if (!producer.cancel(sends.front().first)) producer.decrease(sends.front().second);
        sends.pop_front();
    };
    for (int i = 0; i < keys; ++i) {
        const Bytes size = 1 + dice.below(100 * KiB);
        sends.emplace_back(producer.admit_async(size, [](qc_status /*status*/) {}), size);
        CHECK_AT_MOST(client.bytes(), 8 * MiB + 100 * KiB);
        if (sends.size() <= 1'000) continue;
        std::swap(sends.front(), sends[dice.below(500)]);
        time_out();
    }
    while (!sends.empty()) time_out();
    CHECK_EQUAL(client.bytes(), 0);
    CHECK(producer.try_admit(MiB));
}

// Connections fail with sends in progress, and never release their bytes. A healthy one must continue.
void failed_connections_free_buffer() {
    queuecore::Usage broker(16 * MiB), thread(4 * MiB, &broker), healthy(0, &thread);
    Count granted = 0;
    for (Count failures = 1; failures <= 5'000; ++failures) {
        {
            queuecore::Usage connection(0, &thread);
            for (int i = 0; i < 10; ++i) connection.admit_async(MiB, [](qc_status /*status*/) {});
            healthy.admit_async(KiB, [&](qc_status status) { granted += status == QC_OK ? 1 : 0; });
        }
        CHECK_EQUAL(granted, failures);
        healthy.decrease(KiB);
    }
    CHECK_EQUAL(broker.bytes(), 0);
}

} // namespace

int main() {
    ids_of_redeployed_producers();
    replica_catches_up_twice();
    bounded_replica_joins_under_traffic();
    source_catches_up();
    sends_time_out_during_outage();
    failed_connections_free_buffer();
}
