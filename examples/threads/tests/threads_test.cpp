// The server of examples/threads under failures. Link with -lsqlite3 and doctest_main.cpp.
#define WITH_THREADS_RIG

#include "../../broker/tests/busy_neighbours.hpp"
#include "../../broker/tests/missing_rows.hpp"
#include "../../broker/tests/shared_connections.hpp"
#include "publish_lock.hpp"

TEST_CASE("a_former_consumer_cannot_acknowledge") {
    Rig rig;
    restart_with_backlog(rig, 1);
    const Consumer& first = rig.subscribe("q", Acks::none);
    rig.expect_deliveries("q", 1, 1);
    rig.server->unsubscribe(first);
    rig.subscribe("q", Acks::none);
    rig.expect_deliveries("q", 1, 1);
    rig.server->acknowledge(first, 1);
    rig.stop();
    CHECK_EQUAL(rig.count_rows(), 1);
}

TEST_CASE("a_reused_consumer_is_not_blocked_by_its_earlier_writes") {
    Rig rig;
    restart_with_unsent_limit(rig, 1, 0);
    rig.subscribe("q", Acks::none);
    rig.expect_deliveries("q", 1, 1);
    rig.server->subscribe("q", rig.consumers.back());
    rig.expect_deliveries("q", 1, 1);
}

TEST_CASE("a_recovered_or_requeued_message_counts_as_redelivered_but_a_new_one_does_not") {
    Rig rig;
    restart_with_backlog(rig, 1);
    rig.publish("q", order(2));
    for (const int of_new_message : {0, 1}) {
        std::array<std::atomic<std::int64_t>, 2> redeliveries{-1, -1};
        const auto send = [&](const auto& message) { redeliveries.at(message.sequence - 1) = message.redeliveries; };
        rig.server->subscribe("q", std::make_shared<Consumer>(Consumer{2, send}));
        wait_until([&] { return redeliveries[1] >= 0; });
        CHECK_EQUAL(redeliveries[0].load(), 1);
        CHECK_EQUAL(redeliveries[1].load(), of_new_message);
    }
}

TEST_CASE("a_subscription_that_would_get_nothing_or_everything_is_refused") {
    Rig rig;
    int refusals = 0;
    for (const std::size_t prefetch : {0UZ, SIZE_MAX}) {
        try {
            rig.connect("q", prefetch, [](std::uint64_t, const Body&) {});
        } catch (const std::invalid_argument&) {
            refusals += 1;
        }
    }
    try {
        rig.server->subscribe("q", std::make_shared<Consumer>(Consumer{.prefetch = 10, .send = {}}));
    } catch (const std::invalid_argument&) {
        refusals += 1;
    }
    CHECK_EQUAL(refusals, 3);
}

TEST_CASE("a_skip_with_a_mistyped_name_creates_no_queue") {
    Rig rig;
    CHECK(skip_and_wait(rig, "q") == Outcome::rejected);
    rig.stop();
    CHECK_EQUAL(rig.count_rows("queues"), 0);
}

TEST_CASE("shutdown_releases_producers_that_wait_for_the_budget") {
    Rig rig;
    rig.fail_inserts();
    publish_orders(rig, "q", 1, 16);
    std::thread producer([&] { rig.publish("q", order(17)); });
    rig.server->unblock_producers();
    producer.join();
    CHECK_EQUAL(rig.unknown, 1);
}

TEST_CASE("shutdown_sends_nothing_to_a_closed_connection") {
    Rig rig;
    fill_window_with_pending_deletes(rig);
    int sent = 0;
    rig.server->subscribe("q", std::make_shared<Consumer>(Consumer{5, [&](const auto& /*message*/) { ++sent; }}));
    rig.stop();
    CHECK_EQUAL(sent, 0);
}

TEST_CASE("a_write_that_completes_during_shutdown_loses_no_message") {
    Rig rig;
    restart_releasing_all(rig, 1);
    Client client(rig, "q", 1);
    const auto body = client.receive(1);
    rig.server->unblock_producers();
    client.connection.on_sent(1);
    CHECK(body.expired());
    rig.restart();
    Client(rig, "q", 1).receive(1);
}
