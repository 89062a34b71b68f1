// Seeded ordinary loads. In each, the windows of the busy queues and 16 more messages for each of them fit easily.
#ifndef QUEUECORE_TESTS_LOADS_ORDINARY_HPP
#define QUEUECORE_TESTS_LOADS_ORDINARY_HPP

#include "broker.hpp"

namespace ordinary {

enum class Variant { plain, reserved, mixed_sizes, short_pages, two_groups, all_wake };
enum Consumers { keep_up, work_off_backlog, poll };
enum Neighbour { none, dead_letters, stalled_consumers, producers_fill_broker };

// A run has two halves of this length, and the second one is measured.
constexpr std::uint64_t seconds = 3;

struct Load {
    Load(std::uint64_t seed, Variant load_variant) : variant(load_variant) {
        Dice dice(seed);
        consumers = dice.pick({keep_up, keep_up, work_off_backlog, work_off_backlog, poll});
        neighbour = dice.pick({none, dead_letters, stalled_consumers, producers_fill_broker});
        empty_queues = dice.one_of({0, 0, 1'000, 10'000});
        credit_of_empty = dice.one_of({0, 10});
        messages.sequence_step = dice.one_of({1, 1, 50});
        messages.has_mixed_sizes = variant == Variant::mixed_sizes;
        per_second = dice.one_of({500, 3'000, 15'000});
        disk.write_time = dice.one_of({0, 1, 5, 20}) * millisecond;
        disk.commits_in_groups = !dice.one_in(2);
        disk.read_time = dice.one_of({0, 0, 1, 5}) * millisecond;
        disk.returns_short_pages = variant == Variant::short_pages;
        oldest_expire = dice.pick({false, false, false, true});
        do {
            limit = dice.one_of({64, 256, 1024}) * MiB;
            busy_queues = dice.one_of({1, 10, 100, 500});
            messages.bytes = dice.one_of({256, KiB, 4 * KiB, 16 * KiB, 64 * KiB});
            prefetch = dice.one_of({1, 10, 100, 1'000});
        } while (!fits_easily());
    }

    bool fits_easily() const {
        // Producers leave only the reserve pool, of which a quarter must do.
        const std::uint64_t room = neighbour == producers_fill_broker ? limit / 40 : limit / 5;
        const std::uint64_t uncommitted = 2 * per_second * disk.write_time / second;
        return (busy_queues * (prefetch + 16) + uncommitted) * messages.bytes <= room;
    }

    Variant variant;
    Consumers consumers;
    Neighbour neighbour;
    Messages messages;
    Disk disk;
    std::uint64_t limit, busy_queues, prefetch, per_second, empty_queues, credit_of_empty;
    bool oldest_expire;
};

inline void add_empty_queues(Broker& broker, const Load& load) {
    // `all_wake` measures how soon thousands of queues get memory, so they must not also wait for their turn to read.
    if (load.variant == Variant::all_wake) broker.set_max_reads(0);
    for (std::uint64_t i = 0; i < load.empty_queues; ++i) {
        Queue& queue = broker.add({128});
        queue.consume(load.credit_of_empty, 0);
        if (load.variant != Variant::all_wake) continue;
        broker.world.schedule.at((seconds + 1) * second, [&queue] {
            queue.push_committed(1);
            queue.consume(10, 0);
        });
        broker.world.schedule.at((seconds + 1) * second + 50 * millisecond, [&queue] { CHECK_EQUAL(queue.counts.acknowledged, 1); });
    }
}

inline void add_neighbours(Broker& broker, const Load& load) {
    constexpr Messages large{64 * KiB};
    const std::uint64_t messages_in_limit = load.limit / large.bytes;
    switch (load.neighbour) {
        case none: break;
        case dead_letters: broker.add(large).push_committed(messages_in_limit); break;
        case stalled_consumers:
            for (int i = 0; i < 20; ++i) {
                Queue& queue = broker.add(large);
                queue.stall(messages_in_limit / 100);
                queue.push_committed(messages_in_limit / 20 + 1);
            }
            break;
        case producers_fill_broker:
            for (int i = 0; i < 20; ++i) broker.add({256 * KiB}).flood();
            break;
    }
}

inline Queue& add_busy_queue(Broker& broker, const Load& load, std::size_t group) {
    const std::uint64_t per_second = std::max<std::uint64_t>(load.per_second / load.busy_queues, 10);
    const std::uint64_t stored = load.consumers == work_off_backlog ? 4 * seconds * per_second + 2 * load.prefetch : per_second / 2;
    Queue& queue = broker.add(load.messages, stored, group);
    if (load.oldest_expire) queue.expire_oldest(stored / 4);
    queue.produce(per_second, load.variant == Variant::reserved);
    if (load.consumers == poll) {
        broker.world.schedule.every(50 * millisecond, [&queue, &load] { queue.poll(load.prefetch); });
    } else {
        queue.consume(load.prefetch, second / per_second / (load.consumers == keep_up ? 4 : 1));
    }
    return queue;
}

inline Outcome run_busy_queues(Broker& broker, const Load& load) {
    std::vector<Queue*> busy;
    for (std::uint64_t i = 0; i < load.busy_queues; ++i) busy.push_back(&add_busy_queue(broker, load, i + 1));
    broker.run(seconds * second);
    broker.measure(busy, seconds * second);
    return broker.outcome(busy);
}

// The busy queues need at most one read for 8 messages, and 80 % of the throughput that they have alone with unlimited memory.
template <Variant variant>
Outcome play(std::uint64_t seed) {
    const Load load(seed, variant);
    Broker shared(load.limit, variant == Variant::two_groups ? 2 : 1);
    shared.world.disk = load.disk;
    add_empty_queues(shared, load);
    add_neighbours(shared, load);
    shared.run(100 * millisecond);
    Outcome outcome = run_busy_queues(shared, load);

    Broker alone(MiB * MiB, 1);
    alone.world.disk = load.disk;
    alone.world.reads_ahead = false; // a full broker does not read ahead, so the standard stays the same
    const Count delivered = outcome.counts.acknowledged, delivered_alone = run_busy_queues(alone, load).counts.acknowledged;
    outcome.note("slow or short pages", outcome.counts.reads * 8 > delivered || delivered * 10 < delivered_alone * 8);
    return outcome;
}

} // namespace ordinary

#endif
