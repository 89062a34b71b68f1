// What read-ahead gains at a slow store, and the harm that it must not do to producers and other queues.
#include "case.hpp"

namespace {

constexpr Count page_messages = 200;
constexpr Nanoseconds fast_work = 100 * microsecond;

struct SlowBroker : Broker {
    explicit SlowBroker(Bytes limit, std::size_t groups = 1) : Broker(Setup{limit, groups}) {
        world.disk.read_time = 20 * millisecond;
        world.reads_ahead = true;
    }

    // Adds backlogs whose consumers arrive within 40 ms.
    std::vector<Queue*> add_readers(Count count, std::size_t prefetch, Nanoseconds work, Count stored = 30'000) {
        auto queues = add_many(count, {}, stored);
        for (Queue* queue : queues) world.schedule.after(world.dice.below(40 * millisecond), [=] { queue->consume(prefetch, work); });
        return queues;
    }

    // Measures fast consumers against ones that never lack a message.
    Result loss_of(const std::vector<Queue*>& queues, Count max_percent, Nanoseconds time = second) {
        run(200 * millisecond);
        const Count percent = 100 * measure(queues, time).acknowledged * fast_work / time / queues.size();
        return {100 - std::min<Count>(percent, 100), max_percent, "% of the throughput lost"};
    }
};

// ---- The gain

// A pager without the library: it reads as soon as one of its two pages is empty. Its consumer is that of Queue::consume.
struct DoubleBuffer {
    void dispatch() {
        for (; credit > 0 && buffered > 0; --credit, --buffered) {
            busy_until = std::max(busy_until, world.schedule.now() + network_delay) + fast_work;
            world.schedule.at(busy_until + network_delay, [this] {
                acknowledged += 1;
                credit += 1;
                dispatch();
            });
        }
        if (buffered > page_messages || std::exchange(is_reading, true)) return;
        world.schedule.after(world.about(world.disk.read_time), [this] {
            is_reading = false;
            buffered += page_messages;
            dispatch();
        });
    }

