// Released bodies and the read limit in the reference broker.
#ifndef QUEUECORE_TESTS_EXAMPLES_MEMORY_PRESSURE_HPP
#define QUEUECORE_TESTS_EXAMPLES_MEMORY_PRESSURE_HPP

#include "../delivered_body.hpp"
#include "store_faults.hpp"

#include <list>

// A consumer whose socket is the test's own thread. Destroying it leaves it subscribed, like a client that hangs.
class Client {
  public:
    Client(Rig& rig, const std::string& queue, std::size_t prefetch) {
        connection = rig.connect(queue, prefetch, [inbox = inbox_](std::uint64_t sequence, const Body& body) {
            const std::lock_guard lock(inbox->mutex);
            inbox->messages.emplace_back(sequence, body);
        });
    }

    // Expects this order next. The result expires when the broker has dropped the body.
    std::weak_ptr<const Message> receive(int number) {
        wait_until([&] {
            const std::lock_guard lock(inbox_->mutex);
            return !inbox_->messages.empty();
        });
        const std::lock_guard lock(inbox_->mutex);
        const auto [sequence, body] = inbox_->messages.front();
        inbox_->messages.pop_front();
        CHECK_EQUAL(sequence, number);
        CHECK(body->text == order(number)->text);
        return was_delivered(body) ? std::get_deleter<Delivered>(body)->original : body;
    }

    // Expects these orders, and completes the socket write of each.
    void forward(int first, int last) {
        for (int number = first; number <= last; ++number) {
            receive(number);
            connection.on_sent(number);
        }
    }

    void expect_nothing() const {
        let_time_pass();
        const std::lock_guard lock(inbox_->mutex);
        CHECK_EQUAL(inbox_->messages.size(), 0);
    }

    void ack(int first, int last) const {
        for (int number = first; number <= last; ++number) connection.ack(number);
    }

    Connection connection;

  private:
    struct Inbox {
        std::mutex mutex;
        std::deque<std::pair<std::uint64_t, Body>> messages;
    };
    std::shared_ptr<Inbox> inbox_ = std::make_shared<Inbox>();
};

// Restarts the broker with a backlog in "q", and a memory usage at which it releases every body.
inline void restart_releasing_all(Rig& rig, int messages) {
    store_backlog(rig, "q", messages);
    rig.fill_half_of_memory();
    rig.restart();
}

// Restarts the broker with room for 1,000 messages and a backlog in "q". The consumers of 20 other queues then receive
// 100 messages each, and never acknowledge them.
inline void restart_with_hung_consumers(Rig& rig, int messages) {
    rig.memory.set_limit(1000 * size_of(order(1)));
    store_backlog(rig, "q", messages);
    for (int i = 0; i < 20; ++i) store_backlog(rig, std::to_string(i), 100);
    rig.restart();
    for (int i = 0; i < 20; ++i) Client(rig, std::to_string(i), 100).forward(1, 100);
}

TEST_CASE("hung_consumers_do_not_shrink_the_pages_of_a_healthy_one") {
    constexpr int pages = 40, page_messages = 15; // a 64th of the limit
    Rig rig;
    restart_with_hung_consumers(rig, pages * page_messages);
    const std::int64_t reads_before = disk::page_reads;
    Client healthy(rig, "q", 10);
    for (int number = 1; number <= pages * page_messages; ++number) {
        healthy.forward(number, number);
        healthy.ack(number, number);
    }
    CHECK_AT_MOST(disk::page_reads - reads_before, pages);
}

TEST_CASE("a_batch_above_the_memory_limit_completes_beside_hung_consumers") {
    Rig rig;
    restart_with_hung_consumers(rig, 1200);
    const std::uint64_t rows_before = rig.count_rows();
    Client batch(rig, "q", 1200);
    batch.forward(1, 1200);
    batch.ack(1, 1200);
    wait_until([&] { return rig.count_rows() == rows_before - 1200; });
}

