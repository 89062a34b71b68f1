// Situations from the field in which queues without any settings have to read a backlog, or avoid doing so.
#include "case.hpp"

namespace {

// ---- Producers keep the broker full

TEST_CASE("flood_with_fast_consumers") {
    Broker broker(32 * MiB, 1);
    broker.world.disk.bytes_per_second = 50 * MiB;
    for (Queue* queue : broker.add_many(20, {8 * KiB})) {
        queue->flood();
        queue->consume(10, 50 * microsecond);
    }
    expect_one_read_per(10, broker.measure(3 * second), 18'000);
    CHECK_AT_MOST(broker.peak_percent(), 110);
}

void drain_at_full_broker(Count empty_queues, Nanoseconds starts_at) {
    Broker broker(256 * MiB, 1);
    broker.add_many(empty_queues, {});
    for (Queue* queue : broker.add_many(50, {256 * KiB})) queue->flood();
    broker.run(starts_at);
    Queue& queue = broker.add({16 * KiB}, 20'000);
    queue.consume(10, 200 * microsecond);
    broker.run(500 * millisecond);
    expect_one_read_per(10, broker.measure({&queue}, second), 4'500);
}
TEST_CASE("backlog_at_full_broker") { drain_at_full_broker(10, 100 * millisecond); }
TEST_CASE("backlog_among_empty_queues") { drain_at_full_broker(1'000, 2 * second); }

// ---- Consumers at the tail

// A consumer has long caught up after a restart, in an empty broker. New messages should come from memory.
struct Tail {
    Disk disk{.write_time = 5 * millisecond};
    Count per_second = 5'000, stored = 2'000, sequence_step = 1, expired = 0;
};

void check_tail_is_cached(const Tail& tail) {
    Broker broker(1'024 * MiB, 1);
    broker.world.disk = tail.disk;
    Queue& queue = broker.add({KiB, tail.sequence_step}, tail.stored);
    queue.produce(tail.per_second, false);
    queue.expire_oldest(tail.expired);
    queue.consume(1'000, 5 * microsecond);
    broker.run(5 * second);
    const Counts counts = broker.measure(second);
    CHECK_AT_MOST(tail.per_second * 9 / 10, counts.acknowledged);
    expect({counts.loaded, counts.acknowledged / 20, "messages from the store"});
}
TEST_CASE("tail_after_restart") { check_tail_is_cached({}); }
TEST_CASE("tail_with_sparse_sequences") { check_tail_is_cached({.sequence_step = 10}); }
TEST_CASE("tail_after_expiry") { check_tail_is_cached({.expired = 300}); }

// In these two, more than a page of writes is in progress.
TEST_CASE("tail_behind_many_writes") {
    check_tail_is_cached({.disk = {.write_time = 20 * millisecond}, .per_second = 15'000, .stored = 20'000});
}
TEST_CASE("tail_behind_group_commits") {
    const Disk disk{.read_time = millisecond, .write_time = 20 * millisecond, .commits_in_groups = true};
    check_tail_is_cached({.disk = disk, .per_second = 15'000, .stored = 20'000});
}

// The consumers return after an outage, while the producers continue.
TEST_CASE("catch_up_under_traffic") {
    Broker broker(64 * MiB, 1);
    broker.world.disk = {.read_time = 5 * millisecond, .write_time = 5 * millisecond};
    const auto queues = broker.add_many(100, {4 * KiB});
    for (Queue* queue : queues) queue->produce(200, false);
    broker.run(3 * second);
    for (Queue* queue : queues) queue->consume(10, 2'500 * microsecond);
    expect_one_read_per(20, broker.measure(4 * second), 135'000);
    expect_one_read_per(1'000, broker.measure(second), 19'000);
}

// Consumers poll and keep up, beside a queue that nobody reads, such as one of dead letters.
void poll_beside_unread_messages(Count unread) {
    Broker broker(64 * MiB, 1);
    broker.add({4 * KiB}).push_committed(unread);
    for (Queue* queue : broker.add_many(50, {KiB})) {
        queue->produce(5, false);
        broker.world.schedule.every(50 * millisecond, [queue] { queue->poll(10); });
    }
    broker.run(2 * second);
    expect_one_read_per(10, broker.measure(20 * second), 4'500);
}
TEST_CASE("polls_in_calm_broker") { poll_beside_unread_messages(100); }
TEST_CASE("polls_beside_unread_queue") { poll_beside_unread_messages(20'000); }

// ---- Backlogs

// One message in a hundred is a thousand times as large as the others.
TEST_CASE("mixed_sizes") {
    Broker broker(64 * MiB, 1);
    broker.world.disk.read_time = 2 * millisecond;
    const auto queues = broker.add_many(200, {.bytes = 500, .large_one_in = 100, .large_bytes = 500'000});
    for (int i = 0; i < 1'000; ++i) {
        for (Queue* queue : queues) queue->push_committed(1);
    }
    for (Queue* queue : queues) queue->consume(20, millisecond);
    broker.run(1'500 * millisecond);
    const Counts counts = broker.outcome(queues).counts;
    expect_one_read_per(10, counts, 200'000);
    CHECK_AT_MOST(counts.loaded, 300'000);
    CHECK_AT_MOST(broker.peak_percent(), 110);
}

// A double buffer would keep up with this consumer, which takes as long for a page as the store does.
TEST_CASE("slow_store_large_prefetch") {
    Broker broker(1'024 * MiB, 1);
    broker.world.disk.read_time = 20 * millisecond;
    broker.add({KiB}, 60'000).consume(1'000, 100 * microsecond);
    broker.run(second);
    expect({40'000 - broker.measure(4 * second).acknowledged, 6'000, "of 40,000 messages missed"});
}

// All consumers return at once after a restart. The store may refuse a read while so many others run.
void reconnect_together(Count queues, Count backlog, std::optional<Count> max_reads, Nanoseconds time) {
    Broker broker(1'024 * MiB, 1);
    World& world = broker.world;
    world.disk.read_time = 10 * millisecond;
    Connections connections(max_reads.value_or(0));
    for (Queue* queue : broker.add_many(queues, {KiB}, backlog)) {
        world.schedule.after(world.dice.below(10 * millisecond), [queue] { queue->consume(20, millisecond); });
        if (max_reads) queue->refuse_reads_beyond(connections);
    }
    const Counts counts = broker.measure(time);
    CHECK_EQUAL(counts.acknowledged, queues * backlog);
    expect({counts.reads, counts.acknowledged / 20, "reads"});
    CHECK_AT_MOST(broker.peak_percent(), 110);
}
TEST_CASE("reconnect_storm") { reconnect_together(5'000, 100, std::nullopt, second); }
TEST_CASE("reconnect_storm_store_refuses") { reconnect_together(1'000, 400, 64, 3 * second); }

// A producer of messages of 6 % of the limit outruns the disk, which writes one in 200 ms, so it never starves. Four consumers
// work off backlogs, with prefetch windows of 10 % of the limit in total.
TEST_CASE("large_messages_reads") {
    constexpr Bytes limit = 64 * MiB, large = limit * 6 / 100;
    Broker broker(limit, 1);
    Schedule& schedule = broker.world.schedule;
    for (Queue* queue : broker.add_many(4, {16 * KiB}, 20'000)) {
        queue->stall(limit / 40 / (16 * KiB));
        schedule.every(10 * millisecond, [queue] { queue->acknowledge_oldest(8); });
    }
    Connections disk(1);
    bool is_waiting = false;
    schedule.every(10 * millisecond, second, [&] {
        if (std::exchange(is_waiting, true)) return;
        broker.memory.reserve_async(large, [&](qc_status status) {
            if (status != QC_OK) return;
            is_waiting = false;
            schedule.after(disk.occupy(schedule.now(), 200 * millisecond), [&] { broker.memory.decrease(large); });
        });
    });
    const Counts counts = broker.measure(20 * second);
    broker.memory.stop();
    expect_one_read_per(30, counts, 60'000);
}

} // namespace
