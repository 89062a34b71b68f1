// The memory that no tracker counts, against "Plan the memory" in docs/tuning.md.
#include "case.hpp"
#include "heap.hpp"

namespace {

constexpr Bytes planned_when_busy = 9 * KiB;

// A queue with a limit has a tracker of its own.
TEST_CASE("idle_queues_with_trackers") {
    constexpr Count queues = 2'000;
    Broker broker(1'024 * MiB, 1);
    queuecore::Store& store = broker.add();
    qc_queue_options options{};
    options.limit_bytes = MiB;
    const Bytes heap = heap_bytes();
    for (Count i = 0; i < queues; ++i) broker.first_group().add_queue(store, options);
    expect({(heap_bytes() - heap) / queues, is_new_engine() ? Bytes{1'900} : Bytes{2'560}, "bytes per idle queue"});
}

// Each of many queues has had a burst, and is empty again.
TEST_CASE("idle_queues_after_burst") {
    constexpr Count queues = 5'000;
    Broker broker(1'024 * MiB, 1);
    queuecore::Store& store = broker.add();
    queuecore::Group& group = broker.first_group();
    const Bytes heap = heap_bytes();
    for (Count i = 0; i < queues; ++i) {
        const qc_queue_id queue = group.add_queue(store);
        for (Sequence sequence = 1; sequence <= 300; ++sequence) CHECK(group.push(queue, {sequence, 0, 100, 0}));
        for (qc_message message; group.pull(queue, &message, 1) > 0;) CHECK(group.ack(queue, message.sequence));
        group.consumers_left(queue);
    }
    expect({(heap_bytes() - heap) / queues, 8 * KiB, "bytes per idle queue"});
}

// A consumer leaves one message in 100 unacknowledged.
TEST_CASE("heap_of_ack_holes") {
    constexpr Count holes = 20'000;
    Broker broker(64 * MiB, 1);
    Queue& queue = broker.add({256}, 100 * holes);
    const Bytes heap = heap_bytes();
    queue.leave_ack_holes(100);
    CHECK_EQUAL(queue.table.in_flight(), holes);
    expect({(heap_bytes() - heap) / holes, 2 * QC_MESSAGE_OVERHEAD_BYTES, "uncounted bytes per message in flight"});
}

// Five to 60 queues go idle in every tick, and freeing their buffers must keep up with that.
void go_idle_continuously(std::uint64_t seed) {
    constexpr Count ticks_until_idle = 100;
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
    const Bytes planned = allocator.bytes + queues_per_tick * ticks_until_idle * planned_when_busy;
    expect({under_load / KiB, planned / KiB, "KiB of bookkeeping"});
}
TEST_CASE("seeded_queues_that_go_idle_stay_within_the_plan") { std::ranges::for_each(seeds(2, 8), go_idle_continuously); }

// Only overlapping writes need a list. If each tick freed all of those lists, every queue would allocate in every tick.
TEST_CASE("writes_to_quiet_queues") {
    CountingAllocator allocator;
    Setup setup;
    setup.group_options.allocator = allocator.callbacks();
    Broker broker(setup);
    broker.memory.increase(setup.limit * 80 / 100);
    const auto queues = broker.add_many(1'000, {100});
    broker.world.schedule.every(setup.tick, [&] {
        for (Queue* queue : queues) {
            queue->write(millisecond);
            queue->write(millisecond);
        }
    });
    broker.run(200 * setup.tick);
    allocator.allocations = 0;
    broker.run(200 * setup.tick);
    CHECK(allocator.bytes > 0);
    expect({allocator.allocations / 200, 500, "allocations per tick in 1,000 queues"});
}

} // namespace
