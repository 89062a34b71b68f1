// Scenarios for the advice on consumers in docs/cursor.md.
#ifndef QUEUECORE_TESTS_LOADS_ADVICE_DELIVERY_HPP
#define QUEUECORE_TESTS_LOADS_ADVICE_DELIVERY_HPP

#include "broker.hpp"

namespace advice {

// A consumer without acknowledgements receives a backlog of 1,000 messages through a slow socket.
inline std::size_t peak_messages_in_send_buffer(Advice advice) {
    Broker broker;
    Queue& queue = broker.add_queue(1000);
    std::deque<Sequence> buffer;
    std::size_t peak = 0, sent = 0;
    const auto acknowledge = [&](Sequence sequence) {
        queue.acknowledge(sequence);
        broker.after(0, [&] { queue.grant(1); });
    };
    queue.attach(10, [&](Sequence sequence) {
        buffer.push_back(sequence);
        peak = std::max(peak, buffer.size());
        if (advice == Advice::ignored) acknowledge(sequence);
    });
    broker.every(millisecond, [&] {
        if (buffer.empty()) return;
        if (advice == Advice::followed) acknowledge(buffer.front());
        buffer.pop_front();
        ++sent;
    });
    broker.run(2 * second);
    CHECK_EQUAL(sent, 1000);
    return peak;
}

// A client fails on the tenth of 100 messages, releases its prefetch, and returns. The broker dead-letters a message
// after 5 redeliveries.
inline int processed_despite_poison(Advice advice) {
    constexpr Sequence poison = 10;
    Broker broker;
    Queue& queue = broker.add_queue(100);
    int processed = 0;
    broker.every(10 * millisecond, [&] {
        std::deque<Sequence> received;
        queue.attach(20, [&](Sequence sequence) {
            if (queue.table.at(sequence).redeliveries >= 5) return queue.acknowledge(sequence);
            received.push_back(sequence);
        });
        queue.stall(0);
        for (; !received.empty() && received.front() != poison; received.pop_front()) {
            ++processed;
            queue.acknowledge(received.front());
        }
        if (advice == Advice::followed && !received.empty()) {
            queue.reject(received.front());
            received.pop_front();
        }
        for (const Sequence sequence : received) queue.put_back(sequence);
    });
    broker.run(second);
    return processed;
}

enum class Undeliverable : std::uint8_t { kept_in_flight, put_back, moved_to_own_queue };

// Two consumers share a queue by key, with 200 messages for each. One of them is stuck.
inline int delivered_to_healthy_key(Undeliverable rule) {
    Broker broker;
    Queue& shared = broker.add_queue(400);
    Queue& of_stuck_consumer = broker.add_queue();
    int delivered = 0;
    broker.every(10 * millisecond, [&] {
        std::vector<Sequence> skipped;
        shared.attach(20, [&](Sequence sequence) {
            if (sequence % 2 == 0) return skipped.push_back(sequence);
            ++delivered;
            shared.acknowledge(sequence);
        });
        shared.stall(0);
        for (const Sequence sequence : skipped) {
            if (rule == Undeliverable::put_back) shared.put_back(sequence);
            if (rule == Undeliverable::moved_to_own_queue) {
                broker.publish(of_stuck_consumer, [&, sequence] { shared.acknowledge(sequence); });
            }
        }
    });
    broker.run(3 * second);
    return delivered;
}

} // namespace advice

#endif
