// Scenarios for the advice on stores in docs/cursor.md and docs/recipes.md. Their consumers take 1 ms per message.
#ifndef QUEUECORE_TESTS_LOADS_ADVICE_STORES_HPP
#define QUEUECORE_TESTS_LOADS_ADVICE_STORES_HPP

#include "broker.hpp"

namespace advice {

constexpr Count prefetch = 32;

inline Count percent_of_throughput_lost(OwningBroker& broker, Nanoseconds time) {
    const Count acknowledged = broker.measure(time).acknowledged;
    return 100 - std::min<Count>(100, 100 * acknowledged * millisecond / time / broker.all_queues().size());
}

// 20 queues share three connections, which whole pages would leave idle for a third of the time.
inline Count loss_at_busy_store(Advice advice) {
    OwningBroker broker(256 * MiB, 1);
    broker.world.disk.read_time = 20 * millisecond;
    Connections connections(3);
    for (Queue* queue : broker.add_many(20, {100}, 10'000)) {
        if (advice == Advice::followed) queue->connections = &connections;
        else queue->refuse_reads_beyond(connections);
        queue->consume(prefetch, millisecond);
    }
    broker.run(4 * second);
    return percent_of_throughput_lost(broker, 2 * second);
}

// A consumer has fallen behind to where messages expire. A read takes 30 ms, in which three pages do.
inline Count loss_at_expiry_edge(Advice advice) {
    constexpr Count per_ms = 20, depth = 60'000 * per_ms;
    OwningBroker broker(64 * MiB, 1);
    broker.world.disk.read_time = 30 * millisecond;
    Queue& queue = broker.add({KiB}, depth);
    broker.world.schedule.every(millisecond, [&] { queue.push_committed(per_ms); });
    broker.world.schedule.every((advice == Advice::followed ? 100 : 10) * millisecond,
                                [&] { queue.expire_oldest(queue.table.depth() - std::min(queue.table.depth(), depth)); });
    queue.consume(prefetch, millisecond);
    broker.run(second);
    return percent_of_throughput_lost(broker, 5 * second);
}

// A file of the store with 50,000 messages is lost.
inline Count seconds_to_pass_lost_file(Advice advice) {
    OwningBroker broker(64 * MiB, 1);
    Queue& queue = broker.add({KiB}, 52'000);
    queue.corrupt(1'001, 51'000, advice == Advice::followed);
    queue.consume(prefetch, millisecond);
    broker.run_until([&] { return queue.counts.acknowledged == 2'000; }, 20 * second, second);
    return broker.world.schedule.now() / second;
}

// The store is down for 10 s. The advice is to delay each failure.
inline Count failed_reads_per_second_and_queue(Advice advice) {
    constexpr Count count = 200, seconds = 10;
    OwningBroker broker(256 * MiB, 1);
    std::map<qc_queue_id, Queue*> queues;
    broker.world.on_read = [&](qc_queue_id id, PageEnd end) {
        Nanoseconds& delay = queues.at(id)->reads_fail_after;
        if (end == PageEnd::failed && advice == Advice::followed) delay = std::clamp(2 * delay, 100 * millisecond, second);
        return [] {};
    };
    for (Queue* queue : broker.add_many(count, {100}, 200)) {
        queues[queue->id()] = queue;
        queue->reads_fail_after = millisecond;
        queue->consume(prefetch, millisecond);
        broker.world.schedule.at(seconds * second, [queue] { queue->reads_fail_after = 0; });
    }
    broker.run(second);
    CHECK_AT_MOST(broker.memory.percent(), 25); // the reads that wait leave the memory to producers
    broker.run((seconds + 1) * second);
    const Counts counts = broker.outcome(broker.all_queues()).counts;
    CHECK_EQUAL(counts.acknowledged, count * 200);
    return counts.failed_reads / count / seconds;
}

// One message in 100 is not acknowledged, and is evicted after its consumer has left. The advice is that a log skips the others.
inline Count rows_read_per_ack_hole(Advice advice) {
    constexpr Count holes = 2'000;
    OwningBroker broker(64 * MiB, 1);
    broker.world.disk.returns_deleted_rows = advice == Advice::ignored;
    Queue& queue = broker.add({KiB}, 100 * holes);
    queue.leave_ack_holes(100);
    queue.detach();
    broker.memory.increase(broker.memory.limit());
    broker.run(second);
    broker.memory.decrease(broker.memory.limit());
    queue.counts = {};
    queue.consume(100, 10 * microsecond);
    broker.run(10 * second);
    CHECK_EQUAL(queue.counts.acknowledged, holes);
    RULE(CHECK(queue.counts.reads > 0));
    if (advice == Advice::followed) CHECK_AT_MOST(queue.counts.reads, holes / 100);
    return queue.counts.loaded / holes;
}

} // namespace advice

#endif
