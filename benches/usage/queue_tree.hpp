// Like the demo's CounterTree, but with any number of queues and any limit.
#pragma once

#include "../../cpp-example/usage/message_pattern.hpp"

// A thread becomes the owner of a new tracker after about 7,700 changes, and a message makes two.
inline constexpr int messages_to_own = 4200;

template <typename Counter>
struct QueueTree {
    static constexpr std::int64_t demo_limit = CounterTree<Counter>::limit;

    explicit QueueTree(int count, std::int64_t limit = demo_limit, std::int64_t used = demo_limit / 1000 * 485) : broker(limit) {
        for (int i = 0; i < count; ++i) queues.emplace_back(limit, &broker);
        broker.increase(used);
    }

    void send_to_each(std::int64_t messages) {
        for (Counter& queue : queues) count_messages(queue, broker, messages);
    }

    Counter broker;
    std::deque<Counter> queues;
};
