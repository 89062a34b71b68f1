// The promises of docs/at-the-limit.md and docs/usage.md, in brokers that keep their bodies.
#include "case.hpp"

namespace {

constexpr Messages small{4 * KiB};

// Returns false once ten minutes pass without a delivery to a queue that has not completed three batches.
bool completes_three_batches(Broker& broker, const std::vector<Queue*>& queues, Count batch) {
    const auto progress = [&] {
        Count sum = 0;
        for (const Queue* queue : queues) sum += queue->counts.acknowledged >= 3 * batch ? 10 * batch : queue->counts.delivered;
        return sum;
    };
    for (Count idle_seconds = 0; progress() < 10 * batch * queues.size();) {
        const Count before = progress();
        broker.run(second);
        idle_seconds = progress() == before ? idle_seconds + 1 : 0;
        if (idle_seconds == 600) return false;
    }
    return true;
}

void expect_no_fault(bool (*keeps_promise)(std::uint64_t seed), const auto& all_seeds) {
    Count faults = 0;
    for (const std::uint64_t seed : all_seeds) {
        restart_timeout();
        if (keeps_promise(seed)) continue;
        std::cout << "seed " << seed << " fails\n";
        faults += 1;
    }
    expect({faults, 0, "brokers that break the promise"});
}

// ---- Batches at a full broker

// Each bit of `kinds` adds one kind of queue that competes for the reserve.
void add_neighbours(Broker& broker, Count kinds) {
    World& world = broker.world;
    const auto add_busy = [&](Count count, Bytes bytes, Count prefetch) {
        for (Queue* queue : broker.add_many(count, {bytes}, 5'000)) {
            world.schedule.after(world.dice.below(second), [queue, prefetch] { queue->consume(prefetch, 500 * millisecond); });
        }
    };
    if ((kinds & 1U) != 0) add_busy(100, 4 * KiB, 5);
    if ((kinds & 2U) != 0) add_busy(30, 128 * KiB, 1); // their single messages exceed the reserve
    if ((kinds & 4U) != 0) add_busy(2, 32 * KiB, 500);
    // These consumers take a message twice, and leave.
    for (Queue* queue : broker.add_many((kinds & 8U) != 0 ? 1'500 : 0, {512}, 50)) {
        for (const Count at : {1, 2}) world.schedule.after(at * second, [queue] { queue->poll(1); });
    }
    // The disk is full until a batch is deleted, so these writes do not complete.
    for (Queue* queue : broker.add_many((kinds & 16U) != 0 ? 20 : 0, small)) {
        queue->consume(10, millisecond);
        for (Count i = 0; i < 50; ++i) queue->write(1'000 * hour);
    }
}

// Batches of up to 4.5 % of the limit in total must complete, whatever the other clients do.
bool batches_complete(std::uint64_t seed) {
    Dice dice(seed);
    const Setup setup{16 * MiB, dice.one_of({1, 1, 2, 3}), dice.pick({Tenants::none, Tenants::none, Tenants::one_for_all}),
                      100 * millisecond};
    Broker broker(setup);
    World& world = broker.world;
    world.disk.read_time = dice.one_of({0, 5}) * millisecond;
    const auto messages_in = [&](Count per_1000) { return setup.limit * per_1000 / 1'000 / small.bytes; };

    // These consumers hang before the broker is full, so they borrow nothing.
    const Count hung = dice.one_of({0, 1, 10}), window = messages_in(400) / std::max<Count>(hung, 1);
    for (Queue* queue : broker.add_many(hung, small, window)) queue->stall(window);
    if (dice.one_in(4)) {
        // This one keeps asking for a second message, which is larger than the reserve.
        Queue& queue = broker.add({setup.limit / 8}, 1);
        queue.stall(2);
        world.schedule.after(2 * second, [&queue] { queue.push_committed(1); });
    }
    broker.run(second);
    broker.memory.increase(setup.limit * dice.one_of({95, 100}) / 100 - broker.memory.bytes());

    const Count neighbours = dice.below(64);
    add_neighbours(broker, neighbours);
    std::optional<Producer> hopeless;
    if ((neighbours & 32U) != 0) {
        hopeless.emplace(world, broker.memory, Habit{Call::reserve, setup.limit * 7 / 10, hour});
        CHECK(!broker.memory.try_reserve(setup.limit / 2));
    }
    broker.run(5 * second);

    const Count count = dice.one_of({1, 3}), per_1000 = dice.one_of({5, 20, 45}), batch = messages_in(per_1000) / count;
    const auto queues = broker.add_many(count, small, 3 * batch);
    for (Queue* queue : queues) queue->consume_batches(batch, batch, 100 * millisecond);
    return completes_three_batches(broker, queues, batch);
}

// The group of 0.3.0 hangs in a few of these brokers, including the last three.
TEST_CASE("engine_batches_below_five_percent_complete_beside_any_neighbours") {
    expect_no_fault(batches_complete, seeds(20, 300));
    expect_no_fault(batches_complete, std::initializer_list<std::uint64_t>{76, 1'003, 1'019});
}

// Twenty consumers take all that they can get, and acknowledge one message per tick.
void complete_batch_beside_busy_consumers(Count batch) {
    Broker broker(16 * MiB, 1);
    broker.memory.increase(16 * MiB);
    for (Queue* queue : broker.add_many(20, {KiB}, 25'000)) queue->consume(1'000, 10 * millisecond);
    Queue& queue = broker.add({KiB}, batch);
    queue.max_per_pull = 1;
    queue.stall(batch);
    broker.run_until([&] { return queue.counts.delivered == batch; }, 200 * second);
    expect({broker.world.schedule.now() / millisecond, 20'000, "ms"});
}
TEST_CASE("batch_of_one_percent_beside_busy_consumers") { complete_batch_beside_busy_consumers(163); }
TEST_CASE("batch_of_almost_five_percent_beside_busy_consumers") { complete_batch_beside_busy_consumers(737); }

// ---- A queue's own limit

// The queue receives new messages meanwhile, and may exceed its limit by one message.
bool batch_below_mark_completes(std::uint64_t seed) {
    Dice dice(seed);
    Broker broker(Setup{64 * MiB, 1, Tenants::none, 100 * millisecond});
    broker.world.disk.read_time = dice.one_of({0, 5, 500}) * millisecond;
    broker.world.queue_options.limit_bytes = MiB;
    const Count batch = dice.one_of({30, 50, 65, 69}) * MiB / 100 / small.bytes;
    Queue& queue = broker.add(small, dice.one_of({0, 100, 1'000}));
    const Nanoseconds write_time = dice.one_of({0, 5, 500}) * millisecond;
    Bytes peak = 0;
    broker.world.schedule.every(10 * millisecond, [&] {
        queue.write(write_time);
        peak = std::max<Bytes>(peak, queue.stats().bytes);
    });
    queue.consume_batches(batch * dice.one_of({1, 2}), batch, 100 * millisecond);
    return completes_three_batches(broker, {&queue}, batch) && peak <= MiB + small.bytes;
}
TEST_CASE("batches_below_the_high_water_mark_complete") { expect_no_fault(batch_below_mark_completes, seeds(30, 300)); }

// The consumer has more credit than the limit has room, so each acknowledgement could pay for a read of one message.
Result reads_at_own_limit(Bytes limit, std::uint32_t high_percent, Count max_reads) {
    constexpr Count messages = 100'000;
    Broker broker(1'024 * MiB, 1);
    broker.world.queue_options.limit_bytes = limit;
    broker.world.queue_options.high_percent = high_percent;
    Queue& queue = broker.add({KiB}, messages);
    queue.consume(messages, 10 * microsecond);
    CHECK(broker.run_until([&] { return queue.counts.acknowledged == messages; }, hour));
    return {queue.counts.reads, max_reads, "reads"};
}

// A page that starts below the mark may fill the limit. Pages of 200 messages need 500 reads.
TEST_CASE("pages_below_the_high_water_mark_are_whole") {
    expect(reads_at_own_limit(256 * KiB, 70, 1'300));
    expect(reads_at_own_limit(MiB, 70, 505));
    expect(reads_at_own_limit(16 * MiB, 70, 505));
    expect(reads_at_own_limit(MiB, 100, 1'000));
}

// ---- Watermarks

// Producers count their unfinished writes in the memory tracker, pause at 80 % and resume below 60 %. In the second half of
// the run, they outrun the disk. The usage must stay below 100 %, and no pause may last 5 s.
bool watermarks_bound_usage_and_pauses(std::uint64_t seed) {
    constexpr Messages messages{4'000};
    Dice dice(seed);
    Broker broker(Setup{16 * MiB, dice.one_of({1, 2})});
    Schedule& schedule = broker.world.schedule;
    const Count topic_percent = dice.one_of({0, 40, 55}), stalled = dice.one_of({10, 100});
    broker.memory.increase(16 * MiB * topic_percent / 100);
    std::vector<Queue*> queues = broker.add_many(stalled, messages);
    for (Queue* queue : queues) queue->stall(1);
    for (Queue* queue : broker.add_many(dice.one_of({0, 10}), messages)) queues.emplace_back(queue)->consume(10, millisecond);

    Count accepted = 0;
    int peak_percent = 0;
    Nanoseconds disk_busy_until = 0, longest_pause = 0;
    std::optional<Nanoseconds> paused_at;
    schedule.every(millisecond / 2, [&] {
        const Nanoseconds now = schedule.now();
        peak_percent = std::max(peak_percent, broker.memory.percent());
        longest_pause = std::max(longest_pause, now - paused_at.value_or(now));
        if (paused_at) return;
        broker.memory.increase(messages.bytes);
        disk_busy_until = std::max(disk_busy_until, now) + (now < 15 * second ? millisecond / 4 : millisecond);
        schedule.at(disk_busy_until, [&, queue = queues[accepted++ % queues.size()]] {
            broker.memory.decrease(messages.bytes);
            queue->push_committed(1);
        });
        if (broker.memory.is_below(80)) return;
        paused_at = now;
        broker.memory.notify_below(60, [&](qc_status /*status*/) { paused_at.reset(); });
    });
    broker.run(30 * second);
    return longest_pause > 0 && longest_pause < 5 * second && peak_percent < 100;
}
TEST_CASE("watermarks_hold_back_producers_that_outrun_the_disk") { expect_no_fault(watermarks_bound_usage_and_pauses, seeds(6, 50)); }

} // namespace
