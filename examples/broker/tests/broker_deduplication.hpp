// The reference broker's deduplication.
#ifndef QUEUECORE_TESTS_EXAMPLES_BROKER_DEDUPLICATION_HPP
#define QUEUECORE_TESTS_EXAMPLES_BROKER_DEDUPLICATION_HPP

#include "unsent_bodies.hpp"

TEST_CASE("a_duplicate_is_not_confirmed_before_its_original") {
    Rig rig;
    rig.fail_inserts();
    rig.start_publish("q", order(1));
    rig.start_publish("q", order(1));
    CHECK_EQUAL(rig.stored, 0);
    rig.repair_inserts();
    rig.wait_for_stored(2);
    CHECK_EQUAL(rig.count_rows(), 1);
}

// The worker passes on the body that it has received, and acknowledges it once that is confirmed.
inline void move_messages(Rig& rig, const std::string& from, const std::string& to, int count) {
    const int expected = rig.stored + count;
    ProducerId producer = 0;
    rig.run([&] {
        producer = rig.broker->producers().add([] {}, Role::consumer);
        rig.last_consumer = rig.add_consumer(from, 10, [&](ConsumerId consumer, const auto& message) {
            const auto confirm = [&rig, consumer, sequence = message.sequence](Outcome outcome) {
                rig.broker->consumers().acknowledge(consumer, sequence);
                rig.count_outcome()(outcome);
            };
            rig.broker->producers().publish(producer, rig.id(to), message.body, confirm);
        });
    });
    rig.wait_for_stored(expected);
    rig.run([&] { rig.broker->consumers().unsubscribe(rig.last_consumer); });
}

TEST_CASE("a_job_that_returns_to_its_queue_is_not_dropped_as_a_duplicate") {
    Rig rig;
    rig.publish("work", order(1));
    rig.wait_for_stored(1);
    for (int round = 0; round < 2; ++round) {
        move_messages(rig, "work", "retry", 1);
        move_messages(rig, "retry", "work", 1);
        CHECK_EQUAL(rig.broker->dedup_stats().duplicates, 0);
    }
    rig.publish("work", order(1)); // the producer's own retry is still recognized
    CHECK_EQUAL(rig.broker->dedup_stats().duplicates, 1);
    rig.subscribe("work");
    rig.expect_deliveries("work", 1, 1);
}

TEST_CASE("jobs_with_the_same_id_both_reach_a_shared_dead_letter_queue") {
    Rig rig;
    for (const char* queue : {"a", "b"}) rig.publish(queue, make_body("1", queue));
    rig.wait_for_stored(2);
    rig.restart();
    for (const char* queue : {"a", "b"}) move_messages(rig, queue, "dead", 1);
    rig.stop();
    CHECK_EQUAL(rig.count_rows(), 2);
}

TEST_CASE("a_delivery_does_not_turn_off_deduplication_for_the_producer_or_for_a_copy") {
    Rig rig;
    const Body body = order(1);
    Body copy;
    rig.publish("a", body);
    rig.wait_for_stored(1);
    rig.run([&] {
        rig.add_consumer("a", 1, [&](ConsumerId /*consumer*/, const auto& message) { copy = std::make_shared<Message>(*message.body); });
    });
    wait_until([&] {
        bool has_copy = false;
        rig.run([&] { has_copy = copy != nullptr; });
        return has_copy;
    });
    rig.publish("a", body);
    for (const Body& routed : {body, order(1), copy}) rig.publish("b", routed);
    rig.wait_for_stored(5);
    CHECK_EQUAL(rig.count_rows(), 2);
}

TEST_CASE("each_filtered_retry_counts_as_one_duplicate") {
    Rig rig;
    rig.run([&] { // the second copy of each message arrives while the first is being written
        const ProducerId producer = rig.broker->producers().add([] {});
        for (const int number : {1, 1, 2, 2, 3}) {
            rig.broker->producers().publish(producer, rig.id("q"), order(number), rig.count_outcome());
        }
    });
    rig.wait_for_stored(5);
    CHECK_EQUAL(rig.broker->dedup_stats().duplicates, 2);
    for (int retry = 0; retry < 500; ++retry) rig.publish("q", order(3));
    CHECK_EQUAL(rig.broker->dedup_stats().duplicates, 502);
}

TEST_CASE("copies_that_both_waited_for_the_budget_are_stored_once") {
    Rig rig;
    rig.fill_write_budget();
    CHECK(rig.start_publish("q", order(1)).valid());
    CHECK(rig.start_publish("q", order(1)).valid());
    rig.repair_inserts();
    rig.wait_for_stored(3);
    CHECK_EQUAL(rig.count_rows(), 2);
    CHECK_EQUAL(rig.broker->write_budget().bytes(), 0);
}

