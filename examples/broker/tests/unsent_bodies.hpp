// Frozen sockets and hung consumers in the reference broker.
#ifndef QUEUECORE_TESTS_EXAMPLES_UNSENT_BODIES_HPP
#define QUEUECORE_TESTS_EXAMPLES_UNSENT_BODIES_HPP

#include "memory_pressure.hpp"

// Restarts the broker with a backlog in "q", plenty of memory, and room for so many orders in a consumer's socket.
inline void restart_with_unsent_limit(Rig& rig, int messages, int unsent) {
    store_backlog(rig, "q", messages);
    rig.memory.set_limit(64 << 20);
    rig.options.max_unsent_bytes = unsent * size_of(order(1));
    rig.restart();
}

TEST_CASE("a_frozen_socket_gets_one_message_beyond_its_limit") {
    Rig rig;
    restart_with_unsent_limit(rig, 9, 3);
    Client client(rig, "q", 100);
    for (int number = 1; number <= 4; ++number) client.receive(number);
    client.expect_nothing();
    client.connection.on_sent(2);
    client.receive(5);
    client.connection.on_sent(2); // a repeated call makes no more room
    client.expect_nothing();
    client.ack(1, 1); // the client has it, although its completion is late
    client.receive(6);
}

TEST_CASE("a_message_above_the_limit_of_unsent_bytes_is_delivered") {
    Rig rig;
    restart_with_unsent_limit(rig, 5, 0);
    const queuecore::Reservation other_memory = rig.memory.try_acquire(rig.memory.limit());
    Client(rig, "q", 100).forward(1, 5);
}

TEST_CASE("under_pressure_a_pull_waits_for_the_last_write_and_then_uses_all_credit") {
    Rig rig;
    restart_with_unsent_limit(rig, 9, 100);
    const queuecore::Reservation other_memory = rig.memory.try_acquire(rig.memory.limit() / 100 * 71);
    Client client(rig, "q", 4);
    for (int number = 1; number <= 4; ++number) client.receive(number);
    client.ack(1, 2);
    client.connection.on_sent(3);
    client.expect_nothing();
    client.connection.on_sent(4);
    for (int number = 5; number <= 6; ++number) client.receive(number);
}

TEST_CASE("without_pressure_unsent_messages_do_not_delay_a_pull") {
    Rig rig;
    restart_with_unsent_limit(rig, 9, 100);
    const queuecore::Reservation other_memory = rig.memory.try_acquire(rig.memory.limit() / 100 * 65);
    Client client(rig, "q", 4);
    for (int number = 1; number <= 4; ++number) client.receive(number);
    client.ack(1, 1);
    client.receive(5);
}

TEST_CASE("a_kept_body_is_released_when_the_pressure_comes_later") {
    Rig rig;
    restart_with_unsent_limit(rig, 2, 100);
    Client client(rig, "q", 10);
    const auto sent = client.receive(1), unsent = client.receive(2);
    client.connection.on_sent(1);
    CHECK(!sent.expired());
    const queuecore::Reservation other_memory = rig.memory.try_acquire(rig.memory.limit() / 100 * 60);
    wait_until([&] { return sent.expired(); });
    let_time_pass();
    CHECK(!unsent.expired());
}

// Restarts the broker with backlogs in the queues "0", "1" and so on, and room for 64 pages of 100 orders.
inline void restart_with_pages_of_100(Rig& rig, int queues, int backlog) {
    for (int i = 0; i < queues; ++i) store_backlog(rig, std::to_string(i), backlog);
    rig.memory.set_limit(6400 * size_of(order(100)));
    rig.options.write_budget = 1 << 20;
    rig.restart();
}

// Each socket's first pull asks for more than a page. The guarantee covers this broker.
TEST_CASE("frozen_sockets_do_not_keep_the_caches_of_their_queues_from_eviction") {
    constexpr int queues = 100, batch = 3000;
    Rig rig;
    store_backlog(rig, "q", batch);
    rig.options.max_unsent_bytes = size_of(order(1));
    restart_with_pages_of_100(rig, queues, 100);
    for (int i = 0; i < queues; ++i) Client(rig, std::to_string(i), 500).receive(1);
    wait_until([&] { return rig.memory.percent() <= 85; });
    Client(rig, "q", batch).forward(1, batch);
}

#endif
