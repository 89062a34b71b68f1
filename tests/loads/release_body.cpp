// Workloads for a broker that lets its group reclaim memory from hung consumers, as docs/cursor.md teaches.
#include "case.hpp"
#include "sockets.hpp"

namespace {

constexpr Bytes limit = 16 * MiB;
constexpr Count messages = 20'000, prefetch = 100;
constexpr Nanoseconds work = 20 * millisecond;

Count messages_in(Count percent, Bytes of = limit) { return of * percent / 100 / KiB; }

struct Rules {
    std::optional<int> reclaim_percent = 50; // without it, the broker makes neither call
    DeliveryRules sockets = {};
};

struct Releasing : Broker {
    explicit Releasing(const Rules& rules = {}, const Setup& setup = {limit}) : Broker(setup), sockets(rules.sockets) {
        if (rules.reclaim_percent) set_reclaim_percent(*rules.reclaim_percent);
        world.disk.read_time = 10 * millisecond;
    }

    // The first `hung_credit` messages are for competing consumers that hang.
    Queue& add_connected(Count stored, Count hung_credit = 0) {
        Queue& queue = add({KiB}, stored);
        const auto write = [this](Bytes /*bytes*/, const Schedule::Event& on_sent) { world.schedule.after(world.send_time, on_sent); };
        sockets.connect(queue, write, hung_credit);
        return queue;
    }