TEST_CASE("a_retry_does_not_outwait_its_deduplication_window") {
    Rig rig;
    rig.limits.id_window = 3s;
    restart_with_backlog(rig, 1);
    rig.fill_write_budget();
    rig.start_publish("q", order(1));
    CHECK_EQUAL(rig.stored, 2);
    rig.run([&] { // behind a message that has to wait, only its confirm is delayed
        const ProducerId producer = rig.broker->producers().add([] {});
        for (const int number : {2, 1}) rig.broker->producers().publish(producer, rig.id("q"), order(number), rig.count_outcome());
    });
    wait_until([&] { return rig.broker->dedup_stats().remembered == 0; });
    rig.repair_inserts();
    rig.wait_for_stored(5);
    CHECK_EQUAL(rig.count_rows(), 3);
    CHECK_EQUAL(rig.broker->dedup_stats().duplicates, 2);
}

// One copy waits behind another message while its original is pending, and one waits at the quota beside its original.
TEST_CASE("waiting_copies_are_duplicates_even_after_the_window") {
    Rig rig;
    rig.limits.id_window = 1s;
    rig.options.disk_quota = 1;
    rig.restart();
    rig.run([&] {
        Producers& producers = rig.broker->producers();
        for (const std::vector<int>& numbers : {std::vector{1, 2}, {3, 1}, {2}}) {
            const ProducerId producer = producers.add([] {});
            for (const int number : numbers) producers.publish(producer, rig.id("q"), order(number), rig.count_outcome());
        }
    });
    Client client(rig, "q", 1);
    for (int sequence = 1; sequence <= 3; ++sequence) {
        wait_until([&] { return rig.stored >= sequence && rig.broker->delivery_stats().delivered == std::uint64_t(sequence); });
        wait_until([&] { return rig.broker->dedup_stats().remembered == 0; });
        client.ack(sequence, sequence);
    }
    rig.wait_for_stored(5);
    CHECK_EQUAL(rig.number("SELECT last_sequence FROM totals"), 3);
}

TEST_CASE("consumed_messages_are_still_duplicates_after_a_restart") {
    Rig rig;
    rig.subscribe("q");
    publish_orders(rig, "q", 1, 5);
    rig.expect_deliveries("q", 1, 5);
    rig.restart();
    rig.subscribe("q");
    publish_orders(rig, "q", 1, 6);
    rig.expect_deliveries("q", 6, 6);
}

TEST_CASE("a_retry_is_still_a_duplicate_after_the_size_limit_was_lowered") {
    Rig rig;
    rig.publish("q", order(1));
    rig.wait_for_stored(1);
    rig.limits.max_message_bytes = 100;
    rig.restart();
    rig.publish("q", order(1));
    rig.wait_for_stored(2);
}

TEST_CASE("a_backlog_keeps_no_publish_open") {
    Rig rig;
    publish_orders(rig, "q", 1, 20);
    rig.wait_for_stored(20);
    CHECK_EQUAL(rig.broker->dedup_stats().unanswered, 0);
    CHECK_EQUAL(rig.broker->dedup_stats().remembered, 20);
}

TEST_CASE("expired_ids_leave_memory_at_once_and_the_store_with_the_next_key") {
    Rig rig;
    rig.limits.id_window = 1s;
    rig.restart();
    publish_orders(rig, "q", 1, 3);
    rig.wait_for_stored(3);
    wait_until([&] { return rig.broker->dedup_stats().remembered == 0; });
    rig.sql({"UPDATE keys SET time = time - 10000000000"});
    rig.publish("q", order(1));
    rig.wait_for_stored(4);
    CHECK_EQUAL(rig.count_rows(), 4);
    CHECK_EQUAL(rig.count_rows("keys"), 1);
}

