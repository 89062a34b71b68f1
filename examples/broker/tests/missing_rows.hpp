// Rows that the reference broker's store loses or leaves out, and removals that must not look like those.
#ifndef QUEUECORE_TESTS_EXAMPLES_MISSING_ROWS_HPP
#define QUEUECORE_TESTS_EXAMPLES_MISSING_ROWS_HPP

#include "memory_pressure.hpp"

// The memory limit holds fewer than 100 of these 300 orders, so the others are only in the store.
inline void publish_backlog(Rig& rig) {
    publish_orders(rig, "q", 1, 300);
    rig.wait_for_stored(300);
}

inline void wait_for_stop(int messages) { Rig::wait_for_log("left out " + std::to_string(messages) + " of the committed messages"); }

inline void stop_at_lost_rows(Rig& rig) {
    publish_backlog(rig);
    rig.lose_rows(201, 205);
    rig.subscribe("q");
    wait_for_stop(5);
    rig.expect_deliveries("q", 1, 200);
}

inline Outcome skip_and_wait(const Rig& rig, const std::string& queue) {
    const auto outcome = std::make_shared<std::promise<Outcome>>();
    rig.skip_missing(queue, [outcome](Outcome result) { outcome->set_value(result); });
    return outcome->get_future().get();
}

TEST_CASE("missing_rows_are_logged_with_their_queue_and_stop_no_other") {
    Rig rig;
    stop_at_lost_rows(rig);
    CHECK(Rig::has_logged("read: queue \"q\": "));
    rig.subscribe("other");
    publish_orders(rig, "other", 1, 300);
    rig.expect_deliveries("other", 1, 300);
    CHECK_EQUAL(rig.take_deliveries("q", 0).size(), 0);
}

TEST_CASE("the_name_of_a_stopped_queue_cannot_forge_a_line_of_the_log") {
    Rig rig;
    publish_orders(rig, forging_name, 1, 300);
    rig.wait_for_stored(300);
    rig.lose_rows(201, 205);
    rig.subscribe(forging_name);
    wait_for_stop(5);
    CHECK(Rig::has_logged("read: queue " + logged_forging_name + ": "));
    CHECK(skip_and_wait(rig, forging_name) == Outcome::stored);
    CHECK(Rig::has_logged("warning: queue " + logged_forging_name + ": skipping"));
}

TEST_CASE("missing_rows_that_reappear_are_delivered_without_a_skip") {
    Rig rig;
    publish_backlog(rig);
    rig.may_lose_rows = true;
    rig.replace_table("SELECT * FROM hidden WHERE CAST(id AS TEXT) != '201'");
    rig.subscribe("q");
    wait_for_stop(1);
    rig.restore_table();
    rig.expect_deliveries("q", 1, 300);
}

TEST_CASE("missing_rows_no_longer_stop_their_queue_or_count_as_stored_after_a_skip") {
    Rig rig;
    stop_at_lost_rows(rig);
    CHECK(skip_and_wait(rig, "q") == Outcome::stored);
    CHECK(Rig::has_logged("warning: queue \"q\": skipping 5 missing messages"));
    rig.expect_deliveries("q", 206, 300);
    rig.expect_empty_store();
}

TEST_CASE("missing_rows_of_messages_in_flight_are_not_subtracted_twice") {
    Rig rig;
    restart_with_backlog(rig, 3);
    Client client(rig, "q", 3);
    client.forward(1, 3);
    rig.lose_rows(1, 2);
    CHECK(skip_and_wait(rig, "q") == Outcome::stored);
    client.ack(1, 3);
    rig.expect_empty_store();
}

// The first consumer keeps the lost rows in the middle of the recovered range.
TEST_CASE("missing_rows_do_not_stop_their_queue_again_after_a_restart") {
    Rig rig;
    publish_backlog(rig);
    rig.lose_rows(201, 205);
    Client first(rig, "q", 300);
    first.forward(1, 200);
    wait_for_stop(5);
    rig.restart();
    rig.subscribe("q");
    const std::vector<int> delivered = rig.take_deliveries("q", 295);
    CHECK_EQUAL(delivered.back(), 300);
    CHECK(skip_and_wait(rig, "q") == Outcome::stored); // nothing is missing, but the saved total is still too high
    rig.expect_empty_store();
}

TEST_CASE("missing_rows_release_their_quota_once_although_commits_are_retried") {
    Rig rig;
    stop_at_lost_rows(rig);
    wait_until([&] { return rig.count_rows() == 95; });
    for (const int nth : {1, 2}) { // the first commit of the recount succeeds, but reports an error
        disk::lose_every_nth_reply = nth;
        if (nth == 1) rig.skip_missing("q", rig.count_outcome());
        rig.wait_for_log("disk I/O error");
    }
    rig.wait_for_stored(301);
    rig.expect_deliveries("q", 206, 300);
    rig.expect_empty_store();
}

TEST_CASE("missing_rows_do_not_keep_producers_waiting_for_the_quota_after_a_skip") {
    Rig rig;
    rig.options.disk_quota = 3 * disk_size_of(order(1));
    restart_with_backlog(rig, 3);
    rig.restart();
    rig.lose_rows(1, 3);
    const std::future<void> waiting = rig.start_publish("q", order(4));
    CHECK(waiting.valid());
    CHECK(skip_and_wait(rig, "q") == Outcome::stored);
    waiting.wait();
    CHECK_EQUAL(rig.broker->disk_quota().bytes(), disk_size_of(order(4)));
}

// A skip recounts the whole store, so it also releases the quota of rows that another queue is still waiting for.
TEST_CASE("missing_rows_that_return_after_a_recount_are_not_released_twice") {
    Rig rig;
    publish_backlog(rig);
    rig.sql({"CREATE TABLE backup AS SELECT * FROM messages WHERE CAST(CAST(id AS TEXT) AS INTEGER) BETWEEN 201 AND 205"});
    rig.lose_rows(201, 205);
    rig.subscribe("q");
    wait_for_stop(5);
    rig.expect_deliveries("q", 1, 200);
    CHECK(skip_and_wait(rig, "other") == Outcome::stored);
    rig.sql({"INSERT INTO messages SELECT * FROM backup"});
    rig.expect_deliveries("q", 201, 300);
    rig.expect_empty_store();
}

// The consumer's reads overtake the slices, so its pages keep lacking rows whose removal is about to be reported.
TEST_CASE("expiry_ahead_of_a_consumer_is_not_taken_for_missing_rows") {
    Rig rig;
    rig.flood("q", 1, 3000);
    rig.wait_for_stored(3000);
    disk::lose_every_nth_reply = 3;
    rig.run([&] { rig.broker->queues().expire(rig.id("q"), 100, 2900, rig.count_outcome()); });
    rig.subscribe("q");
    while (rig.take_deliveries("q", 1).back() != 3000) {}
    rig.wait_for_stored(3001);
    rig.expect_empty_store();
    CHECK(!Rig::has_logged("have left out"));
}

#endif
