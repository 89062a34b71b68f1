// Seeded loads in which a producer asks for up to 60 % of the limit, while the prefetch windows of consumers take 10 to 150 %.
//
// A *turnover* is the time in which the consumers acknowledge as many bytes as the limit has. The manual's rules need half of one
// for overtaking, and less than one for setting aside.
#ifndef QUEUECORE_TESTS_LOADS_WAITS_BESIDE_WINDOWS_HPP
#define QUEUECORE_TESTS_LOADS_WAITS_BESIDE_WINDOWS_HPP

#include "broker.hpp"
#include "producer.hpp"

namespace beside_windows {

constexpr Bytes limit = 64 * MiB;
constexpr Count measured_turnovers = 5;

struct Load {
    explicit Load(std::uint64_t seed) {
        Dice dice(seed);
        request = dice.one_of({100, 1'000, 3'000, 5'000, 10'000, 20'000, 40'000}) * 1'000;
        windows_percent = dice.one_of({10, 30, 50, 75, 90, 150});
        do {
            busy_queues = dice.one_of({1, 4, 20, 100, 400});
            messages.bytes = dice.one_of({16'000, 32'000, 64'000});
            work = dice.one_of({1, 10, 200, 5'000}) * millisecond;
            prefetch = messages_in(windows_percent) / busy_queues;
            turnover = messages_in(100) * work / busy_queues;
        } while (prefetch < 2 || prefetch > 2'000 || turnover < second / 2 || turnover > 300 * second);
        setup.limit = limit;
        setup.tick = (turnover > 20 * second ? 100 : 10) * millisecond;
        setup.groups = dice.one_of({1, 1, 2});
        setup.tenants = dice.pick({Tenants::none, Tenants::none, Tenants::one_for_all, Tenants::one_for_each});
        has_hard_limits = dice.one_in(4);
        read_time = dice.one_of({0, 1}) * millisecond;
        stall_timeout = dice.one_of({0, 6 * work + 50 * millisecond});
        topic_bytes = dice.one_of({0, 0, 0, limit * 30 / 100});
        stalled_queues = dice.one_of({0, 0, 10});
        idle_queues = dice.one_of({0, 0, 500});
        has_unread_queue = dice.one_in(2);
        has_bystanders = dice.one_in(2);
        has_small_producer = !dice.one_in(3);
    }

    Count messages_in(Count percent) const { return limit * percent / 100 / messages.bytes; }

    // The standard for a request that fits.
    Nanoseconds max_wait() const { return 2 * turnover + 20 * setup.tick + 4 * work; }

    // Whether the request fits, with 2 % to spare, beside the memory that nobody frees.
    bool fits_beside(Bytes stalled_bytes) const {
        const Bytes of_tenant = setup.tenants == Tenants::one_for_each ? limit * 9 / 10 : limit;
        return request + limit / 50 + stalled_bytes <= std::min(limit - topic_bytes, of_tenant);
    }

    Setup setup;
    Messages messages;
    Bytes request, topic_bytes;
    Count windows_percent, busy_queues, prefetch, stalled_queues, idle_queues;
    Nanoseconds work, turnover, read_time, stall_timeout;
    bool has_hard_limits, has_unread_queue, has_bystanders, has_small_producer;
};

// Returns the bytes that stalled consumers have in flight.
inline Bytes add_neighbours(Broker& broker, const Load& load) {
    broker.memory.increase(load.topic_bytes);
    const auto stalled = broker.add_many(load.stalled_queues, load.messages, 1'000);
    for (Queue* queue : stalled) queue->stall(load.messages_in(2));
    broker.add_many(load.idle_queues, load.messages);
    if (load.has_unread_queue) broker.add({MiB / 4}).push_committed(limit / MiB);
    broker.run(10 * load.setup.tick);

    Bytes stalled_bytes = 0;
    for (const Queue* queue : stalled) stalled_bytes += queue->in_flight_bytes();
    return stalled_bytes;
}

// Adds a quick consumer with a small window, and one that needs batches of 1 % of the limit. Returns the queue of the second.
inline Queue& add_bystanders(Broker& broker, const Load& load) {
    const auto queues = broker.add_many(2, load.messages, load.messages_in(300));
    const Nanoseconds between_acks = load.work / load.busy_queues;
    const Count batch = load.messages_in(1);
    queues[0]->consume_batches(10, 1, 4 * between_acks);
    queues[1]->consume_batches(batch, batch, 8 * batch * between_acks);
    return *queues[1];
}

template <Call call>
Outcome play(std::uint64_t seed) {
    const Load load(seed);
    Broker broker(load.setup);
    World& world = broker.world;
    world.disk.read_time = load.read_time;
    world.queue_options.hard_limit = load.has_hard_limits;
    broker.set_stall_timeout(load.stall_timeout);
    const Bytes stalled_bytes = add_neighbours(broker, load);

    const Count stored = load.messages_in(200 * measured_turnovers) / load.busy_queues + 200;
    const auto busy = broker.add_many(load.busy_queues, load.messages, stored);
    for (Queue* queue : busy) {
        world.schedule.after(world.dice.below(load.work), [queue, &load] { queue->consume_batches(load.prefetch, 1, load.work); });
    }
    Queue* const batches = load.has_bystanders ? &add_bystanders(broker, load) : nullptr;
    broker.run(load.turnover / 2 + load.work);
    if (batches != nullptr) batches->counts = {};

    // Windows alone never fill a broker, so `admit` would not wait. These producers outrun the disk.
    std::deque<Producer> flood;
    while (call == Call::admit && flood.size() < 20) {
        flood.emplace_back(world, broker.add().usage(), Habit{call, limit / 16, 0, world.about(load.turnover / 20)});
    }
    std::optional<Producer> small;
    if (load.has_small_producer) small.emplace(world, busy[0]->usage(), Habit{call, load.messages.bytes, load.turnover / 200});
    const Producer large(world, broker.add().usage(), {call, load.request, load.turnover, 20 * millisecond});
    broker.measure(busy, measured_turnovers * load.turnover);

    Outcome outcome = broker.outcome(busy);
    const bool fits = call == Call::admit || load.fits_beside(stalled_bytes);
    outcome.hangs = batches != nullptr && batches->counts.acknowledged == 0;
    outcome.note("batch hangs", outcome.hangs);
    outcome.note("no grant", fits && large.grants() == 0);
    outcome.note("long wait", fits && large.add_wait_to(outcome) > load.max_wait());
    outcome.note("long wait of a small producer", small && small->add_wait_to(outcome) > load.max_wait());
    return outcome;
}

} // namespace beside_windows

#endif
