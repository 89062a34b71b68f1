// Transient messages in the reference broker. broker_model.hpp mixes them with faults, and the store's tests cut the power.
#ifndef QUEUECORE_TESTS_EXAMPLES_BROKER_TRANSIENTS_HPP
#define QUEUECORE_TESTS_EXAMPLES_BROKER_TRANSIENTS_HPP

#include "unsent_bodies.hpp"

#include <list>
#include <numeric>

// Its memory limit holds about 90 orders.
struct TransientRig : Rig {
    ~TransientRig() {
        disk::flushes_hang = false;
        stop();
    }

    // Sends one order per event, as fast as backpressure allows. Every nth is durable, if that is set.
    void send(const std::string& name, int first, int last, int nth_durable = 0) {
        run([&] {
            const auto producer = std::make_shared<ProducerId>();
            EventLoop::Task& step = steps_.emplace_back();
            step = [this, &step, producer, last, nth_durable, queue = id(name), next = first]() mutable {
                if (next > last) return;
                const bool is_durable = nth_durable != 0 && next % nth_durable == 0;
                const Body body = order(next++);
                bodies_.push_back(body);
                const Durability durability = is_durable ? Durability::durable : Durability::transient;
                if (broker->producers().publish(*producer, queue, body, count_outcome(), durability)) broker->post(std::ref(step));
            };
            *producer = broker->producers().add(std::ref(step));
            step();
        });
    }
    void send_and_wait(const std::string& name, int first, int last, int nth_durable = 0) {
        const int before = stored;
        send(name, first, last, nth_durable);
        wait_for_stored(before + last - first + 1);
    }

    // Sends a backlog that cannot be written, and returns how many orders are confirmed when the producer has paused.
    int send_until_paused(const std::string& name, int last) {
        const int before = stored;
        send(name, 1, last);
        wait_for_log("write");
        for (int seen = -1; seen != stored; let_time_pass()) run([&] { seen = stored; });
        return stored - before;
    }

    std::uint64_t bytes_alive() const {
        std::uint64_t bodies = 0;
        run([&] { bodies = std::count_if(bodies_.begin(), bodies_.end(), [](const auto& body) { return !body.expired(); }); });
        return bodies * size_of(order(1));
    }
    // The bound of examples/store/README.md for the transient bodies alone.
    std::uint64_t memory_bound(std::uint64_t queues) const {
        return memory.limit() * 11 / 10 + write_budget * 3 / 2 + 3 * queues * size_of(order(1));
    }

  private:
    std::list<EventLoop::Task> steps_;
    std::vector<std::weak_ptr<const Message>> bodies_;
};

TEST_CASE("transient_messages_cost_no_writes_while_consumers_keep_up") {
    TransientRig rig;
    rig.flood("idle", 1, 200);
    rig.wait_for_stored(200);
    rig.subscribe("a");
    rig.send_and_wait("a", 1, 1);
    const std::int64_t commits = disk::commits;
    rig.send("a", 2, 2000);
    rig.expect_deliveries("a", 1, 2000);
    CHECK_EQUAL(disk::commits, commits);
    CHECK(!std::filesystem::exists(rig.file.path() + ".spill"));
}

TEST_CASE("transient_messages_are_confirmed_behind_a_hung_write_but_do_not_overtake_it") {
    TransientRig rig;
    rig.subscribe("a");
    rig.send_and_wait("a", 1, 1);
    rig.expect_deliveries("a", 1, 1);
    disk::flushes_hang = true;
    rig.publish("a", order(2));
    rig.send_and_wait("a", 3, 5);
    let_time_pass();
    CHECK_EQUAL(rig.take_deliveries("a", 0).size(), 0);
    disk::flushes_hang = false;
    rig.expect_deliveries("a", 2, 5);
}

TEST_CASE("transient_backlog_of_ten_limits_keeps_its_order_among_durable_messages") {
    for (const int nth_durable : {0, 2, 10}) {
        TransientRig rig;
        rig.send_and_wait("a", 1, 1000, nth_durable);
        CHECK_AT_MOST(400, rig.broker->spilled_messages());
        CHECK_AT_MOST(rig.bytes_alive(), rig.memory_bound(1));
        rig.subscribe("a");
        rig.expect_deliveries("a", 1, 1000);
        rig.expect_empty_store();
    }
}

TEST_CASE("transient_consumers_continue_while_all_inserts_fail_and_neighbours_are_stuck") {
    TransientRig rig;
    rig.fill_write_budget();
    disk::fail_every_nth_spill = 1;
    rig.send_until_paused("stuck", 1000);
    rig.memory.increase(rig.memory.limit()); // so that every push is declined
    rig.subscribe("a");
    rig.send("a", 1, 300);
    rig.expect_deliveries("a", 1, 300);
    rig.memory.decrease(rig.memory.limit());
}