TEST_CASE("a_sent_body_stays_in_memory_without_pressure") {
    Rig rig;
    store_backlog(rig, "q", 1);
    rig.restart();
    Client client(rig, "q", 10);
    const auto body = client.receive(1);
    client.connection.on_sent(1);
    CHECK(!body.expired());
}

TEST_CASE("a_released_message_survives_a_disconnect_and_is_deleted_after_its_ack") {
    Rig rig;
    restart_releasing_all(rig, 3);
    Client first(rig, "q", 10);
    first.receive(1); // its write does not complete, so the redelivery mixes cached and released messages
    const auto body = first.receive(2);
    first.connection.on_sent(2);
    CHECK(body.expired());
    first.connection.close();

    Client second(rig, "q", 10);
    second.forward(1, 3);
    CHECK_EQUAL(rig.count_rows(), 3);
    second.ack(1, 3);
    wait_until([&] { return rig.count_rows() == 0; });
}

TEST_CASE("late_write_completions_lose_and_repeat_nothing") {
    Rig rig;
    restart_releasing_all(rig, 3);
    Client first(rig, "q", 2);
    first.receive(1);
    first.ack(1, 1);
    first.connection.on_sent(1); // after the acknowledgement
    first.receive(2);
    first.receive(3);
    first.connection.close();
    first.connection.on_sent(2); // after the disconnect, which has requeued it

    Client second(rig, "q", 2);
    second.receive(2);
    const auto body = second.receive(3);
    first.connection.on_sent(3); // after the redelivery
    second.connection.on_sent(3);
    CHECK(body.expired());
    second.connection.close();

    Client third(rig, "q", 2);
    third.forward(2, 3);
    third.ack(2, 3);
    wait_until([&] { return rig.count_rows() == 0; });
}

// Without a read limit, the waiting reads reserve all memory, and the later ones get short pages.
TEST_CASE("many_backlogs_are_read_in_whole_pages_after_a_restart") {
    constexpr int queues = 200, messages = 20;
    Rig rig;
    rig.memory.set_limit(32 << 20);
    for (int i = 0; i < queues; ++i) store_backlog(rig, std::to_string(i), messages);
    rig.restart();
    disk::reads_hang = true;
    std::list<Client> clients;
    for (int i = 0; i < queues; ++i) clients.emplace_back(rig, std::to_string(i), messages);
    disk::reads_hang = false;
    for (Client& client : clients) {
        for (int number = 1; number <= messages; ++number) client.receive(number);
    }
    CHECK_EQUAL(disk::page_reads, queues);
}

// Each read may reserve a whole page.
TEST_CASE("the_reads_of_a_small_broker_stay_within_its_limit") {
    Rig rig;
    rig.memory.set_limit(4 << 20);
    for (int i = 0; i < 30; ++i) store_backlog(rig, std::to_string(i), 2);
    rig.restart();
    disk::reads_hang = true;
    for (int i = 0; i < 30; ++i) Client(rig, std::to_string(i), 10);
    CHECK(rig.memory.bytes() > 0);
    CHECK_AT_MOST(rig.memory.bytes(), rig.memory.limit());
    disk::reads_hang = false;
}

TEST_CASE("changing_the_limits_of_messages_and_names_loses_nothing") {
    Rig rig;
    rig.limits.max_message_bytes = disk_size_of(order(1, 3 << 20));
    rig.limits.max_name_bytes = 1000;
    rig.restart();
    const std::string name(1000, 'n');
    rig.publish(name, order(1, 3 << 20));
    rig.publish(name, order(2, (3 << 20) + 1));
    wait_until([&] { return rig.stored + rig.rejected == 2; });
    CHECK_EQUAL(rig.rejected, 1);
    rig.limits.max_message_bytes = 100; // what is stored stays readable
    rig.limits.max_name_bytes = 1;
    rig.restart();
    std::atomic<std::size_t> received{0};
    const Connection connection = rig.connect(name, 1, [&](std::uint64_t, const Body& body) { received = body->text.size(); });
    wait_until([&] { return received > 0; });
    CHECK_EQUAL(received, 3 << 20);
    connection.ack(1);
    wait_until([&] { return rig.count_rows() == 0; });
}

#endif
