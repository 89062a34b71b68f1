// The reference broker's purges, expiry and deletion of queues.
#ifndef QUEUECORE_TESTS_EXAMPLES_BROKER_REMOVAL_HPP
#define QUEUECORE_TESTS_EXAMPLES_BROKER_REMOVAL_HPP

#include "unsent_bodies.hpp"

TEST_CASE("a_purge_keeps_messages_that_are_confirmed_before_it_completes") {
    Rig rig;
    restart_with_backlog(rig, 1100); // more than one slice
    rig.fail_deletes();
    rig.fail_inserts();
    publish_orders(rig, "q", 1101, 1103); // uncommitted at the purge
    rig.purge("q", rig.count_outcome());
    publish_orders(rig, "q", 1104, 1105);
    rig.repair_inserts();
    rig.wait_for_stored(1105);
    rig.subscribe("q", Acks::none);
    rig.expect_deliveries("q", 1101, 1105);
    rig.repair_deletes();
    rig.wait_for_stored(1106);
    CHECK_EQUAL(rig.count_rows(), 5);
    rig.subscribe("q");
    rig.expect_deliveries("q", 1101, 1105);
    rig.expect_empty_store();
}

// Their bodies were released, and the purged rows between them are still in the store when they are read again.
TEST_CASE("unacknowledged_messages_survive_a_purge") {
    Rig rig;
    restart_releasing_all(rig, 10);
    Client first(rig, "q", 1), second(rig, "q", 1), third(rig, "q", 1);
    first.forward(1, 1);
    second.forward(2, 2);
    third.forward(3, 3);
    second.connection.close();
    rig.fail_deletes();
    rig.purge("q", rig.count_outcome());
    first.connection.close();
    third.connection.close();
    rig.publish("q", order(11));
    Client next(rig, "q", 10);
    for (const int number : {1, 3, 11}) next.forward(number, number);
    rig.repair_deletes();
    rig.wait_for_stored(2);
    rig.restart();
    rig.subscribe("q");
    CHECK(rig.take_deliveries("q", 3) == std::vector<int>({1, 3, 11}));
    rig.expect_empty_store();
}

inline void check_that_the_confirm_is_durable(const std::function<void(Rig&)>& remove_messages) {
    Rig recovered, rig;
    store_backlog(rig, "q", 2500);
    rig.restart();
    disk::flushes_hang = true;
    remove_messages(rig);
    let_time_pass();
    CHECK_EQUAL(rig.stored, 0);
    disk::flushes_hang = false;
    rig.wait_for_stored(1);
    recovered.restart_after_crash_of(rig);
    CHECK_EQUAL(recovered.count_rows(), 0);
    rig.expect_empty_store();
}

TEST_CASE("no_message_returns_after_a_confirmed_purge") {
    check_that_the_confirm_is_durable([](Rig& rig) { rig.purge("q", rig.count_outcome()); });
}

TEST_CASE("no_message_returns_after_a_confirmed_deletion") {
    check_that_the_confirm_is_durable([](Rig& rig) { rig.remove_queue("q", rig.count_outcome()); });
}

TEST_CASE("a_restart_completes_an_interrupted_deletion") {
    Rig rig;
    restart_with_backlog(rig, 5);
    rig.fail_deletes();
    rig.remove_queue("q", rig.count_outcome());
    publish_orders(rig, "q", 6, 7);
    rig.wait_for_stored(7);
    rig.stop();
    CHECK_EQUAL(rig.unknown, 1);
    rig.repair_deletes();
    rig.restart();
    rig.subscribe("q");
    rig.expect_deliveries("q", 6, 7);
    rig.expect_empty_store();
}

TEST_CASE("deleting_a_large_queue_does_not_block_producers") {
    constexpr int rows = 30'000;
    Rig rig;
    store_backlog(rig, "large", rows);
    rig.restart();
    disk::flushes_hang = true;
    rig.remove_queue("large");
    wait_until([] { return disk::hung_flushes > 0; });
    std::atomic<std::int64_t> deleted{-1};
    rig.run([&] {
        const auto confirm = [&](Outcome) { deleted = disk::deleted_rows.load(); };
        rig.broker->producers().publish(rig.broker->producers().add([] {}), rig.id("q"), order(1), confirm);
    });
    disk::flushes_hang = false;
    wait_until([&] { return deleted >= 0; });
    CHECK_AT_MOST(deleted, rows / 4);
    wait_until([&] { return rig.count_rows() == 1; });
}

