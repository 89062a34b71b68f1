// Seeded brokers in which sharing memory by the rate of acknowledgements can do badly. They have no bounds of their own, so
// only the comparison of two builds runs them.
#ifndef QUEUECORE_TESTS_LOADS_UNUSUAL_CONSUMERS_HPP
#define QUEUECORE_TESTS_LOADS_UNUSUAL_CONSUMERS_HPP

#include "paging_workloads.hpp"

namespace unusual_consumers {

using paging::draining;
using paging::Workload;
using Run = paging::Run<queuecore::Group>;

// Other memory can take so much of the limit that pages are evicted before their delivery.
inline Outcome play_crowded_restart(std::uint64_t seed) {
    Dice dice(seed);
    Workload load("", 0);
    load.other_percent = dice.one_of({0, 50, 65, 75});
    load.read_time = dice.one_of({1, 2, 5}) * millisecond;
    const Count queues = dice.one_of({50, 200, 500});
    const Count backlog = dice.one_of({100, 250, 500});
    const Bytes message_bytes = dice.one_of({1, 5, 16}) * KiB;
    const Count prefetch = dice.one_of({1, 10, 50});
    Run run(load.add(queues, draining(message_bytes, backlog, prefetch, dice.one_of({0, 0, 1}) * millisecond)));
    const bool ends = run.run_until([&] { return run.totals().acknowledged == queues * backlog; }, 60 * second);
    Outcome outcome = run.outcome(run.queues);
    outcome.hangs = !ends;
    return outcome;
}

// Consumers collect batches beside hung ones, and their broker pulls one message at a time.
inline Outcome play_batches(std::uint64_t seed) {
    Dice dice(seed);
    const Count queues = dice.one_of({20, 100, 200});
    const Count batch = dice.one_of({10, 50, 100});
    const Nanoseconds work = dice.one_of({500, 2'000, 5'000}) * millisecond;
    Workload load("", 0);
    load.add(dice.one_of({500, 2'000}), paging::hung());
    Run run(load.add(queues, draining(dice.one_of({1, 4, 16}) * KiB, 2'000, 0, 0)));
    run.run(2 * second);
    const std::vector<Queue*> batching = run.last(queues);
    for (Queue* queue : batching) {
        queue->max_per_pull = 1;
        queue->consume_batches(batch, batch, work);
    }
    run.measure(batching, 15 * second);
    return run.outcome(batching);
}

// Consumers keep receiving at a steady rate without acknowledging, so their queues cannot tell them from a very large batch.
inline Outcome play_without_acknowledgements(std::uint64_t seed) {
    Dice dice(seed);
    Workload load("", 0);
    load.other_percent = dice.one_of({0, 50, 70});
    const Count queues = dice.one_of({50, 200, 1'000});
    const Count credit = dice.one_of({1, 5, 20});
    const Nanoseconds interval = dice.one_of({200, 500, 1'000}) * millisecond;
    load.add(dice.one_of({0, 10}), draining(KiB, 5'000, 10, 4 * millisecond));
    Run run(load.add(queues, draining(dice.one_of({1, 4, 16}) * KiB, 2'000, 0, 0)));
    for (Queue* queue : run.last(queues))
        run.world.schedule.every(interval, run.world.dice.below(interval), [queue, credit] { queue->stall(credit); });
    run.run(15 * second);
    return run.outcome(run.queues);
}

// Polls return only what is cached, beside busy queues that have most of the memory.
inline Outcome play_polls(std::uint64_t seed) {
    Dice dice(seed);
    Workload load("", 0);
    load.other_percent = dice.one_of({50, 70, 80});
    const Count queues = dice.one_of({50, 200, 1'000});
    const Count credit = dice.one_of({10, 50});
    const Count busy_queues = dice.one_of({5, 20, 50});
    const Nanoseconds interval = dice.one_of({500, 2'000, 5'000}) * millisecond;
    load.add(busy_queues, draining(dice.one_of({1, 4}) * KiB, 6'000, 10, 4 * millisecond));
    Run run(load.add(queues, draining(dice.one_of({1, 4}) * KiB, 2'000, 0, 0)));
    const std::vector<Queue*> polled = run.last(queues);
    for (Queue* queue : polled)
        run.world.schedule.every(interval, run.world.dice.below(interval), [queue, credit] { queue->poll(credit); });
    run.measure(polled, 20 * second);
    return run.outcome(polled);
}

} // namespace unusual_consumers

#endif
