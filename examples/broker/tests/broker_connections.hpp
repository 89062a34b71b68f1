// Disconnects and the send timeout in the reference broker.
#ifndef QUEUECORE_TESTS_EXAMPLES_BROKER_CONNECTIONS_HPP
#define QUEUECORE_TESTS_EXAMPLES_BROKER_CONNECTIONS_HPP

#include "broker_rig.hpp"
#include "shared_connections.hpp"

// Closes the connections that time out, after its next restart.
struct ClosingRig : Rig {
    explicit ClosingRig(std::chrono::milliseconds timeout) {
        options.send_timeout = timeout;
        on_send_timeout = [this](ConnectionId connection) {
            broker->consumers().disconnect(connection);
            last_closed = connection;
            closed += 1;
        };
    }
    ~ClosingRig() { stop(); }

    std::atomic<int> closed{0};
    std::atomic<ConnectionId> last_closed{0};
};

TEST_CASE("a_completed_write_does_not_visit_all_subscriptions") {
    Connections connections(0);
    Connections::Pointer connection;
    for (ConsumerId id = 1; id <= 1000; ++id) connection = connections.join(1, id, id, 10);
    connection->windows.at(1)->add(1, 100, 0);
    for (const auto& window : connection->windows) CHECK_EQUAL(window.second->request_credit(), 0);
    connection->windows.at(1)->remove(1);
    connections.after_write(connection);
    CHECK_EQUAL(connections.resume_next(), 2);
    connection->windows.at(2)->add(1, 100, 0);
    CHECK_EQUAL(connections.resume_next(), 0);
}

TEST_CASE("the_writes_of_a_closed_connection_do_not_block_the_next_one_with_its_id") {
    Rig rig;
    restart_with_cached_queues(rig, 2, 10);
    SharedSocket first(rig, 7), second(rig, 7);
    for (const char* queue : {"0", "1"}) first.subscribe(queue);
    first.subscriptions[0].close();
    rig.run([&] { rig.broker->consumers().disconnect(7); });
    second.subscribe("1");
    first.complete(); // a late completion makes no room
    second.expect_unsent(4);
    for (int i = 0; i < 10; ++i) second.complete();
}

TEST_CASE("deleting_queues_neither_blocks_nor_overfills_their_connection") {
    Rig rig;
    restart_with_cached_queues(rig, 3, 10);
    SharedSocket socket(rig, 1);
    for (const char* queue : {"0", "1", "2"}) socket.subscribe(queue);
    for (const char* queue : {"0", "1"}) rig.remove_queue(queue);
    socket.expect_unsent(4);
    for (int i = 0; i < 14; ++i) CHECK_EQUAL(socket.complete().subscription, i < 4 ? 0 : 2);
}

TEST_CASE("a_send_timeout_closes_only_a_frozen_connection_and_only_when_memory_is_short") {
    ClosingRig rig(1500ms);
    restart_with_cached_queues(rig, 4, 3);
    publish_orders(rig, "slow", 1, 100);
    SharedSocket frozen(rig, 1), idle(rig, 2), slow(rig, 3), without_id(rig, 0);
    for (const char* queue : {"0", "1", "empty"}) frozen.subscribe(queue);
    idle.subscribe("2");
    for (int i = 0; i < 3; ++i) idle.complete(); // but it never acknowledges
    slow.subscribe("slow");
    without_id.subscribe("3");
    const auto read_slowly = [&](int messages) {
        for (; messages > 0; --messages, rig.pass_ticks(20)) slow.complete();
    };
    read_slowly(10);
    CHECK_EQUAL(rig.closed, 0);
    const queuecore::Reservation other_memory = rig.memory.try_acquire(rig.memory.limit() / 2);
    read_slowly(2);
    CHECK_EQUAL(rig.closed, 1);
    CHECK_EQUAL(rig.last_closed, 1);
    CHECK(rig.has_logged("it holds messages of \"0\", \"1\"\n"));
    Client(rig, "0", 10).forward(1, 3);
}

template <typename... Rest>
constexpr bool can_subscribe_with = requires(Consumers& consumers, Rest... rest) { consumers.subscribe(1, 10, Deliver(), rest...); };

TEST_CASE("a_server_cannot_leave_out_what_keeps_its_clients_from_hanging") {
    static_assert(!std::is_constructible_v<Broker, MessageStore&, queuecore::Usage&>);
    static_assert(!std::is_constructible_v<Broker, MessageStore&, queuecore::Usage&, Options>);
    static_assert(can_subscribe_with<EventLoop::Task, ConnectionId> && !can_subscribe_with<EventLoop::Task> && !can_subscribe_with<>);
    Rig rig;
    rig.on_send_timeout = nullptr;
    std::string error;
    try {
        rig.restart();
    } catch (const std::invalid_argument& refusal) {
        error = refusal.what();
    }
    CHECK(error.contains("on_send_timeout"));
}

