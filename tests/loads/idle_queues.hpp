// Seeded workloads in which 5 to 60 queues go idle in every tick. Trimming their buffers must keep up with that.
#ifndef QUEUECORE_TESTS_LOADS_IDLE_QUEUES_HPP
#define QUEUECORE_TESTS_LOADS_IDLE_QUEUES_HPP

#include "../harness/runs.hpp"
#include "broker.hpp"
#include "counting_allocator.hpp"

namespace idle_queues {

constexpr Count ticks_until_idle = 100;
constexpr Bytes planned_when_busy = 9 * KiB; // as in the manual

inline void run(std::uint64_t seed) {
    Dice dice(seed);
    const Count queues_per_tick = dice.one_of({5, 30, 45, 60});
    const Count period_ticks = dice.one_of({600, 1'000});
    const Count burst = dice.one_of({20, 50, 70});
    const Count stalled = dice.one_of({0, 10, 100});
    const Messages messages{dice.one_of({100, 4'000})};
    CountingAllocator allocator;
    Setup setup{1'024 * MiB};
    setup.tenants = dice.pick({Tenants::none, Tenants::one_for_all});
    setup.group_options.allocator = allocator.callbacks();

    Broker broker(setup);
    for (Queue* queue : broker.add_many(stalled, messages, burst)) queue->stall(burst);
    const auto queues = broker.add_many(queues_per_tick * period_ticks, messages);
    for (Count i = 0; i < queues.size(); ++i) {
        queues[i]->push_committed(burst);
        queues[i]->stall(burst);
        queues[i]->acknowledge_oldest(burst);
        CHECK_EQUAL(queues[i]->counts.acknowledged, burst);
        if ((i + 1) % queues_per_tick == 0) broker.run(setup.tick);
    }

    const Bytes under_load = allocator.bytes;
    broker.run(10'000 * setup.tick);
    const Bytes when_all_are_idle = allocator.bytes;
    const Count busy = queues_per_tick * ticks_until_idle;
    print_run(seed, {{"bookkeeping_kib", under_load / KiB},
                     {"planned_kib", (when_all_are_idle + busy * planned_when_busy) / KiB},
                     {"queues", queues.size()},
                     {"per_tick", queues_per_tick},
                     {"burst", burst}});
}

} // namespace idle_queues

#endif
