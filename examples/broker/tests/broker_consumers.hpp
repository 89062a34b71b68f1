// The reference broker's deliveries.
#ifndef QUEUECORE_TESTS_EXAMPLES_BROKER_CONSUMERS_HPP
#define QUEUECORE_TESTS_EXAMPLES_BROKER_CONSUMERS_HPP

#include "unsent_bodies.hpp"

TEST_CASE("competing_consumers_take_turns_within_their_prefetch") {
    Rig rig;
    Client first(rig, "q", 2), second(rig, "q", 3);
    publish_orders(rig, "q", 1, 7);
    for (const int number : {1, 3}) first.receive(number);
    for (const int number : {2, 4, 5}) second.receive(number);
    second.ack(1, 1); // not its message
    second.ack(4, 4);
    second.receive(6);
    first.connection.close();
    second.ack(5, 6);
    for (const int number : {1, 3}) second.receive(number);
    first.ack(1, 1); // too late
    rig.stop();
    CHECK_EQUAL(rig.count_rows(), 4);
}

TEST_CASE("a_consumer_that_throws_or_detaches_loses_no_message") {
    Rig rig;
    restart_with_backlog(rig, 20);
    rig.connect("q", 10, [](std::uint64_t sequence, const Body& /*body*/) {
        if (sequence == 5) throw std::runtime_error("the socket is closed");
    });
    rig.wait_for_log("the socket is closed");
    rig.run([&] {
        rig.add_consumer("q", 10, [&rig](ConsumerId consumer, const owning::Delivery<Body>& message) {
            rig.broker->consumers().unsubscribe(consumer);
            rig.record_delivery("q", message.body);
        });
    });
    rig.expect_deliveries("q", 1, 1);
    rig.subscribe("q");
    rig.expect_deliveries("q", 1, 20);
}

TEST_CASE("a_consumer_that_rejects_everything_at_once_does_not_block_the_loop") {
    Rig rig;
    restart_with_backlog(rig, 1);
    rig.run([&] {
        rig.add_consumer("q", 1,
                         [&rig](ConsumerId consumer, const auto& message) { rig.broker->consumers().reject(consumer, message.sequence); });
    });
    wait_until([&] { return rig.broker->delivery_stats().requeued > 0; });
    rig.publish("other", order(1));
    rig.wait_for_stored(2);
}

TEST_CASE("a_consumer_that_keeps_up_causes_no_reads") {
    Rig rig;
    rig.subscribe("q");
    for (int number = 1; number <= 20; ++number) {
        rig.publish("other", order(number, 10));
        rig.publish("q", order(number));
        rig.expect_deliveries("q", number, number);
    }
    CHECK_EQUAL(rig.broker->group_stats().fetches, 0);
}

// One commit has far more messages and bytes than a default page, and the memory is already 70 % full.
TEST_CASE("large_commits_cause_no_reads_under_memory_pressure_with_a_larger_page") {
    Rig rig;
    rig.options.write_budget = 4 << 20;
    rig.options.page_bytes = 8 << 20;
    rig.options.page_messages = 32'768;
    rig.memory.set_limit(640 << 20);
    rig.restart();
    rig.run([&] {
        for (int i = 0; i < 1000; ++i) rig.id(std::to_string(i));
    });
    const queuecore::Reservation other_caches = rig.memory.try_acquire(rig.memory.limit() / 100 * 72);
    rig.subscribe("q");
    hang_the_disk(rig);
    rig.flood("q", 1, 3000);
    disk::flushes_hang = false;
    rig.expect_deliveries("q", 1, 3000);
    CHECK_EQUAL(rig.broker->group_stats().fetches, 0);
}

TEST_CASE("a_released_message_is_redelivered_after_a_nack") {
    Rig rig;
    restart_releasing_all(rig, 2);
    Client client(rig, "q", 1);
    const auto body = client.receive(1);
    client.connection.on_sent(1);
    CHECK(body.expired());
    rig.run([&] {
        rig.broker->consumers().reject(rig.last_consumer, 1);
        rig.broker->consumers().on_sent(rig.last_consumer, 1); // late, while the body is being read again
    });
    client.forward(1, 1);
    client.ack(1, 1);
    client.receive(2);
    wait_until([&] { return rig.count_rows() == 1; });
}

TEST_CASE("a_recovered_message_counts_as_redelivered_but_a_new_one_does_not") {
    Rig rig;
    restart_with_backlog(rig, 1);
    rig.publish("q", order(2));
    std::array<std::atomic<std::int64_t>, 2> redeliveries{-1, -1};
    rig.run([&] {
        rig.add_consumer("q", 2, [&](ConsumerId, const auto& message) { redeliveries.at(message.sequence - 1) = message.redeliveries; });
    });
    wait_until([&] { return redeliveries[1] >= 0; });
    CHECK_EQUAL(redeliveries[0].load(), 1);
    CHECK_EQUAL(redeliveries[1].load(), 0);
}

TEST_CASE("a_write_that_completes_during_shutdown_loses_no_message") {
    Rig rig;
    restart_releasing_all(rig, 1);
    const auto body = Client(rig, "q", 1).receive(1);
    rig.fail_inserts(); // so that the confirm runs only during the shutdown
    bool is_released = false;
    rig.run([&] {
        rig.broker->producers().publish(rig.broker->producers().add([] {}), rig.id("q"), order(2), [&](Outcome) {
            rig.broker->consumers().on_sent(rig.last_consumer, 1);
            is_released = body.expired();
        });
    });
    rig.restart();
    CHECK(is_released);
    Client(rig, "q", 1).receive(1);
}