TEST_CASE("transient_backlog_is_bounded_and_readable_while_inserts_fail") {
    TransientRig rig;
    disk::fail_every_nth_spill = 1;
    rig.send_until_paused("a", 1000);
    // This evicts the cache, but nobody may reuse its memory before it is written.
    rig.memory.increase(rig.memory.limit() / 2);
    wait_until([&] { return rig.broker->group_stats().evicted > 30; });
    rig.memory.decrease(rig.memory.limit() / 2);
    rig.send_until_paused("c", 1000);
    CHECK_AT_MOST(rig.bytes_alive(), rig.memory_bound(2));
    CHECK_AT_MOST(rig.bytes_alive(), rig.memory.bytes() + 2 * rig.write_budget);

    rig.subscribe("a");
    rig.expect_deliveries("a", 1, 1000);
    CHECK_AT_MOST(rig.bytes_alive(), rig.memory_bound(2)); // although acknowledgements cannot cancel submitted writes
    CHECK_EQUAL(rig.broker->spilled_messages(), 0);
    disk::fail_every_nth_spill = 0;
    rig.subscribe("c");
    rig.expect_deliveries("c", 1, 1000);
    rig.expect_empty_store();
}

TEST_CASE("transient_bodies_are_spilled_although_a_socket_has_a_copy") {
    TransientRig rig;
    rig.memory.set_limit(1 << 20);
    rig.fill_half_of_memory();
    rig.restart();
    std::vector<std::pair<std::uint64_t, Body>> in_socket;
    const Connection hung = rig.connect("a", 40, [&](std::uint64_t sequence, const Body& body) { in_socket.emplace_back(sequence, body); });
    rig.send_and_wait("a", 1, 40);
    rig.run([] {});
    CHECK_EQUAL(in_socket.size(), 40);
    for (const auto& message : in_socket) hung.on_sent(message.first);
    wait_until([&] { return rig.broker->spilled_messages() == 40; });
    hung.ack(in_socket.front().first);
    hung.close();
    rig.subscribe("a");
    rig.expect_deliveries("a", 2, 40);
    rig.expect_empty_store();
}

TEST_CASE("transient_bodies_that_are_released_but_not_acknowledged_stay_within_the_bound") {
    TransientRig rig;
    rig.memory.set_limit(1 << 20); // so that the group admits thousands of released messages
    disk::fail_every_nth_spill = 1;
    rig.run([&] {
        rig.add_consumer("a", 5000, [&](ConsumerId id, const auto& message) { rig.broker->consumers().on_sent(id, message.sequence); });
    });
    rig.send_until_paused("a", 5000);
    CHECK_AT_MOST(rig.bytes_alive(), rig.memory_bound(1));
    CHECK_AT_MOST(rig.memory.bytes(), rig.memory.limit() * 11 / 10);
}

TEST_CASE("transient_bodies_that_are_acknowledged_soon_after_their_release_are_not_written") {
    TransientRig rig;
    rig.memory.set_limit(1 << 20);
    rig.fill_half_of_memory();
    rig.restart();
    std::vector<std::uint64_t> delivered;
    const Connection client = rig.connect("a", 1, [&](std::uint64_t sequence, const Body&) { delivered.push_back(sequence); });
    rig.send_and_wait("a", 1, 20);
    int late = 0; // a busy machine can delay an acknowledgement beyond the 100 ms
    for (std::size_t i = 0; i < 20; ++i) {
        std::uint64_t sequence = 0;
        rig.run([&] { sequence = delivered.at(i); });
        const auto start = std::chrono::steady_clock::now();
        client.on_sent(sequence);
        std::this_thread::sleep_for(15ms);
        client.ack(sequence);
        late += std::chrono::steady_clock::now() - start > 50ms ? 1 : 0;
    }
    CHECK_AT_MOST(rig.broker->spilled_messages(), 2 * late);
}

TEST_CASE("transient_message_that_the_store_rejects_is_still_delivered") {
    TransientRig rig;
    rig.send_and_wait("a", 1, 200);
    disk::max_row_bytes = 500;
    rig.send("a", 201, 400);
    rig.wait_for_log("too big");
    rig.subscribe("a");
    rig.expect_deliveries("a", 1, 400);
}

