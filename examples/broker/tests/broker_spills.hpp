// What the spills of some transient queues cost the others.
#ifndef QUEUECORE_TESTS_EXAMPLES_BROKER_SPILLS_HPP
#define QUEUECORE_TESTS_EXAMPLES_BROKER_SPILLS_HPP

#include "broker_transients.hpp"

// The cache of "idle" fills two thirds of its memory, and its spills fail.
struct CachedTransients : TransientRig {
    CachedTransients() {
        memory.set_limit(2'000'000);
        restart();
        disk::fail_every_nth_spill = 1;
        send_and_wait("idle", 1, 960);
    }

    // Takes the memory to so many points above the threshold for evictions, and returns the percentage that is evicted.
    std::uint64_t exceed_by(std::uint64_t percent) {
        const std::uint64_t bytes = memory.limit() * (85 + percent) / 100 - memory.bytes();
        memory.increase(bytes);
        other_memory = memory.adopt(bytes);
        pass_ticks(20);
        return 100 * broker->group_stats().evicted_bytes / memory.limit();
    }

    queuecore::Reservation other_memory;
};

TEST_CASE("transient_evictions_are_no_larger_than_the_excess") {
    for (const std::uint64_t excess : {1, 10, 22}) {
        const std::uint64_t evicted = CachedTransients().exceed_by(excess);
        CHECK_AT_MOST(excess, evicted);
        CHECK_AT_MOST(evicted, excess + 2);
    }
}

TEST_CASE("transient_bodies_beyond_their_allowance_count_against_the_limit") {
    CachedTransients rig;
    const std::int64_t cached = rig.memory.bytes();
    rig.exceed_by(40);
    rig.other_memory.release();
    CHECK_EQUAL(rig.memory.bytes(), cached - rig.memory.limit() / 4);
    disk::fail_every_nth_spill = 0;
    wait_until([&] { return rig.memory.bytes() == 0; });
}

TEST_CASE("transient_producer_does_not_wait_for_the_whole_of_an_eviction") {
    CachedTransients rig;
    rig.exceed_by(22); // about 320 messages
    std::promise<std::uint64_t> spilled;
    rig.run([&] {
        const ProducerId producer = rig.broker->producers().add([&] { spilled.set_value(rig.broker->spilled_messages()); });
        for (int number = 1001; number <= 1030; ++number) {
            rig.broker->producers().publish(producer, rig.id("idle"), order(number), {}, Durability::transient);
        }
    });
    disk::fail_every_nth_spill = 0;
    const std::uint64_t before_resuming = spilled.get_future().get();
    CHECK_AT_MOST(before_resuming, 100);
}

TEST_CASE("transient_floods_leave_room_for_a_burst") {
    TransientRig rig;
    rig.write_budget = 1 << 20;
    rig.restart();
    disk::fail_every_nth_spill = 1;
    for (const char* queue : {"a", "b"}) rig.send_until_paused(queue, 10'000);
    rig.send_and_wait("quiet", 1, 15);
    CHECK_AT_MOST(rig.bytes_alive(), rig.memory_bound(3));
}

// A page has room for one order, but not for two.
TEST_CASE("transient_and_durable_rows_that_end_a_page_are_not_loaded_twice") {
    TransientRig rig;
    rig.options.page_bytes = 2000;
    rig.restart();
    rig.send_and_wait("a", 1, 400, 3);
    disk::read_bytes = 0;
    rig.subscribe("a");
    rig.expect_deliveries("a", 1, 400);
    CHECK_AT_MOST(250'000, disk::read_bytes);
    CHECK_AT_MOST(disk::read_bytes, 400'000);
}

#endif
