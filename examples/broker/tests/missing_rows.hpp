// Rows that the store of the example brokers loses or leaves out. `Rig` is a Fixture that runs one of them.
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

inline void expect_nothing_stored(Rig& rig) {
    wait_until([&] { return rig.count_rows() == 0; });
    rig.stop(); // waits for the deletes of lost rows
    CHECK_EQUAL(rig.number("SELECT bytes FROM totals"), 0);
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
    expect_nothing_stored(rig);
}

TEST_CASE("missing_rows_of_messages_in_flight_are_not_subtracted_twice") {
    Rig rig;
    restart_with_backlog(rig, 3);
    Client client(rig, "q", 3);
    client.forward(1, 3);
    rig.lose_rows(1, 2);
    CHECK(skip_and_wait(rig, "q") == Outcome::stored);
    client.ack(1, 3);
    expect_nothing_stored(rig);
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
    expect_nothing_stored(rig);
}

#endif