TEST_CASE("expired_ids_do_not_keep_a_disk_full") {
    for (const std::string time : {"1 << 50", "1 << 62"}) { // in the past, and from a clock that was ahead
        Rig rig;
        rig.sql({"WITH RECURSIVE n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n WHERE i < 300)"
                 " INSERT INTO keys SELECT 1000 * i, " +
                 time + ", zeroblob(16000) FROM n"});
        rig.stop();
        rig.store.reset();
        rig.limits.id_window = 1s;
        disk::free_bytes = 0;
        rig.restart();
        for (int number = 1; number <= 3; ++number) rig.publish("q", order(number, 900'000));
        rig.wait_for_stored(3);
        rig.wait_for_log("cannot extend");
    }
}

TEST_CASE("at_max_ids_only_new_ids_wait_and_no_window_is_shortened") {
    for (const bool restarts : {false, true}) {
        Rig rig;
        rig.limits.max_ids = 100;
        rig.restart();
        rig.flood("q", 1, 100);
        rig.wait_for_stored(100);
        if (restarts) rig.restart();
        const std::uint64_t disk_bytes = rig.broker->disk_quota().bytes();
        CHECK(rig.start_publish("q", order(101)).valid());
        rig.pass_ticks(3);
        CHECK_EQUAL(rig.broker->disk_quota().bytes(), disk_bytes);
        rig.flood("q", 1, 100);
        rig.publish("q", make_body("", "no ID"));
        rig.wait_for_stored(201);
        CHECK_EQUAL(rig.count_rows(), 101);
        CHECK_EQUAL(rig.broker->dedup_stats().unanswered, 1);
    }
}

TEST_CASE("producers_at_max_ids_resume_when_ids_expire") {
    Rig rig;
    rig.limits.id_window = 1s;
    rig.limits.max_ids = 100;
    rig.restart();
    rig.flood("q", 1, 150);
    rig.flood("q", 151, 250);
    rig.wait_for_stored(250);
    CHECK_EQUAL(rig.count_rows(), 250);
    CHECK_EQUAL(rig.broker->dedup_stats().refused, 0);
    CHECK_AT_MOST(rig.number("SELECT sum(length(keys)) / 16 FROM keys"), 100 + 16); // plus part of one commit
}

TEST_CASE("a_producer_that_leaves_at_max_ids_leaves_nothing_behind") {
    Rig rig;
    rig.limits.max_ids = 1;
    rig.restart();
    rig.run([&] {
        Producers& producers = rig.broker->producers();
        const ProducerId producer = producers.add([] {});
        CHECK(producers.publish(producer, rig.id("q"), order(1), rig.count_outcome()));
        CHECK(!producers.publish(producer, rig.id("q"), order(2), rig.count_outcome()));
        producers.remove(producer);
    });
    wait_until([&] { return rig.stored == 1 && rig.unknown == 1; });
    rig.pass_ticks(2);
    CHECK_EQUAL(rig.broker->dedup_stats().unanswered, 0);
    CHECK_EQUAL(rig.broker->write_budget().bytes(), 0);
}

TEST_CASE("the_default_max_ids_sustains_30000_ids_per_second") {
    const StoreLimits limits;
    CHECK_AT_MOST(30'000, limits.max_ids / limits.id_window.count());
}

TEST_CASE("messages_without_an_id_are_never_duplicates") {
    Rig rig;
    for (int i = 0; i < 100; ++i) rig.publish("q", make_body("", "same"));
    rig.wait_for_stored(100);
    CHECK_EQUAL(rig.count_rows(), 100);
    CHECK_EQUAL(rig.count_rows("keys"), 0);
}

TEST_CASE("ids_are_unique_only_within_one_queue") {
    Rig rig;
    rig.publish("a", order(1));
    rig.publish("b", order(1));
    rig.remove_queue("a", rig.count_outcome());
    wait_until([&] { return rig.stored + rig.rejected == 3; });
    rig.restart();
    rig.publish("a", order(1)); // the new queue has the old one's number
    wait_until([&] { return rig.stored + rig.rejected == 4; });
    CHECK_EQUAL(rig.count_rows(), 2);
    CHECK_EQUAL(rig.count_rows("queues"), 2);
}

// A commit reports an error although it has succeeded, and the broker crashes once it has retried half of the batch.
TEST_CASE("a_crash_after_a_split_batch_loses_no_key") {
    Rig recovered, rig;
    std::promise<Outcome> done;
    hang_the_disk(rig);
    rig.run([&] {
        const ProducerId producer = rig.broker->producers().add([] {});
        rig.broker->producers().publish(producer, rig.id("q"), order(1), [&](Outcome outcome) { done.set_value(outcome); });
    });
    publish_orders(rig, "q", 2, 8);
    disk::lose_every_nth_reply = disk::commits + 2;
    disk::flushes_hang = false;
    CHECK(done.get_future().get() == Outcome::stored);
    rig.wait_for_log("disk I/O error");
    disk::lose_every_nth_reply = 0;
    recovered.restart_after_crash_of(rig);
    recovered.check_saved_total();
    publish_orders(recovered, "q", 1, 9);
    recovered.subscribe("q");
    recovered.expect_deliveries("q", 1, 9);
}

#endif