    // Each has a backlog of its own, and their prefetch windows add up to twice the limit.
    void add_hung_consumers(Count count) {
        const Count window = messages_in(200) / count;
        for (Count i = 0; i < count; ++i) add_connected(window + 1'000).stall(window);
        run(2 * second);
    }

    // Returns whether the queue's consumers have acknowledged so many messages within ten minutes.
    bool reaches(const Queue& queue, Count acknowledged) {
        return run_until([&] { return queue.counts.acknowledged >= acknowledged; }, 600 * second, second);
    }

    Result reads_per_100_messages(const Queue& queue, Count acknowledged) {
        CHECK(reaches(queue, acknowledged));
        return {queue.counts.reads, queue.counts.loaded / 100, "reads"};
    }

    Sockets sockets;
};

template <int reclaim_percent>
Result beside_hung_consumers() {
    Releasing broker({reclaim_percent});
    broker.add_hung_consumers(500);
    Queue& healthy = broker.add_connected(messages);
    healthy.compete(0, prefetch, work);
    return broker.reads_per_100_messages(healthy, messages);
}
TEST_CASE("beside_hung_consumers") { expect(beside_hung_consumers<50>()); }
TEST_CASE("beside_hung_consumers_if_always_released") { expect(beside_hung_consumers<0>()); }

// The control for the cases above and below: their hung consumers do starve the others in a broker that keeps its bodies.
TEST_CASE("rule_beside_hung_consumers_if_bodies_are_kept") {
    Releasing broker(Rules{std::nullopt, {UINT64_MAX, false}});
    broker.set_max_reads(0);
    broker.add_hung_consumers(500);
    Queue& healthy = broker.add_connected(messages);
    healthy.compete(0, prefetch, work);
    CHECK(broker.reaches(healthy, 1'000));
    expect({healthy.counts.loaded / healthy.counts.reads, 1, "messages per read"});
}

// The hung window is as large as the broker's limit, and so four times a limit of the queue or the tenant.
template <Count queue_percent, Count tenant_percent>
Result hung_consumer_on_same_queue() {
    const Setup below_tenant{limit * tenant_percent / 100, 1, Tenants::one_for_all};
    Releasing broker({}, tenant_percent > 0 ? below_tenant : Setup{limit});
    broker.world.queue_options.limit_bytes = limit * queue_percent / 100;
    Queue& shared = broker.add_connected(messages_in(100) + messages, messages_in(100));
    shared.compete(messages_in(100), prefetch, work);
    return broker.reads_per_100_messages(shared, messages);
}
TEST_CASE("hung_consumer_on_same_queue") { expect(hung_consumer_on_same_queue<0, 0>()); }
TEST_CASE("hung_consumer_at_queue_limit") { expect(hung_consumer_on_same_queue<25, 0>()); }
TEST_CASE("hung_consumer_at_tenant_limit") { expect(hung_consumer_on_same_queue<0, 25>()); }

template <Count percent>
Result batches_beside_hung_consumers() {
    Releasing broker;
    broker.add_hung_consumers(20);
    const Count batch = messages_in(percent);
    Queue& queue = broker.add_connected(3 * batch);
    queue.consume_batches(batch, batch, work);
    return broker.reads_per_100_messages(queue, 3 * batch);
}
TEST_CASE("batches_of_10_percent") { expect(batches_beside_hung_consumers<10>()); }
TEST_CASE("batches_of_50_percent") { expect(batches_beside_hung_consumers<50>()); }
TEST_CASE("batches_of_300_percent") { expect(batches_beside_hung_consumers<300>()); }

template <Count used_percent, Count most_reads>
Result rejections() {
    Releasing broker;
    broker.memory.increase(limit * used_percent / 100);
    Queue& queue = broker.add_connected(messages);
    queue.compete(0, prefetch, work, 10);
    CHECK(broker.reaches(queue, messages));
    if (used_percent == 0) CHECK_EQUAL(queue.counts.loaded, messages);
    else RULE(CHECK(queue.counts.loaded > messages));
    return {queue.counts.reads, most_reads, "reads"};
}
TEST_CASE("rejections_without_pressure") { expect(rejections<0, messages / 200>()); }
TEST_CASE("rejections_under_pressure") { expect(rejections<60, 10 * messages / 200>()); }

// No write completes, so no body is released. Unless its credit expired, the last pull of each frozen queue would protect
// a page, and together those would fill the limit and the reserve pool.
TEST_CASE("batches_beside_frozen_sockets") {
    Releasing broker({50, {4 * KiB}});
    for (int i = 0; i < 300; ++i) {
        Queue& frozen = broker.add({KiB}, 10);
        broker.sockets.connect(frozen, never_completes);
        frozen.stall(200);
        broker.run(20 * millisecond);
        frozen.push_committed(190);
    }
    broker.run(2 * second);
    Queue& queue = broker.add_connected(messages);
    queue.consume_batches(2'000, 2'000, work);
    expect(broker.reads_per_100_messages(queue, messages));
}

// Each consumer pulls once every two seconds, and ignores next_ready(), so its page waits for the next pull.
Counts drain_on_timers(Nanoseconds tick) {
    Setup setup{limit};
    setup.tick = tick;
    Releasing broker({}, setup);
    std::vector<Queue*> queues;
    for (Count i = 0; i < 200; ++i) {
        Queue* const queue = queues.emplace_back(&broker.add_connected(5'000));
        broker.world.schedule.every(2 * second, i * 10 * millisecond, [queue] {
            for (const Count credit : {200, 0}) queue->attach(credit, [queue](Count sequence) { queue->acknowledge(sequence); });
        });
    }
    return broker.measure(queues, 60 * second);
}

// The cost of expiring credit, compared with a broker whose 100 ticks take longer than the wait between two pulls.
TEST_CASE("consumers_that_pull_only_on_a_timer") {
    const Counts lasting = drain_on_timers(25 * millisecond), expiring = drain_on_timers(10 * millisecond);
    const auto percent_per_message = [&](Count Counts::* count) {
        return 100 * (expiring.*count) * lasting.delivered / (lasting.*count) / expiring.delivered;
    };
    std::cout << "they receive " << 100 * expiring.delivered / lasting.delivered << " % of the messages, and load "
              << percent_per_message(&Counts::loaded) << " % of the rows per message\n";
    expect_near({percent_per_message(&Counts::reads), 150, "% of the reads per message"});
}

// The workers have received 100 messages each in turn, and their bodies were released. Then one of them is replaced.
template <Count workers>
Result one_of_many_workers_leaves() {
    Releasing broker({0});
    Queue& queue = broker.add_connected(workers * prefetch);
    queue.stall(workers * prefetch);
    broker.run(10 * second);
    CHECK_EQUAL(std::exchange(queue.counts, {}).delivered, workers * prefetch);
    for (Count i = 0; i < prefetch; ++i) queue.reject(1 + i * workers);
    queue.stall(prefetch);
    broker.run(10 * second);
    CHECK_EQUAL(queue.counts.delivered, prefetch);
    std::cout << "the redeliveries take " << queue.counts.reads << " reads\n";
    return {queue.counts.loaded / prefetch, std::min<Count>(workers, 200), "rows per redelivery"};
}
TEST_CASE("one_of_50_workers_leaves") { expect(one_of_many_workers_leaves<50>()); }
TEST_CASE("one_of_300_workers_leaves") { expect(one_of_many_workers_leaves<300>()); }

// A seeded broker for the guarantee of progress. Its hung consumers have backlogs or live queues, and some of them have stuck sockets.
// A harsh one also has queue limits, larger batches, and consumers that hang long before the others. Many of its sockets are slow,
// or get stuck at some point, with a prefetch far above their limit of unsent bytes.
class HungConsumers {
  public:
    HungConsumers(std::uint64_t seed, bool is_harsh, bool reclaims = true)
        : dice_(seed), rules_(choose_rules(is_harsh, reclaims)), broker_(rules_, choose_setup()), has_batches_(dice_.one_in(2)) {
        World& world = broker_.world;
        world.disk.read_time = dice_.one_of({0, 5}) * millisecond;
        world.send_time = dice_.one_of({1, 30}) * millisecond;
        world.queue_options.hard_limit = dice_.one_in(4) ? 1 : 0;
        world.reads_ahead = dice_.one_in(3);
        broker_.set_max_reads(dice_.one_of({0, 2, 16}));
        world.schedule.every(10 * millisecond, [this] { peak_ = std::max(peak_, broker_.memory.bytes()); });
        if (is_harsh) {
            world.queue_options.limit_bytes = dice_.one_of({0, 0, 25, 50}) * small_limit / 100;
            batch_factor_ = dice_.one_of({1, 2, 4});
            const Count count = dice_.one_of({1, 5, 50});
            add_hung_consumers(count, dice_.one_of({20, 80, 400}), dice_.one_of({1, 3, 20}));
            for (Count left = dice_.one_of({0, 0, 10, 40}); left > 0; --left) add_slow_socket();
            broker_.run(10 * second);
        }
        for (const bool is_first : {true, false}) {
            const Count windows_percent = is_first ? dice_.one_of({20, 50, 150}) : dice_.one_of({10, 50});
            add_hung_consumers(is_first ? dice_.one_of({5, 50, 300}) : dice_.one_of({5, 300}), windows_percent, 20);
        }
    }

    // Returns whether a working consumer gets all of its messages.
    bool completes() {
        const Count window = has_batches_ ? batch_factor_ * messages_in(dice_.one_of({10, 50, 150}), small_limit) : prefetch;
        const Count hung_credit = has_batches_ ? 0 : messages_in(dice_.one_of({0, 100}), small_limit);
        Queue& queue = broker_.add_connected(hung_credit + 2 * std::max<Count>(window, 1'000), hung_credit);
        if (has_batches_) queue.consume_batches(window, window, work);
        else queue.compete(hung_credit, window, work, dice_.one_of({0, 10}));
        const bool is_complete = broker_.reaches(queue, has_batches_ ? 2 * window : 2'000);
        own_bytes_ = KiB + (window + hung_credit) * QC_MESSAGE_OVERHEAD_BYTES;
        CHECK_AT_MOST(peak_, small_limit * 11 / 10 + broker_.first_group().stats().queues * KiB);
        return is_complete;
    }

    // Whether the bytes that the manual tells you to add up are below half of each limit.
    bool is_within_guarantee() const {
        const Bytes own_limit = broker_.world.queue_options.limit_bytes;
        return other_bytes_ + own_bytes_ < small_limit / 2 && (own_limit == 0 || own_bytes_ < own_limit / 2);
    }

  private:
    static constexpr Bytes small_limit = 4 * MiB;

    Rules choose_rules(bool is_harsh, bool reclaims) {
        const auto percent = static_cast<int>(dice_.one_of({0, 20, 50}));
        DeliveryRules sockets;
        if (is_harsh) sockets.max_unsent_bytes = dice_.one_of({4, 16, 64}) * KiB;
        return {reclaims ? std::optional(is_harsh ? 50 : percent) : std::nullopt, sockets};
    }
    Setup choose_setup() { return {small_limit, 1, dice_.pick({Tenants::none, Tenants::one_for_all})}; }

    void add_hung_consumers(Count count, Count windows_percent, Count stuck_one_in) {
        const Count window = messages_in(windows_percent, small_limit) / count + 1;
        const bool is_live = dice_.one_in(2);
        std::vector<Queue*> queues;
        while (queues.size() < count) queues.push_back(&broker_.add_connected(is_live ? 0 : window + 500));
        for (Queue* queue : queues) {
            other_bytes_ += KiB + window * QC_MESSAGE_OVERHEAD_BYTES;
            if (dice_.one_in(stuck_one_in)) {
                get_stuck(*queue, stuck_one_in < 20 && dice_.one_in(2) ? dice_.below(window) : 0);
                other_bytes_ += 2 * std::min(rules_.sockets.max_unsent_bytes + KiB, window * KiB);
            }
            queue->stall(window);
            if (is_live) queue->push_committed(window);
            broker_.run(is_live ? 40 * millisecond : millisecond);
        }
        for (Count left = is_live ? messages_in(200, small_limit) / count : 0; left > 0; --left) {
            for (Queue* queue : queues) queue->push_committed(1);
            broker_.run(millisecond);
        }
        broker_.run(2 * second);
        for (Queue* queue : queues) {
            if (dice_.one_in(20)) queue->expire_oldest(window / 2);
            if (dice_.one_in(20)) queue->purge();
        }
    }

    // Its consumer works, but its backlog outlasts the test.
    void add_slow_socket() {
        Queue& queue = broker_.add({KiB}, 10'000);
        broker_.sockets.connect(queue, [this, free_at = Nanoseconds{0}](Bytes /*bytes*/, const Schedule::Event& on_sent) mutable {
            free_at = std::max(free_at, broker_.world.schedule.now()) + 100 * millisecond;
            broker_.world.schedule.at(free_at, on_sent);
        });
        queue.consume(prefetch, 0);
        other_bytes_ += KiB + prefetch * QC_MESSAGE_OVERHEAD_BYTES + 2 * (rules_.sockets.max_unsent_bytes + KiB);
    }

    // The kernel's buffer takes the first `buffered` messages.
    void get_stuck(Queue& queue, Count buffered) {
        broker_.sockets.connect(queue, [this, buffered](Bytes /*bytes*/, const Schedule::Event& on_sent) mutable {
            if (buffered == 0) return;
            buffered -= 1;
            broker_.world.schedule.after(broker_.world.send_time, on_sent);
        });
    }

    Dice dice_;
    const Rules rules_;
    Releasing broker_;
    const bool has_batches_;
    Count batch_factor_ = 1;
    Bytes own_bytes_ = 0, other_bytes_ = 0; // of the working consumer's queue, and of all others
    std::int64_t peak_ = 0;
};

// No ordinary broker may hang, even outside the guarantee.
template <bool is_harsh>
Result guarantee_of_progress() {
    const auto all = is_harsh ? seeds(10, 125) : seeds(25, 500);
    Count covered = 0, hangs = 0, other_hangs = 0;
    for (const std::uint64_t seed : all) {
        restart_timeout();
        HungConsumers broker(seed, is_harsh);
        const bool completes = broker.completes();
        covered += broker.is_within_guarantee() ? 1 : 0;
        if (completes) continue;
        std::cout << "seed " << seed << (broker.is_within_guarantee() ? " hangs\n" : " hangs outside the guarantee\n");
        (broker.is_within_guarantee() ? hangs : other_hangs) += 1;
    }
    std::cout << "the guarantee covers " << covered << " of " << all.size() << " brokers, and " << other_hangs << " others hang\n";
    CHECK(covered > 0 || all.size() < 10);
    return {is_harsh ? hangs : hangs + other_hangs, 0, "brokers that hang"};
}
TEST_CASE("guarantee_of_progress") { expect(guarantee_of_progress<false>()); }
TEST_CASE("guarantee_of_progress_in_harsh_brokers") { expect(guarantee_of_progress<true>()); }

// The control: the same brokers without the two calls.
TEST_CASE("rule_guarantee_of_progress_requires_reclaiming") {
    Count covered = 0, completed = 0;
    for (std::uint64_t seed = 0; covered < 20; ++seed) {
        HungConsumers broker(seed, seed % 2 == 0, false);
        const bool completes = broker.completes();
        if (!broker.is_within_guarantee()) continue;
        covered += 1;
        completed += completes ? 1 : 0;
    }
    expect({completed, covered / 2, "of 20 brokers that do not hang"});
}

} // namespace
