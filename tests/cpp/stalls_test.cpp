// One call of stats() tells why a queue is stalled.
#include "../harness/check.h"
#include <queuecore.hpp>

#include <thread>

using namespace std::chrono_literals;

namespace {

struct Queue : queuecore::Store {
    queuecore::Usage memory{1000};
    queuecore::Cursor cursor{memory, *this};

    std::size_t fetch(std::uint64_t, std::uint64_t, std::size_t, std::uint64_t, qc_message*) override { return QC_FETCH_STARTED; }
    qc_cursor_stats pull_all() {
        for (qc_message message; cursor.pull(&message, 1) > 0;) {}
        return cursor.stats();
    }
};

void nobody_pulls_and_then_a_read_hangs() {
    Queue queue;
    queue.cursor.open(5, 1'000'004);
    qc_cursor_stats stats = queue.cursor.stats();
    CHECK(stats.first_stored == 5 && stats.last_stored == 1'000'004 && stats.last_wait == QC_WAIT_NONE);
    stats = queue.pull_all();
    CHECK(stats.last_wait == QC_WAIT_COMMIT && stats.pending_read == 5 && stats.oldest_open_write == 0);
    queue.cursor.clear();
    queue.cursor.fetch_failed();
    stats = queue.cursor.stats();
    CHECK(stats.first_stored == 0 && stats.last_stored == 0 && stats.pending_read == 0 && stats.failed_fetches == 1);
}

void the_broker_forgets_a_commit() {
    Queue queue;
    for (const std::uint64_t sequence : {1, 2, 3}) queue.cursor.push({sequence, 0, 10, 0}, sequence > 1);
    const qc_cursor_stats stats = queue.pull_all();
    CHECK(stats.last_wait == QC_WAIT_COMMIT && stats.pending_read == 0 && stats.oldest_open_write == 2);
}

void a_batch_does_not_fit_below_the_high_water_mark() {
    Queue queue;
    for (std::uint64_t sequence = 1; sequence <= 75; ++sequence) queue.cursor.push({sequence, 0, 10, 0});
    qc_cursor_stats stats = queue.pull_all();
    CHECK(stats.last_wait == QC_WAIT_MEMORY && stats.held == 70 && stats.first_stored == 71);
    queue.cursor.requeue(9);
    queue.cursor.evict(1);
    queue.cursor.pull(nullptr, 0);
    stats = queue.cursor.stats();
    CHECK(stats.last_wait == QC_WAIT_NONE && stats.evicted == 1 && stats.first_stored == 9 && stats.last_stored == 75);
}

void a_consumer_without_credit_stops_waiting_for_memory() {
    Queue store;
    queuecore::Group group(queuecore::Usage(0));
    qc_queue_options options{};
    options.limit_bytes = 1000;
    const qc_queue_id queue = group.add_queue(store, options);
    for (std::uint64_t sequence = 1; sequence <= 75; ++sequence) group.push(queue, {sequence, 0, 10, 0});
    for (qc_message message; group.pull(queue, &message, 1) > 0;) {}
    CHECK(group.waits_for_memory(queue));
    for (std::uint64_t sequence = 1; sequence <= 50; ++sequence) CHECK(group.ack(queue, sequence));
    while (group.next_ready()) {}
    CHECK(group.waits_for_memory(queue)); // the consumer may be between two polls
    for (int tick = 0; tick < 1000; ++tick) group.tick();
    CHECK(!group.waits_for_memory(queue));
}

void a_producer_waits() {
    queuecore::Usage broker(1000), queue(0, &broker);
    broker.increase(900);
    queue.reserve_async(500, [](qc_status) {});
    CHECK(broker.stats().held_bytes == 0 && !queue.try_reserve(200));
    std::this_thread::sleep_for(3ms);
    for (const qc_usage_stats& stats : {queue.stats(), broker.stats()}) {
        CHECK(stats.oldest_bytes == 500 && stats.oldest_age_ns >= 3'000'000 && stats.refusals == 2);
    }
    CHECK(broker.stats().held_bytes == 100);
    broker.decrease(900);
    CHECK(broker.stats().held_bytes == 0 && broker.stats().oldest_age_ns == 0);
}

} // namespace

int main() {
    nobody_pulls_and_then_a_read_hangs();
    the_broker_forgets_a_commit();
    a_batch_does_not_fit_below_the_high_water_mark();
    a_consumer_without_credit_stops_waiting_for_memory();
    a_producer_waits();
}
