// Queues that compete for memory: each must get pages that suit its consumers, whatever its neighbours do. The comments say
// which part of today's weighted quotas a workload depends on.
#include "case.hpp"
#include "paging_workloads.hpp"

#include <list>

namespace {

using paging::Clients;
using paging::draining;
using paging::Workload;
using Run = paging::Run<queuecore::Group>;

constexpr Count page_messages = 200;

// The minimum is 3,000 reads. Without weights, it takes 22,000.
TEST_CASE("drain_beside_hung") { expect_near({play(paging::drain_beside_hung()).counts.reads, 3'300, "reads"}); }

// All weights are the same, so only the larger pages help. Pages of one quota need 35,000 reads.
TEST_CASE("equally_slow_consumers_do_not_cause_many_small_reads") {
    expect_near({play(paging::slow_consumers()).counts.reads, 20'000, "reads"});
}

// If quotas were proportional to the rates, the ten fast queues would take far more than they can use.
TEST_CASE("slow_among_fast") {
    Workload load("", 40);
    load.add(3'000, draining(KiB, 1'000, 1, second)).add(10, draining(KiB, 50'000, 10, millisecond));
    expect_near({play(load).counts.reads, 10'000, "reads"});
}

// If released messages always counted in the window, each page would have the size of the prefetch, and be evicted on arrival.
TEST_CASE("large_prefetch") {
    const Counts counts = play(paging::large_prefetch()).counts;
    expect_near({100 * counts.loaded / counts.delivered, 150, "rows per 100 deliveries"});
}

// The broker stays above 85 %, so every tick evicts. That must leave the busy queues their larger quotas.
TEST_CASE("evictions_beside_hung") {
    Workload load("", 20);
    load.other_percent = 70;
    Run run(load.add(2'000, paging::hung()).add(10, draining(4 * KiB, 20'000, 10, millisecond, 3 * second)));
    run.run(5 * second);
    const Counts counts = run.measure(run.last(10), 10 * second);
    RULE(CHECK(run.first_group().stats().evicted > 0));
    expect_near({counts.reads, counts.delivered / 40, "reads"});
}

// Many consumers are fast at first, and then hang or become slow. A queue that starts afterwards needs their memory.
template <Nanoseconds later_work>
Result beside_formerly_fast() {
    Workload load("", 0);
    load.other_percent = 70;
    Run run(load.add(300, draining(16 * KiB, 1'000, 0, 0)).add(1, draining(16 * KiB, 10'000, 1, 10 * millisecond, 6 * second)));
    Schedule& schedule = run.world.schedule;
    for (std::size_t i = 0; i < 300; ++i) {
        Queue* queue = run.queues[i];
        queue->consume(1, 10 * millisecond);
        schedule.every(later_work, 2 * second + i * millisecond, [queue] { queue->pause(later_work); });
    }
    run.run(10 * second);
    const Counts counts = run.measure(run.last(1), 20 * second);
    return {counts.reads, counts.delivered / 25, "reads"};
}
TEST_CASE("beside_consumers_that_hang_at_full_speed") { expect_near(beside_formerly_fast<never>()); }
TEST_CASE("beside_consumers_that_slow_down") { expect_near(beside_formerly_fast<500 * millisecond>()); }

// The quota of an average queue has no room for a second page.
TEST_CASE("read_ahead_beside_hung") {
    Workload load("", 0);
    load.read_time = 20 * millisecond;
    Run run(load.add(200, paging::hung()).add(1, draining(KiB, 100'000, 32, 100 * microsecond)));
    run.queues.back()->set_read_ahead(true);
    run.run(3 * second);
    const Count percent = run.measure(run.last(1), 5 * second).acknowledged / 500;
    expect_near({100 - std::min<Count>(percent, 100), 15, "% of the throughput lost"});
}

// Measures the time that a restarted broker takes to drain.
Result drain_time(const Workload& load, Count max_ms) {
    Count messages = 0;
    for (const Clients& clients : load.queues) messages += clients.work == never ? 0 : clients.backlog;
    Run run(load);
    run.run_until([&] { return run.totals().acknowledged == messages; }, 10 * max_ms * millisecond);
    return {run.world.schedule.now() / millisecond, max_ms, "ms"};
}

// If pages had four quotas above 85 % too, the reservations of the waiting reads would fill the broker.
TEST_CASE("drain_without_read_limit") {
    Workload load("", 0);
    load.max_reads = 0;
    expect_near(drain_time(load.add(3'000, draining(KiB, 200, 1, 0)), 18'000));
}

// Here they would keep the usage above 90 %, where a first page has only what the pull asks for.
TEST_CASE("drain_of_short_backlogs_beside_other_memory") {
    Workload load("", 0);
    load.limit = 128 * MiB;
    load.other_percent = 80;
    load.read_time = 5 * millisecond;
    while (load.queues.size() < 2'800) load.add(19, draining(KiB, 50, 1, 0)).add(1, draining(KiB, 50, 1, never));
    expect_near(drain_time(load, 5'300));
}

// ---- Brokers in which weights alone do badly

// Pages of four quotas are evicted before their delivery, and the store has to read their rows twice.
TEST_CASE("drain_with_evicted_pages") {
    Workload load("", 0);
    load.other_percent = 65;
    load.read_time = millisecond;
    expect_near(drain_time(load.add(200, draining(5 * KiB, 250, 10, 0)), 440));
}

// These consumers earn no weight until they acknowledge, and their pulls do not tell how many messages they need.
TEST_CASE("batches_that_are_pulled_one_by_one") {
    Workload load("", 0);
    Run run(load.add(2'000, paging::hung()).add(200, draining(16 * KiB, 2'000, 0, 0)));
    run.run(2 * second);
    for (Queue* queue : run.last(200)) {
        queue->max_per_pull = 1;
        queue->consume_batches(100, 100, 5 * second);
    }
    const Counts counts = run.measure(run.last(200), 30 * second);
    expect_near({10'000 * counts.reads / std::max<Count>(counts.delivered, 1), 600, "reads per 10,000 messages"});
}

// Lets each queue poll for 50 messages every two seconds, at a random time within `spread`. Such a poll does not wait for a
// read, so it gets only what is cached, and its queue has the lowest weight between polls.
void start_polls(Run& run, const std::vector<Queue*>& queues, Nanoseconds spread) {
    for (Queue* queue : queues) run.world.schedule.every(2 * second, run.world.dice.below(spread), [queue] { queue->poll(50); });
}

void check_polls(Nanoseconds spread) {
    Workload load("", 0);
    load.other_percent = 70;
    Run run(load.add(50, draining(KiB, 20'000, 10, 2 * millisecond)).add(200, draining(KiB, 2'000, 0, 0)));
    const std::vector<Queue*> polled = run.last(200);
    start_polls(run, polled, spread);
    const Count missed = 150'000 - run.measure(polled, 30 * second).acknowledged;
    expect({missed, 120'000, "of 150,000 messages not received"});
    RULE(CHECK_AT_MOST(missed, 95'000));
}
TEST_CASE("polls_that_do_not_wait_for_a_read") { check_polls(2 * second); }
// Most of their reads have to wait for the read limit, and start only after the poll has ended.
TEST_CASE("polls_that_arrive_together") { check_polls(millisecond); }

// Together, the windows of these polls are three times the limit.
TEST_CASE("polls_do_not_shorten_the_pages_of_busy_queues") {
    Workload load("", 0);
    load.other_percent = 50;
    Run run(load.add(1'000, draining(4 * KiB, 2'000, 0, 0)).add(10, draining(KiB, 6'000, 10, 4 * millisecond)));
    start_polls(run, {run.queues.begin(), run.queues.begin() + 1'000}, 2 * second);
    const Counts counts = run.measure(run.last(10), 20 * second);
    expect_near({counts.reads, counts.delivered / 100, "reads"});
}

// The busy queues lag by less than 1 MiB, and have no backlog. Without a claim, their weights would let them keep their caches.
TEST_CASE("producer_beside_lagging_queues") {
    Setup setup;
    Broker broker(setup);
    broker.world.queue_options.lazy_dispatch = 1;
    for (Queue* queue : broker.add_many(100, {KiB}, 1'000)) queue->stall(1);
    for (Queue* queue : broker.add_many(45, {KiB})) {
        queue->consume(2, 10 * millisecond);
        queue->push_committed(900);
        broker.world.schedule.every(10 * millisecond, [queue] { queue->push_committed(1); });
    }
    broker.run(5 * second);
    expect_near(wait_of(broker, broker.memory, Call::reserve, setup.limit * 4 / 10, 100 * millisecond));
}

// Returns how long a large reservation waits in a seeded variation of that broker.
Nanoseconds wait_beside_lagging_queues(std::uint64_t seed) {
    Dice dice(seed);
    const Setup setup;
    Broker broker(setup);
    broker.world.queue_options.lazy_dispatch = dice.one_of({0, 1});
    for (Queue* queue : broker.add_many(dice.one_of({0, 100, 500}), {KiB}, 1'000)) queue->stall(1);
    const Nanoseconds work = dice.one_of({5, 10, 50}) * millisecond;
    const Count lag = dice.one_of({600, 900, 1'000});
    for (Queue* queue : broker.add_many(dice.one_of({30, 45, 55}), {KiB})) {
        queue->consume(2, work);
        queue->push_committed(lag);
        broker.world.schedule.every(work, [queue] { queue->push_committed(1); });
    }
    broker.run(3 * second);
    const Producer producer(broker.world, broker.memory, {Call::reserve, setup.limit * dice.one_of({30, 40, 60}) / 100, hour});
    while (producer.grants() == 0 && producer.longest_wait() < 30 * second) broker.run(100 * millisecond);
    return producer.longest_wait();
}

// The rule for large caches was chosen on seeds below 100.
TEST_CASE("large_reservations_do_not_wait_for_lagging_queues") {
    Nanoseconds longest_wait = 0;
    for (const std::uint64_t seed : seeds(10, 200, 1'000)) {
        restart_timeout();
        const Nanoseconds wait = wait_beside_lagging_queues(seed);
        if (wait > second) std::cout << "seed " << seed << " waits " << wait / millisecond << " ms\n";
        longest_wait = std::max(longest_wait, wait);
    }
    expect({longest_wait / millisecond, 1'000, "ms of waiting"});
}

// ---- A queue that wakes up

// It has the lowest weight, and a consumer that asks for one message at a time. 100 others have long been busy.
template <Nanoseconds tick, bool reclaims = true>
Result time_until_whole_pages() {
    Workload load("", 0);
    load.other_percent = 50;
    load.tick = tick;
    load.reclaims = reclaims;
    load.add(2'000, paging::hung()).add(100, draining(KiB, 30'000, 10, 2 * millisecond));
    Run run(load.add(1, draining(KiB, 30'000, 1, 0, 15 * second)));
    run.run(15 * second);
    CHECK(!run.memory.is_below(70));
    for (Count ms = 0; ms < 20'000; ms += 10) {
        const Counts counts = run.measure(run.last(1), 10 * millisecond);
        if (counts.reads == 0 || counts.loaded < counts.reads * page_messages) continue;
        CHECK(ms > 10);
        return {ms, 3'000, "ms"};
    }
    return {20'000, 3'000, "ms"};
}
TEST_CASE("rule_time_until_whole_pages") { expect(time_until_whole_pages<10 * millisecond>()); }
TEST_CASE("rule_time_until_whole_pages_without_reclaiming") { expect(time_until_whole_pages<10 * millisecond, false>()); }
TEST_CASE("rule_time_until_whole_pages_with_slow_ticks") { expect(time_until_whole_pages<100 * millisecond>()); }

// ---- The guarantees

// A seeded broker within the manual's conditions for progress. The harness checks the order of every delivery.
class MixedBroker {
  public:
    explicit MixedBroker(std::uint64_t seed) : dice_(seed), broker_(choose_setup()) {
        World& world = broker_.world;
        world.disk.read_time = dice_.one_of({0, 1, 5}) * millisecond;
        world.queue_options.hard_limit = dice_.one_in(3) ? 1 : 0;
        world.reads_ahead = dice_.one_in(3);
        broker_.set_reclaim_percent(dice_.pick({0, 20}));
        // A full broker guarantees progress neither to batches beside hung consumers, nor to queues with a hard limit.
        other_percent_ = world.queue_options.hard_limit != 0 ? dice_.one_of({0, 40}) : dice_.one_of({0, 0, 40, 80, 100});
        broker_.memory.increase(broker_.memory.limit() * other_percent_ / 100);
        broker_.set_max_reads(dice_.one_of({0, 2, 16}));
        for (Count left = dice_.one_of({0, 30, 300}); left > 0; --left) add_queue(KiB, 500).stall(1 + dice_.below(10));
        for (Count left = dice_.one_of({0, 3}); left > 0; --left) add_queue(16 * KiB, 0).push_committed(small_limit / (16 * KiB));
        for (Count left = dice_.one_of({3, 20, 60}); left > 0; --left) add_worker();
        world.schedule.every(step, [this] { observe(); });
    }

    // Returns the longest time that a working consumer has gone without a delivery, apart from its own pauses.
    Nanoseconds longest_wait() {
        while (!workers_.empty() && longest_wait_ < hour / 60) broker_.run(second);
        if (!has_had_pressure_) CHECK_EQUAL(broker_.first_group().stats().evicted, 0);
        return longest_wait_;
    }

  private:
    static constexpr Bytes small_limit = 8 * MiB, largest_message = 16 * KiB;
    static constexpr Nanoseconds step = 10 * millisecond;

    struct Worker {
        Queue* queue;
        Count messages;
        Nanoseconds own_pause;
        Nanoseconds busy_until;
        Count delivered = 0;
    };

    Setup choose_setup() {
        Setup setup{dice_.one_in(10) ? 100 * small_limit : small_limit};
        setup.groups = dice_.one_of({1, 2, 3});
        setup.tenants = dice_.pick({Tenants::none, Tenants::one_for_all, Tenants::one_for_each});
        setup.tick = dice_.one_of({10, 100}) * millisecond;
        return setup;
    }

    Queue& add_queue(Bytes message_bytes, Count stored) {
        queue_count_ += 1;
        return broker_.add({message_bytes, 1, dice_.one_in(3) && message_bytes > KiB}, stored, dice_.below(6));
    }

    // Workers start at different times, so the late ones meet queues with high weights.
    void add_worker() {
        const Count kind = dice_.below(other_percent_ < 80 ? 5 : 3), messages = kind == 0 ? 3'000 : 600;
        Queue& queue = add_queue(dice_.one_of({200, KiB, largest_message}), messages);
        const Nanoseconds start = dice_.below(3 * second);
        const Nanoseconds pause = (kind == 4 ? 1'500 : dice_.one_of({20, 200})) * millisecond;
        workers_.push_back({&queue, messages, kind == 0 ? 0 : pause * 5 / 4, start});
        broker_.world.schedule.at(start, [this, &queue, kind, pause] {
            switch (kind) {
                case 0: return queue.consume(20, 0);
                case 1: return queue.consume(1, pause / 10, 50);
                case 2: return broker_.world.schedule.every(pause, 0, [&queue] { queue.poll(20); });
                case 3: return queue.consume_batches(4, 4, pause);
                default: // It acknowledges so late that its queue can become idle in between.
                    return queue.consume_batches(200, 200, pause);
            }
        });
    }

    void observe() {
        const qc_usage_stats memory = broker_.memory.stats();
        const Bytes limit = broker_.memory.limit();
        const Bytes extra_messages = broker_.world.queue_options.hard_limit != 0 ? 0 : queue_count_ * largest_message;
        CHECK_AT_MOST(memory.bytes, limit * 11 / 10 + extra_messages);
        CHECK_AT_MOST(memory.bytes - memory.borrowed_bytes, limit);
        RULE(CHECK_AT_MOST(memory.bytes - memory.borrowed_bytes, limit * std::max<Count>(other_percent_, 95) / 100));
        // A tenant's limit is a tenth lower.
        has_had_pressure_ |= limit == small_limit || !broker_.memory.is_below(60);

        const Nanoseconds now = broker_.world.schedule.now();
        for (Worker& worker : workers_) {
            if (now > worker.busy_until) longest_wait_ = std::max(longest_wait_, now - worker.busy_until);
            const Count delivered = worker.queue->counts.delivered;
            if (std::exchange(worker.delivered, delivered) != delivered) worker.busy_until = now + worker.own_pause;
        }
        workers_.remove_if([](const Worker& worker) { return worker.queue->counts.acknowledged == worker.messages; });
    }

    Dice dice_;
    Broker broker_;
    std::list<Worker> workers_; // those that have not finished
    Count other_percent_ = 0, queue_count_ = 0;
    Nanoseconds longest_wait_ = 0;
    bool has_had_pressure_ = false;
};

TEST_CASE("mixed_brokers_keep_the_guarantees") {
    Nanoseconds longest_wait = 0;
    for (const std::uint64_t seed : seeds(25, 500)) {
        restart_timeout();
        const Nanoseconds wait = MixedBroker(seed).longest_wait();
        if (wait > 3 * second) std::cout << "seed " << seed << " waits " << wait / millisecond << " ms\n";
        longest_wait = std::max(longest_wait, wait);
    }
    expect({longest_wait / millisecond, 3'000, "ms without a delivery"});
}

} // namespace