TEST_CASE("expiring_many_messages_does_not_block_consumers") {
    constexpr int rows = 30'000;
    Rig rig;
    rig.memory.set_limit(1 << 20);       // so that a page fills the window
    rig.options.max_pending_deletes = 1; // each window waits for the deletes of the one before
    store_backlog(rig, "stale", rows);
    store_backlog(rig, "q", 20);
    rig.restart();
    disk::flushes_hang = true;
    rig.run([&] {
        for (int i = 1; i <= rows; ++i) rig.broker->queues().expire(rig.id("stale"), i, i, rig.count_outcome());
    });
    std::atomic<int> expired_before{-1};
    rig.run([&] {
        rig.add_consumer("q", 10, [&](ConsumerId consumer, const owning::Delivery<Body>& message) {
            rig.broker->consumers().acknowledge(consumer, message.sequence);
            if (message.sequence == 20) expired_before = rig.stored.load();
        });
    });
    wait_until([&] { return rig.broker->delivery_stats().delivered > 0; });
    disk::flushes_hang = false;
    rig.wait_for_stored(rows);
    wait_until([&] { return expired_before >= 0; });
    CHECK_AT_MOST(expired_before, rows / 2);
    rig.expect_empty_store();
}

TEST_CASE("a_message_that_is_acknowledged_as_it_expires_returns_its_quota_once") {
    Rig rig;
    restart_releasing_all(rig, 3);
    Client client(rig, "q", 3);
    client.forward(1, 3);
    rig.run([&] {
        rig.broker->consumers().acknowledge(rig.last_consumer, 1);
        rig.broker->queues().expire(rig.id("q"), 0, UINT64_MAX, rig.count_outcome());
        rig.broker->consumers().acknowledge(rig.last_consumer, 2);
    });
    rig.wait_for_stored(1);
    client.ack(3, 3);
    rig.restart();
    rig.expect_empty_store();
}

// The row is gone before the group learns of the expiry, so the redelivery's read finds nothing.
TEST_CASE("a_released_message_that_is_requeued_as_it_expires_does_not_block_its_queue") {
    Rig rig;
    restart_releasing_all(rig, 2);
    Client client(rig, "q", 1);
    client.forward(1, 1);
    rig.run([&] {
        rig.broker->queues().expire(rig.id("q"), 1, 1, rig.count_outcome());
        wait_until([&] { return rig.count_rows() == 1; });
        rig.broker->consumers().reject(rig.last_consumer, 1);
    });
    client.receive(2);
}

TEST_CASE("a_removed_queue_leaves_nothing_to_its_successor") {
    Rig rig;
    restart_with_backlog(rig, 5);
    rig.fail_inserts();
    publish_orders(rig, "q", 6, 8);
    rig.remove_queue("q");
    wait_until([&] { return rig.count_rows() == 0; }); // it frees the store although inserts fail
    publish_orders(rig, "q", 9, 10);
    rig.repair_inserts();
    wait_until([&] { return rig.stored == 7; });
    CHECK_EQUAL(rig.rejected, 3);
    rig.restart();
    rig.subscribe("q");
    rig.expect_deliveries("q", 9, 10);
    rig.expect_empty_store();
}

TEST_CASE("a_recreated_queue_does_not_read_undeleted_rows") {
    Rig rig;
    restart_with_backlog(rig, 5);
    rig.fail_deletes();
    rig.remove_queue("q");
    queuecore::Reservation no_room_to_cache = rig.memory.try_acquire(rig.memory.limit());
    publish_orders(rig, "q", 6, 10);
    rig.wait_for_stored(10);
    no_room_to_cache.release();
    rig.subscribe("q", Acks::none);
    rig.expect_deliveries("q", 6, 10);
    rig.repair_deletes();
    wait_until([&] { return rig.count_rows() == 5; });
}

TEST_CASE("temporary_queues_do_not_use_up_the_queue_numbers") {
    Rig rig;
    for (int i = 1; i <= 20; ++i) {
        rig.publish("reply-" + std::to_string(i), order(1));
        rig.wait_for_stored(2 * i - 1);
        rig.remove_queue("reply-" + std::to_string(i), rig.count_outcome());
        rig.wait_for_stored(2 * i);
    }
    CHECK_EQUAL(rig.count_rows("queues"), 1);
}

