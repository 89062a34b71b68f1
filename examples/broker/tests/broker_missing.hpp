// The reference broker's disk quota after a skip, and removals that must not look like lost rows.
#ifndef QUEUECORE_TESTS_EXAMPLES_BROKER_MISSING_HPP
#define QUEUECORE_TESTS_EXAMPLES_BROKER_MISSING_HPP

#include "broker_transients.hpp"
#include "missing_rows.hpp"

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
    publish_orders(rig, "q", 1, 300);
    rig.wait_for_stored(300);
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

TEST_CASE("missing_rows_of_transient_messages_release_their_quota_after_a_skip") {
    TransientRig rig;
    rig.send_and_wait("q", 1, 400);
    wait_until([&] { return rig.count_spilled_rows() > 300; });
    rig.lose_rows(201, 205, Rig::spill_suffix);
    rig.subscribe("q");
    wait_for_stop(5);
    rig.expect_deliveries("q", 1, 200);
    CHECK(skip_and_wait(rig, "q") == Outcome::stored);
    rig.expect_deliveries("q", 206, 400);
    wait_until([&] { return rig.count_spilled_rows() == 0 && rig.broker->disk_quota().bytes() == 0; });
    rig.expect_empty_store();
}

// The writer of the spills may have stopped by the time that the durable store's recount completes.
TEST_CASE("missing_rows_are_not_confirmed_as_skipped_if_a_shutdown_prevents_a_recount") {
    TransientRig rig;
    rig.send_and_wait("q", 1, 400);
    wait_until([&] { return rig.broker->spilled_messages() > 0; });
    hang_the_disk(rig);
    rig.skip_missing("q", rig.count_outcome());
    std::thread shutdown([&] { rig.stop(); });
    for (bool is_stopping = false; !is_stopping;) rig.run([&] { is_stopping = rig.broker->producers().add([] {}) == 0; });
    disk::flushes_hang = false;
    shutdown.join();
    CHECK_EQUAL(rig.unknown, 1);
}

// The consumer's reads overtake the slices, so its pages keep lacking rows whose removal is about to be reported.
TEST_CASE("expiry_ahead_of_a_consumer_is_not_taken_for_missing_rows") {
    for (const int nth_durable : {1, 3}) {
        TransientRig rig;
        rig.send_and_wait("q", 1, 3000, nth_durable);
        disk::lose_every_nth_reply = 3;
        rig.run([&] { rig.broker->queues().expire(rig.id("q"), 100, 2900, rig.count_outcome()); });
        rig.subscribe("q");
        while (rig.take_deliveries("q", 1).back() != 3000) {}
        rig.wait_for_stored(3001);
        rig.expect_empty_store();
        CHECK(!Rig::has_logged("have left out"));
    }
}

#endif