    World& world;
    Count credit;
    Count buffered = 0;
    Count acknowledged = 0;
    Nanoseconds busy_until = 0;
    bool is_reading = false;
};

enum class Pager { group, read_ahead, double_buffer };

// Returns the percentage of what the consumer takes if it never lacks a message.
Count throughput(Pager pager, Nanoseconds read_time, Count prefetch) {
    constexpr Nanoseconds time = 10 * second;
    SlowBroker broker(1'024 * MiB);
    broker.world.disk.read_time = read_time;
    broker.world.reads_ahead = pager == Pager::read_ahead;
    DoubleBuffer buffer{broker.world, prefetch};
    Queue& queue = broker.add({}, 2 * time / fast_work);
    if (pager == Pager::double_buffer) {
        buffer.dispatch();
    } else {
        queue.consume(prefetch, fast_work);
    }
    broker.run(time + read_time);
    CHECK_EQUAL(queue.counts.discarded, 0);
    CHECK_EQUAL(queue.counts.loaded, queue.counts.reads * page_messages);
    const Nanoseconds for_one = std::max(fast_work, (fast_work + 2 * network_delay) / prefetch);
    return (100 * (queue.counts.acknowledged + buffer.acknowledged) * for_one + time / 2) / time;
}

TEST_CASE("read_ahead_against_double_buffer") {
    Count worst = 0;
    std::cout << "throughput in %: off / on / a double buffer, at prefetches of 1, 10, 32, 100 and 500\n";
    for (const Count read_ms : {1, 5, 20, 50, 100}) {
        std::cout << "reads of " << read_ms << " ms:";
        for (const Count prefetch : {1, 10, 32, 100, 500}) {
            const Count ours = throughput(Pager::read_ahead, read_ms * millisecond, prefetch);
            const Count by_hand = throughput(Pager::double_buffer, read_ms * millisecond, prefetch);
            std::cout << '\t' << throughput(Pager::group, read_ms * millisecond, prefetch) << " / " << ours << " / " << by_hand;
            worst = std::max(worst, by_hand - std::min(by_hand, ours));
        }
        std::cout << '\n';
    }
    expect_near({worst, 3, "points behind"});
}

TEST_CASE("read_ahead_in_many_queues") {
    const Count queues = is_full_scale() ? 1'000 : 100;
    SlowBroker broker(queues * 2 * MiB);
    expect_near(broker.loss_of(broker.add_readers(queues, 32, fast_work, 5'000), 10, 200 * millisecond));
}

TEST_CASE("read_ahead_very_slow_store_with_large_pages") {
    SlowBroker broker(64 * MiB);
    broker.world.disk.read_time = 100 * millisecond;
    broker.world.queue_options.page_messages = 1'000;
    expect_near(broker.loss_of(broker.add_readers(1, 32, fast_work, 200'000), 10, 10 * second));
}

// The idle cache keeps the broker above 70 %.
TEST_CASE("read_ahead_beside_idle_stalled_and_slow_queues_in_two_groups") {
    SlowBroker broker(128 * MiB, 2);
    broker.add({MiB}).push_committed(128);
    for (Queue* queue : broker.add_many(10, {}, 1'000)) queue->stall(10);
    broker.add_readers(10, 10, second);
    expect_near(broker.loss_of(broker.add_readers(10, 32, fast_work), 10));
}

TEST_CASE("read_ahead_beside_producer_at_limit_of_other_queue") {
    SlowBroker broker(64 * MiB);
    Queue& full = broker.add({}, 1'000);
    full.usage().set_limit(100 * KiB);
    full.stall(100);
    broker.run(second);
    const Producer producer(broker.world, full.usage(), {Call::reserve, 50 * KiB, hour});
    const Result loss = broker.loss_of(broker.add_readers(1, 32, fast_work), 10);
    CHECK_EQUAL(producer.grants(), 0);
    expect_near(loss);
}

// ---- Only whole pages

// With gaps in the sequences, the backlog from before the restart looks longer than it is.
template <Count sequence_step>
Result consumer_at_the_tail() {
    const auto reads = [](bool reads_ahead) {
        SlowBroker broker(64 * MiB);
        broker.world.reads_ahead = reads_ahead;
        broker.world.queue_options.bypass_cache = 1;
        Queue& queue = broker.add({KiB, sequence_step}, 100);
        queue.produce(1'000, false);
        queue.consume(10, 900 * microsecond);
        return broker.measure({&queue}, 20 * second).reads;
    };
    return {reads(true), reads(false) * 5 / 4, "reads"};
}
TEST_CASE("read_ahead_consumer_at_the_tail") { expect_near(consumer_at_the_tail<1>()); }
TEST_CASE("read_ahead_consumer_at_the_tail_with_gaps") { expect_near(consumer_at_the_tail<1'000>()); }

TEST_CASE("read_ahead_unreadable_message") {
    const auto failed_reads = [](bool reads_ahead) {
        SlowBroker broker(64 * MiB);
        broker.world.reads_ahead = reads_ahead;
        Queue& queue = broker.add({}, 1'000);
        queue.first_unreadable = 400;
        queue.consume(10, fast_work);
        CHECK(broker.run_until([&] { return queue.counts.acknowledged == 399; }, hour, millisecond));
        return queue.stats().failed_fetches;
    };
    expect_near({failed_reads(true), failed_reads(false), "failed reads"});
}

// ---- Only within the queue's share of the memory

// One page for each queue fits below 70 %, and two do not fit at all.
TEST_CASE("read_ahead_fast_consumers_among_many_slow_ones") {
    SlowBroker broker(48 * MiB);
    std::vector<Queue*> all = broker.add_readers(150, 10, 100 * millisecond, 1'000);
    broker.run(100 * millisecond);
    for (Queue* fast : broker.add_readers(10, 10, fast_work)) all.push_back(fast);
    const Counts counts = broker.measure(all, second);
    expect({counts.discarded, counts.delivered / 5, "messages read in vain"});
    RULE(CHECK_EQUAL(counts.discarded, 0));
}

TEST_CASE("read_ahead_consumer_that_puts_most_back") {
    SlowBroker broker(64 * MiB);
    Queue& queue = broker.add({}, 10'000);
    broker.world.schedule.every(30 * millisecond, [&] { queue.pull_all_and_put_back(); });
    broker.run(second);
    expect_near({queue.stats().in_memory, 3 * page_messages, "cached messages"});
}

// The second page has one message, which is larger than the queue expects.
void read_large_message(Bytes size, bool is_own_limit) {
    constexpr Bytes limit = 4 * MiB;
    SlowBroker broker(is_own_limit ? 64 * MiB : limit);
    broker.world.queue_options.limit_bytes = is_own_limit ? limit : 0;
    Queue& queue = broker.add({}, page_messages + 1'000);
    queue.table.at(page_messages + 1).bytes = size;
    queue.consume(1, millisecond);
    broker.run(200 * millisecond);
    RULE(CHECK_EQUAL(queue.counts.reads, 2));
    RULE(CHECK_AT_MOST(queue.stats().bytes, limit / 4));
    broker.run(5 * second);
    CHECK_EQUAL(queue.counts.acknowledged, page_messages + 1'000);
    CHECK_AT_MOST(queue.counts.loaded, queue.counts.acknowledged * 3 / 2);
    RULE(CHECK_AT_MOST(queue.counts.discarded, size > limit / 4 ? 1 : 0));
}
TEST_CASE("read_ahead_of_a_large_message") { read_large_message(500 * KiB, false); }
TEST_CASE("read_ahead_of_a_message_near_the_limit") { read_large_message(3 * MiB, false); }
TEST_CASE("read_ahead_of_a_message_beyond_the_queues_limit") { read_large_message(5 * MiB, true); }

// ---- Only from spare memory

// The first pages take the broker to 89 %, and second ones would take it to 94 %.
TEST_CASE("read_ahead_producer_at_nearly_full_broker") {
    SlowBroker broker(40 * MiB);
    broker.memory.increase(40 * MiB * 84 / 100);
    for (Queue* queue : broker.add_many(10, {}, 5'000)) {
        queue->push_committed(1); // the queue learns the size of its messages
        queue->consume(10, 5 * millisecond);
    }
    broker.run(100 * millisecond);
    const Producer producer(broker.world, broker.memory, {Call::reserve, 40 * MiB * 9 / 100, hour});
    broker.run(3 * second);
    expect({producer.longest_wait() / millisecond, 1'500, "ms of waiting"});
    RULE(CHECK_EQUAL(producer.longest_wait(), 0));
}

// The broker is at 84 % with one page, and would be at 96 % with two.
TEST_CASE("read_ahead_producers_keep_the_last_five_percent") {
    SlowBroker broker(1'650 * KiB);
    broker.add_readers(1, 1, 5 * millisecond).front()->push_committed(1);
    broker.memory.increase(1'190 * KiB);
    broker.run(80 * millisecond);
    const Producer producer(broker.world, broker.memory, {Call::reserve, 82 * KiB, hour});
    broker.run(3 * second);
    expect({producer.longest_wait() / millisecond, 1'500, "ms of waiting"});
    RULE(CHECK_EQUAL(producer.longest_wait(), 0));
}

// ---- Only while nobody waits

template <Call call, std::uint64_t amount>
Result producer_at_own_limit() {
    SlowBroker broker(1'024 * MiB);
    broker.world.queue_options.limit_bytes = 2 * MiB;
    Queue& queue = *broker.add_readers(1, 32, millisecond).front();
    broker.run(second);
    return wait_of(broker, queue.usage(), call, amount, 400 * millisecond);
}
TEST_CASE("read_ahead_reservation_at_own_limit") { expect_near(producer_at_own_limit<Call::reserve, 2 * MiB * 9 / 10>()); }
TEST_CASE("read_ahead_watermark_at_own_limit") { expect_near(producer_at_own_limit<Call::notify_below, 10>()); }

// The pull comes before the group's next tick. A second page would double the wait.
TEST_CASE("read_ahead_reservation_just_before_pull") {
    SlowBroker broker(2 * MiB);
    Queue& queue = broker.add({}, 2'000);
    queue.stall(1);
    queue.stall(0);
    broker.run(35 * millisecond);
    broker.world.schedule.after(0, [&] { queue.consume(1, 0); });
    expect_near(wait_of(broker, broker.memory, Call::reserve, 2 * MiB - 20 * KiB, 250 * millisecond));
}

TEST_CASE("read_ahead_watermark_in_two_groups") {
    SlowBroker broker(20 * MiB, 2);
    broker.memory.increase(10 * MiB);
    broker.add_readers(10, 10, millisecond);
    broker.run(second);
    expect_near(wait_of(broker, broker.memory, Call::notify_below, 59, 400 * millisecond));
}

// Returns the tracker with a limit of 2 MiB: that of the queue, or of the broker.
queuecore::Usage& limit_one_level(Broker& broker, const Queue& queue, bool is_own_limit) {
    queuecore::Usage& usage = is_own_limit ? queue.usage() : broker.memory;
    usage.set_limit(2 * MiB);
    return usage;
}

template <bool is_own_limit>
Result producer_that_tries_again() {
    SlowBroker broker(1'024 * MiB);
    queuecore::Usage& usage = limit_one_level(broker, *broker.add_readers(1, 10, millisecond).front(), is_own_limit);
    broker.run(second);
    Count refusals = 0;
    for (; refusals < 200 && !usage.try_acquire(2 * MiB * 95 / 100); ++refusals) broker.run(130 * millisecond);
    return {refusals, 10, "refusals"};
}
TEST_CASE("read_ahead_producer_that_tries_again") { expect_near(producer_that_tries_again<false>()); }
TEST_CASE("read_ahead_producer_that_tries_again_at_own_limit") { expect_near(producer_that_tries_again<true>()); }

// The messages in flight take 34 %, the rest of their page 5 %, and the page ahead 10 %.
template <bool is_own_limit>
Result watermark_beside_stalled_consumer() {
    SlowBroker broker(1'024 * MiB);
    Queue& queue = broker.add({}, 2'000);
    queuecore::Usage& usage = limit_one_level(broker, queue, is_own_limit);
    queue.stall(700);
    broker.run(200 * millisecond);
    return wait_of(broker, usage, Call::notify_below, 45, 1'500 * millisecond);
}
TEST_CASE("read_ahead_watermark_beside_stalled_consumer") { expect_near(watermark_beside_stalled_consumer<false>()); }
TEST_CASE("read_ahead_watermark_beside_stalled_consumer_at_own_limit") { expect_near(watermark_beside_stalled_consumer<true>()); }

// The broker has disabled the option again, and the watermark can only be reached by evicting the last cached message.
TEST_CASE("read_ahead_watermark_just_above_stalled_window") {
    SlowBroker broker(1'024 * MiB);
    broker.world.queue_options.limit_bytes = 2'001 * KiB;
    Queue& queue = broker.add({}, 2'000);
    queue.stall(200);
    broker.run(200 * millisecond);
    queue.set_read_ahead(false);
    expect_near(wait_of(broker, queue.usage(), Call::notify_below, 10, 1'500 * millisecond));
}

// Each low-watermark notification fires immediately, so read-ahead has no reason to pause.
TEST_CASE("read_ahead_brief_notices_at_own_limit") {
    SlowBroker broker(1'024 * MiB);
    const auto queues = broker.add_readers(1, 32, fast_work);
    queuecore::Usage& usage = limit_one_level(broker, *queues.front(), true);
    broker.world.schedule.every(300 * millisecond, [&] {
        const queuecore::Reservation write = usage.try_acquire(MiB);
        usage.notify_below(50, [](qc_status /*status*/) {});
    });
    expect_near(broker.loss_of(queues, 10));
}

// The refused size fits again by the time that the groups look. The one without queues looks first.
template <bool is_own_limit>
Result refusal_that_fits_a_moment_later() {
    SlowBroker broker(1'024 * MiB, 2);
    Queue& queue = broker.add({}, 2'000, 1);
    queuecore::Usage& usage = limit_one_level(broker, queue, is_own_limit);
    usage.increase(MiB);
    CHECK(!usage.try_reserve(MiB + 1));
    usage.decrease(MiB);
    broker.run(10 * millisecond);
    queue.stall(1);
    return {broker.measure({&queue}, 200 * millisecond).reads, 0, "reads ahead before the producer tries again"};
}
TEST_CASE("rule_read_ahead_refusal_that_fits_a_moment_later") { expect(refusal_that_fits_a_moment_later<false>()); }
TEST_CASE("rule_read_ahead_refusal_that_fits_a_moment_later_at_own_limit") { expect(refusal_that_fits_a_moment_later<true>()); }

// The queue is quiet between any two pulls, so each page ahead would be evicted.
template <Bytes room>
Result very_slow_consumer_beside_standing_notice() {
    SlowBroker broker(1'024 * MiB);
    Queue& queue = *broker.add_readers(1, 1, 1'500 * millisecond).front();
    queuecore::Usage& usage = limit_one_level(broker, queue, true);
    usage.increase(MiB - room);
    broker.run(100 * millisecond);
    const Producer producer(broker.world, usage, {Call::notify_below, 50, 200 * millisecond});
    return {broker.measure({&queue}, 300 * second).reads, 25, "reads for 200 messages"};
}
TEST_CASE("read_ahead_very_slow_consumer_beside_standing_notice") { expect(very_slow_consumer_beside_standing_notice<40 * KiB>()); }
TEST_CASE("read_ahead_very_slow_consumer_beside_tight_notice") { expect(very_slow_consumer_beside_standing_notice<2 * KiB>()); }

} // namespace