TEST_CASE("a_connection_that_is_slow_to_close_times_out_only_once") {
    ClosingRig rig(1ms);
    rig.on_send_timeout = [&](ConnectionId) { rig.closed += 1; };
    restart_with_cached_queues(rig, 1, 1);
    const queuecore::Reservation other_memory = rig.memory.try_acquire(rig.memory.limit() / 2);
    SharedSocket(rig, 1).subscribe("0");
    rig.pass_ticks(50);
    CHECK_EQUAL(rig.closed, 1);
}

TEST_CASE("a_send_timeout_or_a_failed_delivery_cannot_forge_a_line_of_the_log") {
    ClosingRig rig(1ms);
    rig.restart();
    rig.publish(forging_name, order(1));
    rig.wait_for_stored(1);
    const queuecore::Reservation other_memory = rig.memory.try_acquire(rig.memory.limit() / 2);
    rig.connect(forging_name, 1, [](std::uint64_t, const Body&) {}, 1);
    wait_until([&] { return rig.closed == 1; });
    CHECK(rig.has_logged("it holds messages of " + logged_forging_name + "\n"));
    rig.connect(forging_name, 1, [](std::uint64_t, const Body&) { throw std::runtime_error("bad header a\nb"); }, 2);
    rig.wait_for_log("bad header");
    CHECK(rig.has_logged(R"(delivery: "bad header a\nb")"));
}

TEST_CASE("a_delivery_that_throws_does_not_block_its_connection") {
    Rig rig;
    restart_with_unsent_limit(rig, 1, 0);
    rig.connect("q", 1, [](std::uint64_t, const Body&) { throw std::runtime_error("injected"); }, 1);
    rig.wait_for_log("injected");
    SharedSocket socket(rig, 1);
    socket.subscribe("q");
    socket.expect_unsent(1);
}

TEST_CASE("a_pause_of_the_loop_causes_no_send_timeout") {
    ClosingRig rig(2s);
    restart_with_cached_queues(rig, 1, 1);
    const queuecore::Reservation other_memory = rig.memory.try_acquire(rig.memory.limit() / 2);
    SharedSocket socket(rig, 1);
    socket.subscribe("0");
    rig.pass_ticks(12);
    rig.run([] { std::this_thread::sleep_for(2s); });
    socket.complete();
    CHECK_EQUAL(rig.closed, 0);
}

// Checks that a worker receives its batch soon after the send timeout, and returns whether it had to wait for that timeout.
// It counts ticks of 10 ms, because those slow down with the machine. SEND_TIMEOUT_MS=30000 runs it with the default.
inline bool run_worker_beside_frozen_sockets() {
    constexpr int sockets = 1000, batch = 200;
    const int timeout_ms = setting("SEND_TIMEOUT_MS", 1000);
    ClosingRig rig{std::chrono::milliseconds(timeout_ms)};
    Batch backlogs;
    const Body body = order(1, 4000);
    for (QueueNumber queue = 1; queue < sockets; ++queue) {
        backlogs.push_back({NameQueue{queue, std::to_string(queue), 1}, nullptr});
        for (std::uint64_t sequence = 1; sequence <= 10; ++sequence)
            backlogs.push_back({Insert{queue, sequence, body, std::nullopt}, nullptr});
    }
    rig.stop();
    rig.store->commit(backlogs);
    store_backlog(rig, std::to_string(sockets), 2 * batch, 4000); // the worker competes with the last frozen socket
    rig.memory.set_limit(16 << 20);
    rig.restart();
    std::set<ConnectionId> frozen;
    std::atomic<int> received{0}, closed_before_resuming{0};
    std::atomic<std::uint64_t> first_tick{0}, last_tick{0};
    const auto on_message = [&](ConsumerId consumer, const auto& message) {
        rig.broker->consumers().on_sent(consumer, message.sequence);
        last_tick = rig.broker->group_stats().ticks;
        closed_before_resuming = rig.closed.load();
        received += 1;
    };
    rig.run([&] {
        for (ConnectionId id = 1; id <= sockets; ++id) {
            rig.add_consumer(
                std::to_string(id), 100,
                [&, id](ConsumerId, const auto& /*message*/) {
                    if (!frozen.insert(id).second || frozen.size() < sockets) return;
                    first_tick = rig.broker->group_stats().ticks;
                    rig.add_consumer(std::to_string(sockets), batch, on_message, sockets + 1);
                },
                id);
        }
    });
    wait_until([&] { return received == batch; });
    rig.stop();
    CHECK_AT_MOST(last_tick - first_tick, timeout_ms / 10 + 200);
    return closed_before_resuming > 0;
}

// The timing of the reads decides how much of the reserve pool the sockets hold, and thus whether they block the worker.
// On a busy machine, they do not in about a third of the rounds, so the test continues until they have.
TEST_CASE("a_consumer_resumes_soon_after_a_thousand_frozen_sockets_time_out") {
    for (int round = 1; !run_worker_beside_frozen_sockets(); ++round) {
        CHECK_AT_MOST(round, 20);
        restart_timeout();
    }
}

#endif
