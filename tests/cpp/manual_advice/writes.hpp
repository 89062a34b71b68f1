// Scenarios for the write path in docs/cursor.md.
#ifndef MANUAL_ADVICE_WRITES_HPP
#define MANUAL_ADVICE_WRITES_HPP

#include "broker.hpp"

namespace manual_advice {

// Four consumers never acknowledge. Afterwards, 100 messages are published to a queue with a healthy consumer.
inline std::size_t delivered_beside_hung_consumers(WritePath publish) {
    Broker broker;
    for (int consumer = 0; consumer < 4; ++consumer) {
        Queue& hung = broker.add_queue();
        hung.dispatch = [&broker, &hung] { broker.group.pull(hung.id, 100, [](const auto&) {}); };
        hung.dispatch();
        for (int i = 0; i < 100; ++i) (broker.*publish)(hung, [] {});
    }
    broker.run(second);
    CHECK_AT_MOST(90, broker.memory.percent());
    Queue& healthy = broker.add_queue();
    broker.drain(healthy);
    for (int i = 0; i < 100; ++i) (broker.*publish)(healthy, [] {});
    broker.run(5 * second);
    return broker.delivered.size();
}

// A producer pipelines 100 messages, and resends those that are rejected. Every tenth write attempt fails.
inline bool order_survives_failed_writes(Advice advice) {
    Broker broker;
    Queue& queue = broker.add_queue();
    std::deque<std::pair<Sequence, Id>> writes;
    for (Id id = 0; id < 100; ++id) writes.emplace_back(broker.push_uncommitted(queue, id), id);
    broker.drain(queue);
    for (int attempt = 1; !writes.empty(); ++attempt) {
        const auto [sequence, id] = writes.front();
        if (attempt % 10 != 0) {
            broker.commit(queue, sequence, id);
            writes.pop_front();
        } else if (advice == Advice::ignored) {
            broker.group.aborted(queue.id, sequence);
            writes.pop_front();
            writes.emplace_back(broker.push_uncommitted(queue, id), id);
        }
        broker.run(ms);
    }
    CHECK_EQUAL(broker.delivered.size(), 100);
    return std::is_sorted(broker.delivered.begin(), broker.delivered.end());
}

enum class StoredBytes : std::uint8_t { untracked, reset_by_restart, tracked };

// The broker restarts with `recovered` messages in a queue that may store 100, and 300 more are published. A consumer
// arrives later. Returns the most messages that the store has held.
inline std::size_t peak_backlog(StoredBytes rule, std::uint64_t recovered) {
    Broker broker;
    Queue& queue = broker.add_queue(recovered);
    Usage stored(rule == StoredBytes::untracked ? 0 : 100 * message_bytes);
    if (rule != StoredBytes::reset_by_restart) stored.increase(queue.rows.size() * message_bytes);
    std::size_t peak = queue.rows.size(), consumed = 0;
    const Task confirm = [&] { peak = std::max(peak, queue.rows.size()); };
    for (int i = 0; i < 300; ++i) broker.admit(stored, message_bytes, [&] { broker.publish(queue, confirm); });
    broker.run(second);
    CHECK_EQUAL(broker.write_budget.bytes(), 0); // the blocked producers hold nothing that other queues require

    broker.every(ms, [&] {
        consumed += broker.group.pull(queue.id, 1, [&](const auto& message) {
            broker.ack(queue, message.sequence);
            qc_usage_decrease(stored.c_ptr(), message.size_bytes); // fails for bytes that were never counted
        });
    });
    broker.run(second);
    CHECK_EQUAL(consumed, recovered + 300);
    CHECK_EQUAL(stored.bytes(), 0);
    CHECK_EQUAL(stored.stats().excess_releases, rule == StoredBytes::reset_by_restart ? recovered : 0);
    return peak;
}

} // namespace manual_advice

#endif
