// Brokers with many queues or messages. Each member function is a step that can be repeated.
#pragma once

#include "stores.hpp"

#include <cstdlib>
#include <deque>

inline void require(const auto& is_true) {
    if (!is_true) std::abort();
}

struct InstantStore : queuecore::Store {
    std::size_t fetch(std::uint64_t first, std::uint64_t, std::size_t, std::uint64_t, qc_message* out) override {
        *out = {first, 0, body_bytes, 0};
        return 1;
    }
};

struct Queue {
    InstantStore store;
    queuecore::Cursor cursor;
    std::uint64_t pushed = 0;

    explicit Queue(const queuecore::Usage& broker) : cursor(queuecore::Usage(0, &broker), store) {}
    void push() { require(cursor.push({++pushed, 0, body_bytes, 0})); }
    // Returns the sequence number of the next message, or 0 if there is none.
    std::uint64_t pull() {
        qc_message message{};
        cursor.pull(&message, 1);
        return message.sequence;
    }
};

// Queues with a cached message each.
struct IdleQueues {
    queuecore::Usage broker{1 << 30};
    std::deque<Queue> queues;

    explicit IdleQueues(std::size_t count) {
        while (queues.size() < count) queues.emplace_back(broker).push();
    }
    void pass() {
        queues[0].push();
        require(queues[0].cursor.ack(queues[0].pull()));
    }
    void create() { queues.emplace_back(broker), queues.pop_back(); }
};

// Queues with a hard limit wait at a full broker, whose budget is one message.
struct WaitingQueues {
    queuecore::Usage broker{std::uint64_t{10} * body_bytes};
    Queue* ready = nullptr;
    std::deque<Queue> queues;

    explicit WaitingQueues(std::size_t count) {
        qc_cursor_options options{};
        options.hard_limit = 1;
        broker.increase(std::uint64_t{10} * body_bytes);
        while (queues.size() < count) {
            Queue& queue = queues.emplace_back(broker);
            queue.cursor.configure(options);
            require(!queue.cursor.push({1, 0, body_bytes, 0}));
            queue.cursor.open(2, 1'000'000);
            queue.cursor.on_ready([this, &queue] { ready = &queue; });
            queue.pull();
        }
        queues[0].cursor.ack(1);
    }
    void serve() {
        Queue& queue = *ready;
        require(queue.cursor.ack(queue.pull()) && queue.pull() == 0);
    }
    void wait_again() {
        Queue& queue = queues[ready == &queues[0] ? 1 : 0];
        queue.cursor.pull(nullptr, 0);
        require(queue.pull() == 0);
    }
};

struct HeldMessages {
    queuecore::Usage broker{std::uint64_t{1} << 40};
    Queue queue{broker};
    std::uint64_t oldest = 1;

    explicit HeldMessages(std::size_t count) {
        while (queue.pushed < count) queue.push(), queue.pull();
    }
    void slide() {
        queue.push();
        require(queue.pull() != 0 && queue.cursor.ack(oldest++));
    }
    void requeue() {
        require(queue.cursor.requeue(oldest) && queue.cursor.requeue(queue.pushed));
        require(queue.pull() == oldest && queue.pull() == queue.pushed);
    }
    void evict() { require(queue.cursor.requeue(oldest) && queue.cursor.evict(1) != 0 && queue.pull() == oldest); }
    void purge() {
        queue.push(), queue.push();
        queue.cursor.remove(queue.pushed);
        queue.cursor.clear();
    }
};
