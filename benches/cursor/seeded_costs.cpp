// Prints the cost of each seeded workload, for `benches/compare.sh paging`. Besides the brokers of `make bench-paging`, it
// varies the workloads in which weighted quotas can do worse than equal ones.
#include "../../tests/loads/case.hpp"
#include "../../tests/loads/paging_workloads.hpp"

namespace {

using paging::draining;
using paging::Workload;
using Run = paging::Run<queuecore::Group>;

Count reads_of_broker(std::uint64_t seed) {
    const Workload load = paging::seeded_workload(seed);
    Run run(load);
    run.run(load.duration);
    return run.totals().reads;
}

// Other memory can take so much of the limit that pages of four quotas are evicted before their delivery.
Count milliseconds_of_restart(std::uint64_t seed) {
    Dice dice(seed);
    Workload load("", 0);
    load.other_percent = dice.one_of({0, 50, 65, 75});
    load.read_time = dice.one_of({1, 2, 5}) * millisecond;
    const Count queues = dice.one_of({50, 200, 500});
    const Count backlog = dice.one_of({100, 250, 500});
    const Bytes message_bytes = dice.one_of({1, 5, 16}) * KiB;
    const Count prefetch = dice.one_of({1, 10, 50});
    Run run(load.add(queues, draining(message_bytes, backlog, prefetch, dice.one_of({0, 0, 1}) * millisecond)));
    while (run.totals().acknowledged < queues * backlog) run.run(10 * millisecond);
    return run.world.schedule.now() / millisecond;
}

// Consumers collect batches beside hung ones, and their broker pulls one message at a time.
Count reads_per_million_batched_messages(std::uint64_t seed) {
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
    const Counts counts = run.measure(batching, 15 * second);
    return 1'000'000 * counts.reads / std::max<Count>(counts.delivered, 1);
}

// Consumers keep receiving at a steady rate without acknowledging, so their queues cannot tell them from a very large batch.
Count reads_without_acknowledgements(std::uint64_t seed) {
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
    return run.totals().reads;
}

// Polls return only what is cached, beside busy queues that have most of the memory.
Count microseconds_per_1000_polled_messages(std::uint64_t seed) {
    constexpr Nanoseconds duration = 20 * second;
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
    return 1'000 * (duration / microsecond) / std::max<Count>(run.measure(polled, duration).acknowledged, 1);
}

} // namespace

int main() {
    const std::uint64_t first = first_seed(0);
    for (std::uint64_t seed = first; seed < first + seed_count(100); ++seed) {
        // A workload without a cost counts as 1, so that its ratio is defined.
        const auto print = [seed](const char* set, Count cost) {
            std::cout << set << " seed " << seed << '\t' << std::max<Count>(cost, 1) << '\n';
        };
        print("brokers: reads", reads_of_broker(seed));
        print("restarts: time", milliseconds_of_restart(seed));
        print("batches: reads per message", reads_per_million_batched_messages(seed));
        print("no acknowledgements: reads", reads_without_acknowledgements(seed));
        print("polls: time per message", microseconds_per_1000_polled_messages(seed));
    }
}