TEST_CASE("transient_backlog_returns_its_disk_space_once_it_is_consumed") {
    TransientRig rig;
    rig.memory.set_limit(1 << 20);
    rig.write_budget = 1 << 20;
    rig.restart();
    rig.send_and_wait("a", 1, 8000);
    wait_until([&] { return rig.number("PRAGMA page_count", Rig::spill_suffix) > 5 * 64; }); // 5 MiB
    rig.subscribe("a");
    rig.expect_deliveries("a", 1, 8000);
    rig.expect_empty_store();
    CHECK_AT_MOST(std::filesystem::file_size(rig.file.path() + Rig::spill_suffix), 1 << 20);
    rig.send("a", 8001, 10'000);
    rig.expect_deliveries("a", 8001, 10'000);
}

// Some of these sizes leave room in the log for the last delete, but not for shrinking the file afterwards.
TEST_CASE("transient_rows_are_deleted_and_their_space_returned_on_a_full_disk") {
    Fixture fixture;
    for (const int free_bytes : {150'000, 180'000, 210'000}) {
        disk::free_bytes = INT64_MAX;
        SpillStore spill(*fixture.store);
        Batch inserts, deletes;
        for (std::uint64_t sequence = 1; sequence <= 60; ++sequence) {
            const Body body = order(1, 100'000);
            inserts.push_back({Insert{1, sequence, body, std::nullopt}, nullptr});
            deletes.push_back({Erase{1, sequence, disk_size_of(body)}, nullptr});
        }
        spill.commit(inserts);
        disk::free_bytes = free_bytes;
        try {
            spill.commit(deletes);
        } catch (const TemporaryError&) {
            spill.commit(deletes); // the retry reuses the log
        }
        CHECK_AT_MOST(std::filesystem::file_size(fixture.file.path() + Rig::spill_suffix), 1 << 20);
    }
}

TEST_CASE("transient_purge_that_a_shutdown_interrupts_is_answered_as_unknown") {
    TransientRig rig;
    rig.send_and_wait("a", 1, 1000);
    rig.stored = 0;
    disk::flush_micros = 200'000; // the purge takes six commits
    rig.purge("a", rig.count_outcome());
    rig.stop();
    CHECK_EQUAL(rig.unknown, 1);
}

TEST_CASE("transient_deletes_that_are_stuck_are_reported_as_a_stalled_write") {
    TransientRig rig;
    rig.fill_half_of_memory();
    std::atomic<std::uint64_t> sequence{0};
    const Connection client = rig.connect("a", 1, [&](std::uint64_t delivered, const Body&) { sequence = delivered; });
    rig.send("a", 1, 1);
    wait_until([&] { return sequence != 0; });
    client.on_sent(sequence);
    wait_until([&] { return rig.broker->spilled_messages() == 1; });
    disk::flushes_hang = true;
    client.ack(sequence);
    wait_until([&] { return rig.broker->stalls().longest()[1].duration >= 1s; });
}

TEST_CASE("transient_ids_at_their_cap_do_not_pause_durable_producers") {
    TransientRig rig;
    rig.limits.max_ids = 50;
    rig.restart();
    rig.send_and_wait("b", 1, 50);
    rig.send("b", 51, 51);
    rig.send_and_wait("a", 1, 1, 1);
    CHECK_EQUAL(rig.count_rows(), 1);
    CHECK_EQUAL(rig.broker->transient_dedup_stats().remembered, 50);
    CHECK_EQUAL(rig.broker->transient_dedup_stats().unanswered, 1);
}

TEST_CASE("transient_expiry_does_not_wait_for_a_stuck_write_and_is_not_undone_by_it") {
    TransientRig rig;
    disk::fail_every_nth_spill = 1;
    const int confirmed = rig.send_until_paused("c", 1000);
    std::promise<Outcome> expired;
    rig.run([&] { rig.broker->queues().expire(rig.id("c"), 0, UINT64_MAX, [&](Outcome outcome) { expired.set_value(outcome); }); });
    CHECK(expired.get_future().get() == Outcome::stored);
    const std::uint64_t spilled = rig.broker->spilled_messages();
    disk::fail_every_nth_spill = 0;
    wait_until([&] { return rig.broker->spilled_messages() > spilled; });
    rig.subscribe("c");
    rig.expect_deliveries("c", confirmed + 1, 1000);
    rig.expect_empty_store();
}

TEST_CASE("transient_producer_of_a_deleted_queue_does_not_wait_for_a_stuck_write") {
    TransientRig rig;
    disk::fail_every_nth_spill = 1;
    rig.send_until_paused("a", 1000);
    rig.remove_queue("a");
    wait_until([&] { return rig.stored + rig.rejected == 1000; });
    disk::fail_every_nth_spill = 0;
    rig.send("a", 1, 200); // reuses the queue's number
    rig.subscribe("a");
    rig.expect_deliveries("a", 1, 200);
    rig.expect_empty_store();
}

TEST_CASE("transient_producers_that_are_paused_resume_in_their_order") {
    TransientRig rig;
    disk::fail_every_nth_spill = 1;
    rig.send_until_paused("stuck", 1000);
    rig.memory.increase(rig.memory.limit()); // so that each message has to wait for the one before it
    rig.run([&] {
        for (int number = 1; number <= 200; ++number) {
            const ProducerId producer = rig.broker->producers().add([] {});
            rig.broker->producers().publish(producer, rig.id("a"), order(number), {}, Durability::transient);
            if (number > 100 && number <= 150) rig.broker->producers().remove(producer);
        }
    });
    rig.subscribe("a");
    std::vector<int> expected(150);
    std::iota(expected.begin(), expected.begin() + 100, 1);
    std::iota(expected.begin() + 100, expected.end(), 151);
    CHECK(rig.take_deliveries("a", 150) == expected);
    rig.memory.decrease(rig.memory.limit());
}

TEST_CASE("transient_producers_that_resume_together_do_not_outrun_their_consumer") {
    TransientRig rig;
    rig.subscribe("a");
    rig.run([&] { // all of them wait for the first sequence numbers
        for (int number = 1; number <= 1000; ++number) {
            const ProducerId producer = rig.broker->producers().add([] {});
            rig.broker->producers().publish(producer, rig.id("a"), order(number), {}, Durability::transient);
        }
    });
    rig.expect_deliveries("a", 1, 1000);
    CHECK_EQUAL(rig.broker->group_stats().loaded, 0);
}

TEST_CASE("transient_spill_that_is_stuck_is_reported_as_a_stalled_write") {
    TransientRig rig;
    disk::free_bytes = 100'000; // enough for the durable store's log, but not to create the other
    rig.send_until_paused("a", 1000);
    CHECK(rig.has_logged("cannot create"));
    const auto stall = [&] { return rig.broker->stalls().longest()[1]; };
    wait_until([&] { return stall().duration >= 1s; });
    CHECK(stall().queue == "a");
    disk::free_bytes = INT64_MAX;
    rig.wait_for_stored(1000);
    wait_until([&] { return stall().duration == 0s; });
    CHECK_EQUAL(rig.failures, 0);
}

TEST_CASE("transient_messages_wait_until_their_sequence_numbers_are_reserved") {
    TransientRig rig;
    disk::flushes_hang = true;
    rig.subscribe("a");
    rig.send("a", 1, 10);
    wait_until([&] { return rig.broker->stalls().longest()[1].duration >= 1s; });
    CHECK_EQUAL(rig.stored, 0);
    disk::flushes_hang = false;
    rig.expect_deliveries("a", 1, 10);
}

TEST_CASE("transient_id_filters_a_resend_but_not_a_durable_message_or_after_a_restart") {
    TransientRig rig;
    rig.subscribe("a");
    rig.send_and_wait("a", 1, 3);
    rig.send_and_wait("a", 1, 4);
    rig.expect_deliveries("a", 1, 4);
    rig.send_and_wait("a", 1, 1, 1);
    rig.expect_deliveries("a", 1, 1);

    rig.send_and_wait("b", 1, 300, 300);
    rig.restart();
    rig.send_and_wait("b", 1, 300, 300);
    rig.subscribe("b");
    std::vector<int> expected{300};
    for (int number = 1; number < 300; ++number) expected.push_back(number);
    CHECK(rig.take_deliveries("b", 300) == expected);
    rig.expect_empty_store();
}

TEST_CASE("transient_rows_of_a_crashed_broker_are_discarded") {
    TransientRig crashed;
    crashed.send_and_wait("a", 1, 500, 100);
    Rig rig;
    rig.stop();
    rig.copy_database_of(crashed);
    const std::string other_disk = rig.file.path() + ".other";
    std::filesystem::copy(crashed.file.path() + ".spill", other_disk);
    std::filesystem::create_directory(other_disk + "/lost+found");
    std::filesystem::create_directory_symlink(other_disk, rig.file.path() + ".spill");
    rig.restart();
    CHECK_EQUAL(std::distance(std::filesystem::directory_iterator(rig.file.path() + ".spill"), {}), 1);
    CHECK_EQUAL(rig.broker->disk_quota().bytes(), 5 * disk_size_of(order(100)));
    rig.subscribe("a");
    CHECK(rig.take_deliveries("a", 5) == (std::vector<int>{100, 200, 300, 400, 500}));
    rig.expect_empty_store();
}

#endif
