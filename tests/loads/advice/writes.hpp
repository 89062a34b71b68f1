// Scenarios for the write path in docs/cursor.md.
#ifndef QUEUECORE_TESTS_LOADS_ADVICE_WRITES_HPP
#define QUEUECORE_TESTS_LOADS_ADVICE_WRITES_HPP

#include "broker.hpp"

namespace advice {

// Four consumers never acknowledge. Afterwards, 100 messages are published to a queue with a healthy consumer.
inline std::size_t delivered_beside_hung_consumers(WritePath publish) {
    Broker broker;
    for (int consumer = 0; consumer < 4; ++consumer) {
        Queue& hung = broker.add_queue();
        hung.stall(100);
        for (int i = 0; i < 100; ++i) {
            (broker.*publish)(hung, [] {});
            broker.run(2 * millisecond);
        }
    }
    broker.run(second);
    CHECK_AT_MOST(70, broker.memory.percent());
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
    std::deque<Sequence> writes;
    std::map<Sequence, Id> ids;
    const auto send = [&](Id id) { ids[writes.emplace_back(queue.begin_write())] = id; };
    for (Id id = 0; id < 100; ++id) send(id);
    broker.drain(queue);
    for (int attempt = 1; !writes.empty(); ++attempt) {
        const Sequence sequence = writes.front();
        if (attempt % 10 != 0) {
            queue.commit(sequence);
            writes.pop_front();
        } else if (advice == Advice::ignored) {
            queue.roll_back(sequence);
            writes.pop_front();
            send(ids.at(sequence));
        }
        broker.run(millisecond);
    }
    CHECK_EQUAL(broker.delivered.size(), 100);
    return std::ranges::is_sorted(broker.delivered, {}, [&](Sequence sequence) { return ids.at(sequence); });
}

enum class StoredBytes : std::uint8_t { untracked, reset_by_restart, tracked };

// The broker restarts with `recovered` messages in a queue that may store 100, and 300 more are published. A consumer
// arrives later. Returns the most messages that the store has held.
inline std::size_t peak_backlog(StoredBytes rule, std::uint64_t recovered) {
    Broker broker;
    Queue& queue = broker.add_queue(recovered);
    Usage stored(rule == StoredBytes::untracked ? 0 : 100 * message_bytes);
    if (rule != StoredBytes::reset_by_restart) stored.increase(queue.table.depth() * message_bytes);
    std::size_t peak = queue.table.depth(), consumed = 0;
    const Task confirm = [&] { peak = std::max(peak, queue.table.depth()); };
    for (int i = 0; i < 300; ++i) broker.admit(stored, message_bytes, [&] { broker.publish(queue, confirm); });
    broker.run(second);
    CHECK_EQUAL(broker.write_budget.bytes(), 0); // the blocked producers hold nothing that other queues require

    broker.every(millisecond, [&] {
        queue.attach(1, [&](Sequence sequence) {
            consumed += 1;
            queue.acknowledge(sequence);
            qc_usage_decrease(stored.c_ptr(), message_bytes); // fails for bytes that were never counted
        });
    });
    broker.run(second);
    CHECK_EQUAL(consumed, recovered + 300);
    CHECK_EQUAL(stored.bytes(), 0);
    CHECK_EQUAL(stored.stats().excess_releases, rule == StoredBytes::reset_by_restart ? recovered : 0);
    return peak;
}

} // namespace advice

#endif