TEST_CASE("frozen_workers_do_not_starve_another_on_their_queue") {
    Rig rig;
    rig.options.max_unsent_bytes = 10 * size_of(order(1)) - 1; // their prefetch alone would fill the limit
    store_backlog(rig, "q", 300);
    rig.restart();
    for (int i = 0; i < 2; ++i) Client(rig, "q", 100);
    wait_until([&] { return rig.memory.percent() >= 20; });
    rig.subscribe("q");
    rig.take_deliveries("q", 280);
}

TEST_CASE("a_worker_that_has_left_does_not_keep_its_queues_cache_from_eviction") {
    constexpr int queues = 100;
    Rig rig;
    restart_with_pages_of_100(rig, queues, 1);
    for (int i = 0; i < queues; ++i) {
        Client(rig, std::to_string(i), 1).forward(1, 1);
        Client(rig, std::to_string(i), 1000).connection.close();
    }
    for (int i = 0; i < queues; ++i) rig.flood(std::to_string(i), 2, 100);
    rig.wait_for_stored(queues * 99);
    wait_until([&] { return rig.memory.percent() <= 85; });
}

// No release can then tell the group that the last pull's credit is used up.
TEST_CASE("hung_consumers_whose_messages_have_expired_do_not_keep_their_caches_from_eviction") {
    constexpr int queues = 100;
    Rig rig;
    restart_with_pages_of_100(rig, queues, 100);
    for (int i = 0; i < queues; ++i) {
        Client client(rig, std::to_string(i), 100);
        for (int number = 1; number <= 100; ++number) client.receive(number);
        rig.run([&] {
            for (int number = 1; number <= 100; ++number) rig.broker->consumers().on_sent(rig.last_consumer, number);
            rig.broker->queues().expire(rig.id(std::to_string(i)), 1, 100, rig.count_outcome());
        });
        rig.wait_for_stored(i + 1);
    }
    for (int i = 0; i < queues; ++i) rig.flood(std::to_string(i), 101, 199);
    rig.wait_for_stored(queues * 100);
    wait_until([&] { return rig.memory.percent() <= 85; });
}

TEST_CASE("timeouts_add_no_copies_to_a_frozen_socket") {
    Rig rig;
    restart_with_unsent_limit(rig, 9, 1);
    Client client(rig, "q", 100);
    for (const int number : {1, 2}) client.receive(number);
    for (const int number : {1, 2}) rig.run([&] { rig.broker->consumers().time_out(rig.last_consumer, number); });
    client.expect_nothing();
    for (const int number : {1, 2}) client.connection.on_sent(number);
    client.forward(1, 9);
}

TEST_CASE("a_rejected_message_that_was_never_written_does_not_block_its_consumer") {
    Rig rig;
    restart_with_unsent_limit(rig, 3, 0);
    Client client(rig, "q", 100);
    client.receive(1);
    rig.run([&] { rig.broker->consumers().reject(rig.last_consumer, 1); });
    client.forward(1, 3);
}

// Otherwise, each completed write would take a whole cache from the group, and return all but one message.
TEST_CASE("a_slow_socket_with_a_large_prefetch_causes_few_put_backs") {
    Rig rig;
    restart_with_unsent_limit(rig, 500, 3);
    Client(rig, "q", 1000).forward(1, 500);
    CHECK_AT_MOST(rig.broker->delivery_stats().put_back, 1000);
}

TEST_CASE("a_larger_page_loads_a_backlog_of_small_messages_in_one_read") {
    Rig rig;
    store_backlog(rig, "q", 3000, 10);
    rig.memory.set_limit(4 << 20);
    rig.options.page_messages = 4096;
    rig.restart();
    rig.connect("q", 1, [](std::uint64_t /*sequence*/, const Body& /*body*/) {});
    wait_until([&] { return rig.broker->delivery_stats().delivered > 0; });
    CHECK_EQUAL(rig.broker->group_stats().loaded, 3000);
}

TEST_CASE("consumers_that_leave_do_not_disturb_the_turns_of_the_others") {
    Rig rig;
    Client first(rig, "q", 9), second(rig, "q", 9), third(rig, "q", 9), fourth(rig, "q", 9);
    second.connection.close();
    publish_orders(rig, "q", 1, 4);
    first.receive(1);
    third.receive(2);
    fourth.receive(3);
    first.receive(4);
}

TEST_CASE("a_hung_consumer_does_not_block_its_queue_at_a_message_above_the_memory_limit") {
    Rig rig;
    publish_orders(rig, "q", 1, 10);
    rig.publish("q", order(11, 2 * rig.memory.limit()));
    rig.wait_for_stored(11);
    rig.restart();
    Client(rig, "q", 10).forward(1, 10);
    std::atomic<std::uint64_t> received{0};
    rig.connect("q", 1, [&](std::uint64_t sequence, const Body& /*body*/) { received = sequence; });
    wait_until([&] { return received != 0; });
    CHECK_EQUAL(received, 11);
}

TEST_CASE("changing_the_prefetch_repeats_no_job") {
    Rig rig;
    restart_with_backlog(rig, 9);
    Client worker(rig, "q", 2);
    const auto set_prefetch = [&](std::size_t prefetch) {
        rig.run([&] { rig.broker->consumers().set_prefetch(rig.last_consumer, prefetch); });
    };
    worker.forward(1, 2);
    set_prefetch(5);
    worker.forward(3, 5);
    set_prefetch(2);
    worker.ack(1, 3);
    worker.expect_nothing();
    worker.ack(4, 4);
    worker.forward(6, 6);
    set_prefetch(0);
    worker.ack(5, 6);
    worker.expect_nothing();
    worker.connection.close();
    Client(rig, "q", 10).forward(7, 9);
}

#endif
