// Scenarios for the advice on consumers in docs/cursor.md.
#ifndef MANUAL_ADVICE_DELIVERY_HPP
#define MANUAL_ADVICE_DELIVERY_HPP

#include "broker.hpp"

namespace manual_advice {

// A consumer without acknowledgements receives a backlog of 1,000 messages through a slow socket.
inline std::size_t peak_messages_in_send_buffer(Advice advice) {
    constexpr std::size_t prefetch = 10;
    Broker broker;
    Queue& queue = broker.add_queue(1000);
    std::deque<Sequence> buffer;
    std::size_t peak = 0, sent = 0;
    queue.dispatch = [&] {
        const std::size_t credit = prefetch - broker.group.queue_stats(queue.id).held;
        broker.group.pull(queue.id, credit, [&](const auto& message) {
            buffer.push_back(message.sequence);
            if (advice == Advice::ignored) broker.ack(queue, message.sequence);
        });
        peak = std::max(peak, buffer.size());
    };
    broker.every(ms, [&] {
        if (buffer.empty()) return;
        if (advice == Advice::followed) broker.ack(queue, buffer.front());
        buffer.pop_front();
        ++sent;
        queue.dispatch();
    });
    queue.dispatch();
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
    broker.every(10 * ms, [&] {
        std::deque<Sequence> received;
        broker.group.pull(queue.id, 20, [&](const auto& message) {
            if (message.redeliveries >= 5) return broker.ack(queue, message.sequence);
            received.push_back(message.sequence);
        });
        for (; !received.empty() && received.front() != poison; received.pop_front()) {
            ++processed;
            broker.ack(queue, received.front());
        }
        if (advice == Advice::followed && !received.empty()) {
            broker.group.requeue(queue.id, received.front());
            received.pop_front();
        }
        for (const Sequence sequence : received) broker.group.put_back(queue.id, sequence);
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
    broker.every(10 * ms, [&] {
        std::vector<Sequence> skipped;
        broker.group.pull(shared.id, 20, [&](const auto& message) {
            if (message.sequence % 2 == 0) return skipped.push_back(message.sequence);
            ++delivered;
            broker.ack(shared, message.sequence);
        });
        for (const Sequence sequence : skipped) {
            if (rule == Undeliverable::put_back) broker.group.put_back(shared.id, sequence);
            if (rule == Undeliverable::moved_to_own_queue) {
                broker.publish(of_stuck_consumer, [&, sequence] { broker.ack(shared, sequence); });
            }
        }
    });
    broker.run(3 * second);
    return delivered;
}

} // namespace manual_advice

#endif
