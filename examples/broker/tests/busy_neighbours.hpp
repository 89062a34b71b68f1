// What a busy queue costs the others in the store of the reference broker.
#ifndef QUEUECORE_TESTS_EXAMPLES_BUSY_NEIGHBOURS_HPP
#define QUEUECORE_TESTS_EXAMPLES_BUSY_NEIGHBOURS_HPP

#include "memory_pressure.hpp"

TEST_CASE("deletes_gain_on_inserts_that_fill_every_commit") {
    std::promise<void> are_submitted;
    const std::shared_future<void> start = are_submitted.get_future().share();
    std::size_t inserts = 0, deletes = 0, inserts_before_last_delete = 0;
    const auto commit = [&](const Batch& batch) {
        start.wait();
        for (const Change& change : batch) ++(change.lane() == Change::writes ? inserts : deletes);
        if (batch.back().lane() == Change::deletes) inserts_before_last_delete = inserts;
    };
    Writer writer({commit, [](const Batch&, Outcome) {}, {}});
    const Body body = order(1, 10);
    const auto ignore = [](const auto& /*change*/, Outcome) {};
    for (std::uint64_t sequence = 1; sequence <= 40'000; ++sequence) {
        writer.submit(Insert{1, sequence, body, std::nullopt}, ignore);
        writer.submit(Erase{2, sequence, disk_size_of(body)}, ignore);
    }
    are_submitted.set_value();
    writer.stop();
    CHECK_AT_MOST(inserts_before_last_delete, deletes / 2);
}

TEST_CASE("draining_queues_leave_pending_deletes_for_a_quiet_one") {
    Rig rig;
    rig.memory.set_limit(64 << 20);
    rig.options.max_pending_deletes = 400;
    store_backlog(rig, "quiet", 20);
    for (const char* queue : {"a", "b"}) store_backlog(rig, queue, 500);
    rig.restart();
    rig.fail_deletes();
    rig.subscribe("a");
    std::size_t taken = rig.take_deliveries("a", 340).size();
    Client large_window(rig, "b", 200); // its acknowledgements go far beyond the limit
    large_window.forward(1, 200);
    let_time_pass();
    taken += rig.take_deliveries("a", 0).size();
    CHECK_AT_MOST(taken, 360);
    large_window.ack(1, 200);
    Client quiet(rig, "quiet", 1);
    for (int number = 1; number <= 10; ++number) {
        quiet.receive(number);
        quiet.ack(number, number);
    }
    rig.repair_deletes();
    rig.expect_deliveries("a", static_cast<int>(taken) + 1, 500);
}

TEST_CASE("a_consumer_that_moves_between_queues_cannot_exceed_the_pending_deletes") {
    Rig rig;
    rig.options.max_pending_deletes = 10;
    for (const char* queue : {"a", "b"}) store_backlog(rig, queue, 10);
    rig.restart();
    rig.fail_deletes();
    Client first(rig, "a", 10);
    first.forward(1, 10);
    first.ack(1, 10);
    first.connection.close();
    Client second(rig, "b", 10);
    second.expect_nothing();
    rig.repair_deletes();
    second.forward(1, 10);
}

// Each message takes just over half a page.
TEST_CASE("the_row_that_ends_a_page_is_not_loaded_twice") {
    Rig rig;
    rig.memory.set_limit(64 << 20);
    constexpr int messages = 10, bytes = 600'000;
    store_backlog(rig, "q", messages, bytes);
    rig.options.max_unsent_bytes = UINT64_MAX;
    rig.restart();
    disk::read_bytes = 0;
    std::atomic<int> received{0};
    rig.connect("q", messages, [&](std::uint64_t sequence, const Body& body) {
        CHECK(body->text == order(static_cast<int>(sequence), bytes)->text);
        received += 1;
    });
    wait_until([&] { return received == messages; });
    CHECK_EQUAL(disk::read_bytes / bytes, messages);
}

#endif
