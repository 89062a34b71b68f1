// Seeded workloads that measure what consumers pay when their prefetch windows shrink for a large reservation.
#ifndef QUEUECORE_TESTS_LOADS_SHRINKING_WINDOWS_HPP
#define QUEUECORE_TESTS_LOADS_SHRINKING_WINDOWS_HPP

#include "broker.hpp"

namespace shrinking_windows {

// The choices that both families share.
struct Load {
    explicit Load(Dice& dice) {
        setup.limit = dice.one_of({32, 64}) * MiB;
        setup.groups = dice.one_of({1, 1, 2});
        setup.tenants = dice.pick({Tenants::none, Tenants::none, Tenants::one_for_all, Tenants::one_for_each});
        messages.bytes = dice.one_of({8, 16, 32}) * KiB;
        read_time = dice.one_of({0, 1}) * millisecond;
        turnover_ticks = dice.one_of({100, 200, 400});
    }

    Bytes bytes_in(Count percent) const { return setup.limit * percent / 100; }
    Count messages_in(Count percent) const { return bytes_in(percent) / messages.bytes; }

    // Adds consumers with backlogs, whose prefetch windows add up to a percentage of the limit.
    std::vector<Queue*> add_consumers(Broker& broker, Count count, Count windows_percent) const {
        auto queues = broker.add_many(count, messages, messages_in(2'000) / count);
        for (Queue* queue : queues) queue->stall(messages_in(windows_percent) / count);
        return queues;
    }

    // Lets them acknowledge for some ticks.
    void work(Broker& broker, const std::vector<Queue*>& queues, Count ticks) const {
        const Count per_tick = std::max<Count>(messages_in(100) / turnover_ticks / queues.size(), 1);
        for (Count tick = 0; tick < ticks; ++tick) {
            for (Queue* queue : queues) queue->acknowledge_oldest(per_tick);
            broker.run(setup.tick);
        }
    }

    Setup setup;
    Messages messages;
    Nanoseconds read_time;
    Count turnover_ticks; // in which the consumers acknowledge as many bytes as the limit has
};

// A large reservation times out, consumers stall at that moment, and producers then keep the broker full. Another
// queue's batches of 1 % of the limit must still complete.
inline Outcome play_stall(std::uint64_t seed) {
    Dice dice(seed);
    const Load load(dice);
    const Count stalled = dice.one_of({1, 2, 3, 4, 8});
    const Count windows_percent = dice.one_of({60, 70, 80});
    const Bytes request_bytes = load.bytes_in(dice.one_of({45, 50, 70}));
    const Count timeout_ticks = dice.one_of({5, 20, 60, 200});
    const Count ticks_until_full = dice.one_of({0, 2, 150});

    Broker broker(load.setup);
    broker.world.disk.read_time = load.read_time;
    Queue& batches = broker.add(load.messages, load.messages_in(500));
    for (Queue* queue : broker.add_many(dice.one_of({5, 20, 50}), load.messages, 200)) queue->stall(1);
    const auto consumers = load.add_consumers(broker, stalled, windows_percent);
    broker.run(20 * load.setup.tick);

    queuecore::Usage& producer = broker.add().usage();
    const auto request = producer.reserve_async(request_bytes, [](qc_status status) { CHECK_EQUAL(status, QC_OK); });
    CHECK(broker.memory.stats().waiting > 0);
    load.work(broker, consumers, timeout_ticks);
    if (!producer.cancel(request)) producer.decrease(request_bytes);

    const auto fill = [&] {
        while (producer.try_reserve(load.messages.bytes)) {}
    };
    if (ticks_until_full > 0) broker.run(ticks_until_full * load.setup.tick);
    fill();
    broker.world.schedule.every(load.setup.tick, fill);
    broker.run(10 * load.setup.tick);
    const Count batch = load.messages_in(1);
    batches.consume_batches(batch, batch, 2 * load.setup.tick);
    broker.run(300 * load.setup.tick);

    const Counts counts = broker.measure({&batches}, 200 * load.setup.tick);
    Outcome outcome = broker.outcome({&batches});
    outcome.hangs = counts.acknowledged == 0;
    outcome.note("batch hangs", outcome.hangs);
    return outcome;
}

// A producer of large messages outruns the disk. Each completed write makes room for its next message, so it never
// starves, and the consumers should keep reading large pages.
inline Outcome play_slow_disk(std::uint64_t seed) {
    Dice dice(seed);
    const Load load(dice);
    const Count request_percent = dice.one_of({6, 10, 20});
    const Count windows_percent = dice.one_of({5, 10, 30});
    const Count write_ticks = dice.one_of({5, 20, 50, 300});

    Broker broker(load.setup);
    broker.world.disk.read_time = load.read_time;
    for (Queue* queue : broker.add_many(dice.one_of({0, 0, 4}), load.messages, 200)) queue->stall(load.messages_in(1));
    const auto consumers = load.add_consumers(broker, dice.one_of({1, 4, 10}), windows_percent);
    load.work(broker, consumers, 20);

    queuecore::Usage& producer = broker.add().usage();
    Count requests = 0, grants = 0, writes = 0;
    broker.world.schedule.every(load.setup.tick, [&] {
        if (requests > grants) return;
        requests += 1;
        producer.reserve_async(load.bytes_in(request_percent), [&](qc_status status) { grants += status == QC_OK; });
    });
    broker.world.schedule.every(write_ticks * load.setup.tick, [&] {
        if (writes == grants) return;
        writes += 1;
        producer.decrease(load.bytes_in(request_percent));
    });
    load.work(broker, consumers, 1'000);
    producer.stop();
    CHECK(writes > 0);
    CHECK(requests < 500); // the producer has waited for most of the time

    Outcome outcome = broker.outcome(consumers);
    outcome.note("short pages", outcome.counts.reads * 8 > outcome.counts.acknowledged);
    return outcome;
}

} // namespace shrinking_windows

#endif
