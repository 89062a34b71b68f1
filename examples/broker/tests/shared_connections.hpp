// Subscriptions that share a connection in the reference broker.
#ifndef QUEUECORE_TESTS_EXAMPLES_SHARED_CONNECTIONS_HPP
#define QUEUECORE_TESTS_EXAMPLES_SHARED_CONNECTIONS_HPP

#include "unsent_bodies.hpp"

#include <random>

// A connection whose writes complete in order, when the test says so.
class SharedSocket {
  public:
    struct Write {
        std::size_t subscription;
        std::uint64_t sequence;
    };

    SharedSocket(Rig& rig, std::uint64_t id) : rig_(rig), id_(id) {}

    void subscribe(const std::string& queue, std::size_t prefetch = 1000) {
        const auto on_delivery = [outbox = outbox_, index = subscriptions.size()](std::uint64_t sequence, const Body& /*body*/) {
            const std::lock_guard lock(outbox->mutex);
            outbox->writes.push_back({index, sequence});
        };
        subscriptions.push_back(rig_.connect(queue, prefetch, on_delivery, id_));
    }

    std::size_t unsent() const {
        const std::lock_guard lock(outbox_->mutex);
        return outbox_->writes.size();
    }

    void expect_unsent(std::size_t count) const {
        wait_until([&] { return unsent() >= count; });
        let_time_pass();
        CHECK_EQUAL(unsent(), count);
    }

    // Waits for a write, and removes it without telling the broker.
    Write take() {
        wait_until([&] { return unsent() > 0; });
        const std::lock_guard lock(outbox_->mutex);
        const Write write = outbox_->writes.front();
        outbox_->writes.pop_front();
        return write;
    }

    Write complete() {
        const Write write = take();
        subscriptions[write.subscription].on_sent(write.sequence);
        return write;
    }

    std::vector<Connection> subscriptions;

  private:
    struct Outbox {
        std::mutex mutex;
        std::deque<Write> writes;
    };

    Rig& rig_;
    const std::uint64_t id_;
    const std::shared_ptr<Outbox> outbox_ = std::make_shared<Outbox>();
};

// Restarts the broker with cached messages in the queues "0", "1" and so on. A socket is full with `unsent` of them.
inline void restart_with_cached_queues(Rig& rig, int queues, int messages, int unsent = 4) {
    rig.options.write_budget = 1 << 20;
    rig.memory.set_limit(64 << 20);
    rig.options.max_unsent_bytes = (unsent - 1) * size_of(order(1000));
    rig.restart();
    for (int i = 0; i < queues; ++i) publish_orders(rig, std::to_string(i), 1, messages);
    rig.wait_for_stored(queues * messages);
}

TEST_CASE("more_subscriptions_do_not_add_to_a_frozen_socket") {
    Rig rig;
    restart_with_cached_queues(rig, 20, 10);
    SharedSocket frozen(rig, 1), other(rig, 2);
    for (int i = 0; i < 19; ++i) frozen.subscribe(std::to_string(i));
    other.subscribe("19");
    frozen.expect_unsent(4);
    other.expect_unsent(4);
}

TEST_CASE("subscribing_again_does_not_add_to_a_frozen_socket") {
    Rig rig;
    restart_with_cached_queues(rig, 1, 10);
    SharedSocket socket(rig, 1);
    socket.subscribe("0");
    socket.subscriptions[0].close();
    socket.subscribe("0");
    socket.expect_unsent(4);
    for (int i = 0; i < 14; ++i) CHECK_EQUAL(socket.complete().subscription, i < 4 ? 0 : 1);
}

TEST_CASE("a_deep_backlog_does_not_starve_the_other_queues_of_its_connection") {
    Rig rig;
    restart_with_cached_queues(rig, 3, 40);
    SharedSocket socket(rig, 1);
    for (const char* queue : {"0", "1", "2"}) socket.subscribe(queue);
    std::array<int, 3> received{};
    for (int i = 0; i < 120; ++i) {
        received[socket.complete().subscription] += 1;
        const auto [least, most] = std::minmax_element(received.begin(), received.end());
        CHECK_AT_MOST(*most - *least, 8);
    }
}

TEST_CASE("a_queue_whose_read_hangs_does_not_block_its_connection") {
    Rig rig;
    store_backlog(rig, "stored", 5);
    restart_with_cached_queues(rig, 2, 20, 1); // so that no second completion follows
    SharedSocket socket(rig, 1);
    disk::reads_hang = true;
    socket.subscribe("0", 1);
    for (const char* queue : {"stored", "1"}) socket.subscribe(queue);
    for (int i = 0; i < 21; ++i) CHECK(socket.complete().subscription != 1);
    disk::reads_hang = false;
    for (int i = 0; i < 5; ++i) CHECK_EQUAL(socket.complete().subscription, 1);
}

// The model is a counter per queue: each delivers in order, and a forgotten subscription makes the test hang.
TEST_CASE("seeded_connections_deliver_everything_within_their_limit") {
    constexpr int queues = 8, messages = 25;
    for (int seed = 0; seed < setting("SEEDS", 8); ++seed) {
        std::mt19937 random(seed);
        Rig rig;
        const std::size_t room = random() % 6;
        rig.options.max_unsent_bytes = room * size_of(order(1));
        rig.options.max_pending_deletes = 1 + random() % 40;
        rig.memory.set_limit(10'000 << (random() % 8));
        for (int i = 0; i < queues; ++i) store_backlog(rig, std::to_string(i), messages);
        rig.restart();
        SharedSocket socket(rig, 1);
        std::map<std::size_t, int> queue_of; // of the subscriptions that have not ended
        const auto subscribe = [&](int queue) {
            queue_of[socket.subscriptions.size()] = queue;
            socket.subscribe(std::to_string(queue), 1 + random() % 8);
        };
        for (int i = 0; i < queues; ++i) subscribe(i);
        std::array<int, queues> acknowledged{};
        for (int left = queues * messages; left > 0;) {
            if (random() % 20 == 0) {
                const auto ended = queue_of.extract(std::next(queue_of.begin(), static_cast<int>(random() % queues)));
                socket.subscriptions[ended.key()].close();
                subscribe(ended.mapped());
            }
            CHECK_AT_MOST(socket.unsent(), room + 1);
            const auto [index, sequence] = socket.take();
            const bool has_ended = queue_of.count(index) == 0;
            if (has_ended || random() % 2 == 0) socket.subscriptions[index].on_sent(sequence);
            if (has_ended) continue;
            acknowledged[queue_of[index]] += 1;
            CHECK_EQUAL(sequence, acknowledged[queue_of[index]]);
            socket.subscriptions[index].ack(sequence);
            left -= 1;
        }
    }
}

#endif