TEST_CASE("unused_queues_are_deleted_even_during_an_outage") {
    Rig rig;
    hang_the_disk(rig);
    for (int i = 1; i <= 20; ++i) rig.remove_queue("reply-" + std::to_string(i), rig.count_outcome());
    CHECK_EQUAL(rig.stored, 20);
}

TEST_CASE("the_retry_of_a_deletion_is_not_confirmed_before_the_first_attempt") {
    Rig rig;
    restart_with_backlog(rig, 1);
    disk::flushes_hang = true;
    for (int attempt = 0; attempt < 2; ++attempt) rig.remove_queue("q", rig.count_outcome());
    CHECK_EQUAL(rig.stored, 1);
    disk::flushes_hang = false;
    rig.wait_for_stored(3);
}

TEST_CASE("a_removed_queue_answers_producers_that_wait_for_the_quota") {
    Rig rig;
    rig.options.disk_quota = 1;
    restart_with_backlog(rig, 1);
    CHECK(rig.start_publish("other", order(1)).valid());
    rig.remove_queue("other");
    CHECK_EQUAL(rig.rejected, 1);
}

TEST_CASE("a_hung_read_does_not_block_removal") {
    Rig rig;
    restart_with_backlog(rig, 5);
    disk::reads_hang = true;
    rig.subscribe("q");
    wait_until([] { return disk::page_reads > 0; });
    rig.remove_queue("q", rig.count_outcome());
    rig.wait_for_stored(6);
    CHECK_EQUAL(rig.memory.bytes(), 0);
    disk::reads_hang = false;
}

TEST_CASE("a_removed_queue_answers_its_waiting_producers") {
    Rig rig;
    rig.fill_write_budget();
    CHECK(rig.start_publish("q", order(1, rig.options.write_budget)).valid());
    rig.remove_queue("q");
    rig.repair_inserts();
    wait_until([&] { return rig.rejected == 1; });
    CHECK_EQUAL(rig.broker->write_budget().bytes(), 0);
    CHECK_EQUAL(rig.broker->disk_quota().bytes(), disk_size_of(order(1, rig.options.write_budget))); // of the other queue
}

TEST_CASE("a_write_may_complete_after_its_queue_is_removed") {
    Rig rig;
    restart_releasing_all(rig, 1);
    Client client(rig, "q", 1);
    client.receive(1);
    rig.remove_queue("q", rig.count_outcome());
    client.connection.on_sent(1);
    client.ack(1, 1);
    rig.wait_for_stored(1);
    rig.expect_empty_store();
}

TEST_CASE("a_consumer_learns_that_its_queue_was_deleted_unless_it_has_left") {
    Rig rig;
    restart_with_backlog(rig, 1);
    std::vector<int> told;
    rig.run([&] {
        Consumers& consumers = rig.broker->consumers();
        const auto subscribe = [&](int number) {
            return consumers.subscribe(
                rig.id("q"), 1, [](const auto& /*message*/) {},
                [&rig, &told, number] {
                    told.push_back(number);
                    rig.add_consumer("q", 1, [&rig](ConsumerId, const auto& message) { rig.record_delivery("q", message.body); });
                },
                no_connection);
        };
        subscribe(1);
        consumers.unsubscribe(subscribe(2));
        const ConsumerId leaves_after_the_deletion = subscribe(3);
        rig.broker->queues().remove("q", nullptr);
        consumers.unsubscribe(leaves_after_the_deletion);
    });
    CHECK(told == std::vector<int>{1});
    rig.publish("q", order(2));
    rig.expect_deliveries("q", 2, 2);
}

// This is the procedure in examples/store/README.md.
TEST_CASE("vacuum_returns_the_space_of_a_backlog_and_keeps_the_rest") {
    Rig rig;
    restart_with_backlog(rig, 3);
    store_backlog(rig, "large", 100, 100'000);
    rig.restart();
    rig.purge("large", rig.count_outcome());
    rig.wait_for_stored(4);
    rig.stop();
    rig.store.reset();
    CHECK(std::filesystem::file_size(rig.file.path()) > 10'000'000);
    Sqlite(rig.file.path()).run("VACUUM");
    CHECK_AT_MOST(std::filesystem::file_size(rig.file.path()), 2 << 20);
    rig.restart();
    publish_orders(rig, "q", 1, 4);
    rig.subscribe("q");
    rig.expect_deliveries("q", 1, 4);
    rig.expect_empty_store();
}

#endif
