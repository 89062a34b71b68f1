// Promises about memory, progress and reads that ordinary workloads do not exercise, because each of them is only at risk
// with particular sizes or a particular order of events.
#include "case.hpp"

namespace {

constexpr Messages tiny{100};
constexpr Nanoseconds tick = Setup{}.tick;

// Attaches a consumer that takes one message now and one in each period, and acknowledges it at once.
void consume_one_per(Nanoseconds period, Broker& broker, Queue& queue) {
    queue.attach(1, [&queue](Sequence sequence) { queue.acknowledge(sequence); });
    broker.world.schedule.every(period, [&queue] { queue.grant(1); });
}

// ---- Bounded memory

// A message in flight still takes a few bytes once its body is released. This consumer has unlimited credit and never
// acknowledges, so only the memory limit can stop it.
Bytes peak_of_released_messages(Broker& broker) {
    broker.set_reclaim_percent(50);
    Queue& queue = broker.add(tiny, 10'000);
    queue.stall(SIZE_MAX);
    Bytes peak = 0;
    broker.world.schedule.every(tick, [&] {
        queue.dispatch();
        peak = std::max<Bytes>(peak, broker.memory.bytes());
    });
    broker.run(5 * second);
    CHECK(queue.counts.delivered > 0);
    return peak;
}

TEST_CASE("released_messages_do_not_overfill_the_broker") {
    constexpr Bytes limit = 64 * KiB;
    for (const Bytes other_bytes : {Bytes{0}, limit}) {
        Broker broker(limit, 1);
        broker.memory.increase(other_bytes);
        expect({peak_of_released_messages(broker), limit * 110 / 100 + tiny.bytes, "bytes"});
    }
}

TEST_CASE("released_messages_do_not_overfill_their_queue") {
    constexpr Bytes limit = 64 * KiB;
    Broker broker;
    broker.world.queue_options.limit_bytes = limit;
    expect({peak_of_released_messages(broker), limit + tiny.bytes, "bytes"});
}

// The first row exceeds page_bytes, so it needs a page of its own. The later pages must be within that bound again.
TEST_CASE("huge_row_does_not_enlarge_later_pages") {
    constexpr Messages messages{64 * KiB};
    Broker broker(1'024 * MiB, 1);
    broker.world.queue_options.page_bytes = MiB;
    Queue& queue = broker.add(messages, 300);
    queue.table.at(1).bytes = 12 * MiB;

    Count loaded = 0, most_rows = 0;
    broker.world.on_read = [&](qc_queue_id /*queue*/, PageEnd /*end*/) {
        return [&] { most_rows = std::max(most_rows, queue.counts.loaded - std::exchange(loaded, queue.counts.loaded)); };
    };
    queue.read_time = millisecond;
    queue.consume(1, millisecond);
    CHECK(broker.run_until([&] { return queue.table.depth() == 0; }, 10 * second));
    expect({most_rows, MiB / messages.bytes, "rows in a page"});
}

// ---- Producers beside caches

// The cache holds 3 % of the limit and never drains, because messages arrive as fast as the consumer takes them.
TEST_CASE("small_reservation_does_not_wait_for_a_slow_consumer") {
    Broker broker(1'000'000, 1);
    Queue& queue = broker.add(tiny);
    queue.push_committed(300);
    broker.world.schedule.every(10 * tick, [&] { queue.push_committed(1); });
    consume_one_per(10 * tick, broker, queue);
    broker.memory.increase(960'000);
    expect(wait_of(broker, broker.memory, Call::reserve, 20'000, 5 * second));
}

TEST_CASE("reservation_does_not_wait_for_consumers_that_have_left") {
    constexpr Bytes limit = 4 * MiB;
    Broker broker(limit, 1);
    const auto queues = broker.add_many(20, {8'000}, 500);
    for (Queue* queue : queues) queue->stall(20);
    broker.run(tick);
    for (Queue* queue : queues) queue->detach();
    expect(wait_of(broker, broker.memory, Call::reserve, limit * 95 / 100, 50 * tick));
}

// Evicting a slow consumer's cache would take the usage from 60 % to 30 %, which is below the watermark. A reservation that
// cannot succeed has been waiting for `head_start`, and that time must not count towards the notification.
void notify_beside_waiting_reservation(Nanoseconds head_start) {
    Broker broker(1'000'000, 1);
    Queue& queue = broker.add(tiny);
    queue.push_committed(3'000);
    consume_one_per(50 * tick, broker, queue);
    broker.memory.increase(300'000);
    const Producer hopeless(broker.world, broker.memory, {Call::reserve, 990'000, hour});

    // The request comes just before a tick, so the group has had no chance to evict for it.
    std::optional<Count> notified_at_percent;
    broker.world.schedule.at(
        head_start, [&] { broker.memory.notify_below(31, [&](qc_status /*status*/) { notified_at_percent = broker.memory.percent(); }); });
    broker.run(head_start + 20 * tick);
    expect({notified_at_percent.value_or(0), 40, "% usage at an early notification"});
    CHECK(broker.run_until([&] { return notified_at_percent.has_value(); }, 1'000 * tick));
}

TEST_CASE("new_notification_does_not_complete_far_above_its_watermark") {
    for (Count ticks = 50; ticks <= 400; ticks += 50) notify_beside_waiting_reservation(ticks * tick);
}

// ---- Large messages

// The large message does not fit below the limit, so it relies on the one message that a queue may always load. The small
// ones that arrive during its read must not take that allowance, or the read is wasted.
TEST_CASE("large_message_does_not_starve_behind_small_pushes") {
    Broker broker(MiB, 1);
    broker.world.disk.read_time = 2 * tick;
    broker.memory.increase(MiB * 80 / 100);
    Queue& queue = broker.add(tiny, 1);
    queue.table.at(1).bytes = MiB * 30 / 100;
    queue.stall(10);
    broker.world.schedule.every(tick, [&] { queue.push_committed(1); });
    CHECK(broker.run_until([&] { return queue.counts.delivered > 0; }, 10 * second));
    expect({queue.counts.reads, 10, "reads"});
}

// The windows of the busy queues add up to more than the limit, so they could take all memory as soon as it is freed.
TEST_CASE("large_message_with_hard_limit_does_not_starve_beside_busy_queues") {
    constexpr Bytes limit = 8 * MiB;
    Broker broker(limit, 1);
    broker.world.queue_options.hard_limit = 1;
    for (Queue* busy : broker.add_many(10, {14'000}, 3'000)) {
        busy->stall(100);
        broker.world.schedule.every(tick, [busy] { busy->acknowledge_oldest(4); });
    }
    broker.run(20 * tick);

    Queue& queue = broker.add({limit * 15 / 100}, 1);
    queue.stall(1);
    broker.run_until([&] { return queue.counts.delivered > 0; }, 6 * second);
    expect({broker.outcome({&queue}).counts.longest_wait / millisecond, 5'000, "ms of waiting"});
}

// The queue keeps reading the message, because its store may have expired it. Its neighbour needs a window of 20 %.
TEST_CASE("message_that_never_fits_does_not_throttle_a_neighbour") {
    constexpr Bytes limit = 8 * MiB;
    constexpr Count window = 100;
    constexpr Count ticks = 2'000;
    Broker broker(limit, 1);
    broker.memory.increase(limit * 30 / 100);
    Queue& busy = broker.add({limit / 5 / window}, window * (ticks + 100));
    busy.stall(window);
    broker.world.schedule.every(tick, [&] { busy.acknowledge_oldest(busy.table.in_flight()); });

    broker.world.queue_options.hard_limit = 1;
    broker.world.queue_options.store_expires_rows = 1;
    broker.add({limit * 80 / 100}, 1).stall(1);
    broker.run(ticks * tick);
    expect({window * ticks - std::min(window * ticks, busy.counts.acknowledged), window * ticks / 4, "messages missed"});
}

// ---- Reads without memory pressure

// A few messages arrive during each read. Their sequence numbers span more than a page, but the queue has caught up.
TEST_CASE("sparse_sequence_numbers_do_not_keep_a_busy_queue_reading") {
    Broker broker;
    broker.world.disk.read_time = 10 * millisecond;
    Queue& queue = broker.add({.bytes = 100, .sequence_step = 1'000}, 1'000);
    queue.consume(500, 10 * microsecond);
    broker.world.schedule.every(2 * millisecond, [&] { queue.push_committed(1); });
    broker.run(second);
    expect_one_read_per(200, broker.measure(2 * second), 900);
}

// The default read limit of this broker is eight, but ten whole pages stay below 70 %, where it does not apply.
TEST_CASE("reads_are_not_queued_without_memory_pressure") {
    Broker broker(16 * MiB, 1);
    broker.world.disk.read_time = second;
    broker.world.queue_options.page_bytes = MiB;
    for (Queue* queue : broker.add_many(10, tiny, 1'000)) queue->stall(10);
    CHECK(broker.memory.is_below(70));
    expect({broker.queued_reads(), 0, "queued reads"});
}

// ---- Failed reads and removals

// The queue may try a larger page after each success, but must not start again from a whole one.
TEST_CASE("store_that_fails_large_pages_does_not_fail_twice_per_page") {
    Broker broker;
    Queue& queue = broker.add(tiny, 1'000);
    queue.before_read = [](Sequence /*first*/, std::size_t max_messages) {
        if (max_messages > 20) throw StoreError{};
    };
    queue.consume(500, 10 * microsecond);
    CHECK(broker.run_until([&] { return queue.table.depth() == 0; }, 600 * second));
    expect({queue.counts.failed_reads, queue.counts.reads * 5 / 4, "failed reads"});
}

TEST_CASE("failed_read_of_purged_messages_does_not_fail_a_later_pull") {
    Broker broker;
    broker.world.queue_options.bypass_cache = 1;
    Queue& queue = broker.add(tiny);
    queue.push_committed(1);
    queue.reads_fail_after = tick;
    queue.stall(1);
    queue.purge();
    broker.run(5 * second);
    CHECK_EQUAL(queue.counts.failed_reads, 1);

    queue.reads_fail_after = 0;
    queue.push_committed(1);
    queue.dispatch();
    CHECK_EQUAL(queue.counts.delivered, 1);
}

// A queue with thousands of runs of aborted messages may forget those that precede a removed message, but here all of them
// follow it. The store still returns their rows, and the table fails the test if one is delivered.
TEST_CASE("removing_a_message_in_flight_does_not_revive_aborted_rows") {
    constexpr Count runs = 10'000;
    Broker broker;
    broker.world.disk.returns_deleted_rows = true;
    broker.world.queue_options.bypass_cache = 1;
    Queue& queue = broker.add(tiny);
    queue.push_committed(1);
    queue.stall(1);
    CHECK_EQUAL(queue.table.in_flight(), 1);
    for (Count i = 0; i < runs; ++i) {
        queue.push_committed(1);
        queue.roll_back(queue.begin_write());
    }
    queue.expire(1);

    queue.consume(500, microsecond);
    CHECK(broker.run_until([&] { return queue.counts.acknowledged == runs; }, 10 * second));
}

} // namespace
