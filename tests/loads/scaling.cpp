// The cost of a call must not grow with the memory limit, the backlog, or the number of queues or producers. These tests count
// instructions, so they have to run under `valgrind --tool=callgrind --callgrind-out-file=scaling.out`.
#include "case.hpp"

#include <filesystem>
#include <fstream>
#include <valgrind/callgrind.h>

namespace {

Count instructions_of(const std::function<void()>& work) {
    static int dumps = 0;
    CHECK(RUNNING_ON_VALGRIND);
    CALLGRIND_START_INSTRUMENTATION;
    CALLGRIND_ZERO_STATS;
    work();
    CALLGRIND_DUMP_STATS;
    CALLGRIND_STOP_INSTRUMENTATION;

    const std::string path = "scaling.out." + std::to_string(++dumps);
    std::ifstream file(path);
    std::string word;
    while (file >> word && word != "totals:") {}
    Count instructions = 0;
    CHECK(file >> instructions);
    CHECK(instructions > 0);
    std::filesystem::remove(path);
    return instructions;
}

void expect_constant_cost(Count (*instructions_per_step)(Count size), Count small, Count large) {
    const Count at_small_size = instructions_per_step(small);
    expect({instructions_per_step(large), 3 * at_small_size, "instructions per step"});
}

// A producer is faster than the disk, and waits at the memory limit.
Count commit_behind_slow_disk(Bytes limit) {
    constexpr Count messages = 500;
    Broker broker(limit, 1);
    broker.world.disk.bytes_per_second = 20 * MiB;
    Queue& queue = broker.add({4 * KiB});
    queue.flood();
    broker.run(20 * millisecond);
    broker.run_until([&] { return broker.first_group().stats().evicted > 0; }, 5 * second, millisecond);
    const Sequence end = queue.table.last() + messages;
    return instructions_of([&] { CHECK(broker.run_until([&] { return queue.table.last() >= end; }, 60 * second, millisecond)); }) /
           messages;
}
TEST_CASE("commits_behind_slow_disk") { expect_constant_cost(commit_behind_slow_disk, 2 * MiB, 64 * MiB); }

// Half of the queue is cached, and the rest is a backlog.
Count expire_oldest(Count depth) {
    Broker broker(depth * KiB / 2, 1);
    Queue& queue = broker.add({KiB});
    queue.push_committed(depth);
    queue.stall(100);
    return instructions_of([&] { queue.expire_oldest(depth); }) / depth;
}
TEST_CASE("expiry_of_long_queue") { expect_constant_cost(expire_oldest, 2'000, 100'000); }

Count deliver_behind_ack_holes(Count holes) {
    Broker broker(64 * MiB, 1);
    Queue& queue = broker.add({KiB}, 20 * holes);
    return instructions_of([&] { queue.leave_ack_holes(20); }) / (20 * holes);
}
TEST_CASE("deliveries_behind_ack_holes") { expect_constant_cost(deliver_behind_ack_holes, 100, 5'000); }

// All queues have had a message at the same time, and so become idle together.
Count slowest_tick(Count queues) {
    Broker broker(1'024 * MiB, 1);
    for (Queue* queue : broker.add_many(queues, {KiB})) {
        queue->push_committed(1);
        queue->poll(1);
    }
    Count most = 0;
    for (int tick = 0; tick < 120; ++tick) most = std::max(most, instructions_of([&] { broker.first_group().tick(); }));
    return most;
}
TEST_CASE("no_tick_visits_all_queues") { expect_constant_cost(slowest_tick, 2'000, 20'000); }

// An operator blocks all producers with the lowest limit, and later lets them continue in their order.
Count resume_producers(Count producers) {
    queuecore::Usage broker(1'024 * MiB), queue(0, &broker);
    queue.increase(MiB);
    broker.set_limit(1);
    Count granted = 0;
    bool has_resumed = false;
    for (Count i = 0; i < producers; ++i) {
        queue.admit_async(KiB, [&granted, i](qc_status status) {
            CHECK_EQUAL(status, QC_OK);
            CHECK_EQUAL(granted++, i);
        });
    }
    broker.notify_below(60, [&](qc_status /*status*/) { has_resumed = true; });
    CHECK_EQUAL(granted, 0);
    CHECK(!has_resumed);
    const Count instructions = instructions_of([&] { broker.set_limit(1'024 * MiB); });
    CHECK_EQUAL(granted, producers);
    CHECK(has_resumed);
    return instructions / producers;
}
TEST_CASE("producers_blocked_by_limit") { expect_constant_cost(resume_producers, 200, 10'000); }

} // namespace
