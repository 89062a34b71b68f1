// Producers that wait at the memory tracker, beside queues that hold its memory.
#include "case.hpp"

namespace {

Result one_read_for_8_messages(const Counts& counts) {
    CHECK(counts.reads > 0);
    return {counts.reads, counts.acknowledged / 8, "reads"};
}

// ---- Acknowledgements free bytes for a large request

TEST_CASE("reservation_beside_slow_consumers") {
    Broker broker(Setup{64 * MiB, 1, Tenants::none, 100 * millisecond});
    broker.set_stall_timeout(30 * second);
    for (Queue* queue : broker.add_many(100, {1'000}, 2'000)) queue->consume_batches(500, 1, 5 * second);
    broker.run(60 * second);
    expect(wait_of(broker, broker.memory, Call::reserve, 20'000'000, 720 * second));
}

TEST_CASE("reservation_beside_fast_consumer") {
    Broker broker(Setup{16 * MiB, 1, Tenants::one_for_all});
    broker.set_stall_timeout(hour);
    Queue& queue = broker.add({15'000}, 20'000);
    queue.consume(1'000, millisecond);
    broker.run(second);
    expect(wait_of(broker, queue.usage(), Call::reserve, 2'000'000, 5 * second));
}

Result three_batches_beside_hopeless_request(Broker& broker, Queue& queue, Count batch) {
    const Producer hopeless(broker.world, broker.memory, {Call::reserve, 20 * MiB, hour});
    // This refusal makes the broker set bytes aside.
    CHECK(!broker.memory.try_reserve(10 * MiB));
    queue.consume_batches(batch, batch, batch * millisecond);
    const Count batches = broker.measure({&queue}, 60 * second).acknowledged / batch;
    return {3 - std::min<Count>(batches, 3), 0, "missing batches"};
}

// It hangs if queues may not borrow while bytes are set aside.
TEST_CASE("batch_beside_hopeless_reservation") {
    Broker broker;
    Queue& queue = *broker.add_many(20, {10'000}, 2'000).front();
    queue.stall(100);
    broker.memory.increase(62 * MiB);
    expect(three_batches_beside_hopeless_request(broker, queue, 200));
}

// Small queues have borrowed the FIFO half, and get a reserved message for each acknowledgement. It hangs if they repay nothing.
// They acknowledge slowly, so that most of their debt outlasts the reservation's grace period.
TEST_CASE("lasting_debt") {
    Broker broker;
    broker.memory.increase(61 * MiB);
    Queue& batches = broker.add({10'000}, 2'000);
    for (Queue* queue : broker.add_many(20, {10'000}, 19)) {
        queue->stall(20);
        broker.world.schedule.every(400 * millisecond, second + millisecond, [queue] {
            queue->push_if_reserved();
            queue->dispatch();
            queue->acknowledge_oldest(1);
        });
    }
    broker.run(second);
    expect(three_batches_beside_hopeless_request(broker, batches, 100));
}

// This consumer takes 200 s to acknowledge half of the limit, so the grace period has to end by the clock.
TEST_CASE("slightly_too_large_beside_slow_consumer") {
    Broker broker;
    broker.add({16 * KiB}, 10'000).consume_batches(4'096, 1, 100 * millisecond);
    broker.run(3 * second);
    expect(wait_of(broker, broker.memory, Call::reserve, 4 * MiB, 10 * second));
}

// Without help, the request stalls within its grace period, and loses its place in line to the small producer.
TEST_CASE("large_request_that_blocks_a_small_one") {
    Broker broker;
    broker.add({16 * KiB}, 20'000).consume_batches(3'000, 1, millisecond);
    broker.run(second);
    const Producer small(broker.world, broker.memory, {Call::reserve, 16 * KiB, 10 * millisecond});
    expect_near(wait_of(broker, broker.memory, Call::reserve, 30 * MiB, 4 * second));
}

// Returns consumers whose prefetch windows fill the broker.
std::vector<Queue*> add_full_windows(Broker& broker, Nanoseconds work) {
    const auto queues = broker.add_many(4, {64 * KiB}, 20'000);
    for (Queue* queue : queues) queue->consume_batches(256, 1, work);
    broker.run(3 * second);
    return queues;
}

// The small message ends the grace period after the stall timeout has passed. If that time counted as a stall, the large
// request would go to the back of the line before any window had shrunk for it.
TEST_CASE("small_message_late_in_grace_period") {
    Broker broker;
    broker.set_stall_timeout(200 * millisecond);
    add_full_windows(broker, 10 * millisecond);
    std::optional<Producer> small;
    broker.world.schedule.after(450 * millisecond,
                                [&] { small.emplace(broker.world, broker.memory, Habit{Call::reserve, 64 * KiB, 500 * millisecond}); });
    expect_near(wait_of(broker, broker.memory, Call::reserve, 6 * MiB, second));
}

// The consumers hang just after the grace period has begun. That period is long over when the small request arrives, so the
// stall timeout is too.
TEST_CASE("small_message_long_after_grace_period") {
    Broker broker;
    broker.set_stall_timeout(10 * second);
    const auto queues = broker.add_many(4, {64 * KiB}, 5'000);
    for (Queue* queue : queues) queue->stall(256);
    broker.run(3 * second);
    const Producer large(broker.world, broker.memory, {Call::reserve, 6 * MiB, hour});
    for (std::uint64_t sequence = 1; sequence <= 10; ++sequence) {
        for (Queue* queue : queues) {
            queue->acknowledge(sequence);
            queue->stall(1);
        }
        broker.run(10 * millisecond);
    }
    broker.run(60 * second);
    const Producer small(broker.world, broker.memory, {Call::reserve, 64 * KiB, hour, hour});
    broker.run(20 * second);
    CHECK_EQUAL(large.grants(), 0);
    expect({small.longest_wait() / millisecond, 100, "ms of waiting"});
}

// A completed write that has made room for 4 MiB is no reason to delay a request for twice as much.
TEST_CASE("larger_request_after_completed_write") {
    Broker broker;
    broker.memory.increase(4 * MiB);
    broker.add({16 * KiB}, 10'000).consume_batches(4'096, 1, millisecond);
    broker.run(second);
    const Producer smaller(broker.world, broker.memory, {Call::reserve, 4 * MiB, hour, hour});
    CHECK_EQUAL(smaller.grants(), 0);
    broker.memory.decrease(4 * MiB);
    CHECK_EQUAL(smaller.grants(), 1);
    expect_near(wait_of(broker, broker.memory, Call::reserve, 8 * MiB, 800 * millisecond));
}

// One producer's timeout is shorter than a reservation takes to count as stuck. It starves if each grant to the other
// producer makes it start over.
TEST_CASE("timeouts_beside_another_large_producer") {
    Broker broker;
    for (Queue* queue : broker.add_many(4, {64 * KiB}, 5'000)) queue->consume_batches(256, 1, 32 * millisecond);
    broker.run(4 * second);
    const Producer other(broker.world, broker.memory, {Call::reserve, 4 * MiB, 400 * millisecond});
    Count timeouts = 0;
    for (Count attempt = 0; attempt < 20; ++attempt) {
        const auto request = broker.memory.reserve_async(7 * MiB, [](qc_status status) { CHECK_EQUAL(status, QC_OK); });
        broker.run(second);
        if (broker.memory.cancel(request)) timeouts += 1;
        else broker.memory.decrease(7 * MiB);
        broker.run(4 * second);
    }
    expect_near({timeouts, 2, "timeouts in 20 attempts"});
}

// Slow consumers become quiet between their batches. If their debt stayed outside the FIFO half, they would borrow that
// half again, and leave nothing of the pool to a quick consumer. It still loses what they borrow while one is quiet.
TEST_CASE("slow_batches_after_large_request") {
    Broker broker;
    broker.set_stall_timeout(5 * second);
    for (Queue* queue : broker.add_many(4, {64 * KiB}, 2'000)) queue->consume_batches(204, 5, 1'500 * millisecond);
    Queue& quick = broker.add({64 * KiB}, 10'000);
    quick.consume_batches(8, 8, 160 * millisecond);
    broker.run(second);
    {
        const Producer large(broker.world, broker.memory, {Call::reserve, 32 * MiB, hour});
        CHECK(!broker.memory.try_reserve(20 * MiB));
        broker.run(20 * second);
        CHECK_EQUAL(large.grants(), 0);
    }
    broker.world.schedule.every(10 * millisecond, 0, [&] {
        while (broker.memory.try_reserve(64 * KiB)) {}
    });
    broker.memory.increase(broker.memory.limit() - (broker.memory.bytes() - broker.memory.stats().borrowed_bytes));
    broker.run(20 * second);
    const Count delivered = broker.measure({&quick}, 60 * second).acknowledged;
    const Count loss = 100 - std::min<Count>(delivered * 100 / 3'000, 100);
    expect({loss, 90, "% of the throughput lost"});
    RULE(CHECK_AT_MOST(loss, 70));
}

// ---- The broker chooses when windows shrink

using queuecore::WindowShrinking;

// The default mode waits for a second. The mode is set before the tracker has any queue.
template <Tenants tenants>
Result immediate_shrinking() {
    Broker broker(Setup{64 * MiB, 1, tenants});
    broker.memory.set_window_shrinking(WindowShrinking::immediately);
    add_full_windows(broker, 10 * millisecond);
    return wait_of(broker, broker.memory, Call::reserve, 6 * MiB, 300 * millisecond);
}
TEST_CASE("immediate_shrinking") { expect_near(immediate_shrinking<Tenants::none>()); }
TEST_CASE("immediate_shrinking_at_tenant") { expect_near(immediate_shrinking<Tenants::one_for_all>()); }

TEST_CASE("disabled_shrinking_spares_the_windows") {
    Broker broker;
    broker.memory.set_window_shrinking(WindowShrinking::never);
    add_full_windows(broker, 10 * millisecond);
    const Producer large(broker.world, broker.memory, {Call::reserve, 20 * MiB, hour});
    broker.run(30 * second);
    expect({large.grants(), 0, "grants that need the consumers' windows"});
}

// The large request never fits, so its stall timeout has to expire. The tracker's own estimate can raise that to 10 s.
TEST_CASE("small_requests_without_shrinking") {
    Broker broker;
    broker.memory.set_window_shrinking(WindowShrinking::never);
    broker.set_stall_timeout(200 * millisecond);
    add_full_windows(broker, 10 * millisecond);
    const Producer large(broker.world, broker.memory, {Call::reserve, 20 * MiB, hour});
    broker.run(5 * second);
    const Producer small(broker.world, broker.memory, {Call::reserve, MiB, 10 * millisecond});
    broker.run(30 * second);
    CHECK_EQUAL(large.grants(), 0);
    CHECK(small.longest_wait() > 0);
    expect({small.longest_wait() / millisecond, 10'000, "ms of waiting"});
}

// The mode changes while a request waits.
TEST_CASE("enabling_window_shrinking_unblocks_a_waiting_reservation") {
    Broker broker;
    broker.memory.set_window_shrinking(WindowShrinking::never);
    add_full_windows(broker, 10 * millisecond);
    broker.world.schedule.after(5 * second, [&] { broker.memory.set_window_shrinking(WindowShrinking::after_grace_period); });
    const Result result = wait_of(broker, broker.memory, Call::reserve, 20 * MiB, 8 * second);
    CHECK(result.got > 5'000);
    expect_near(result);
}

// ---- Evictions

// The manual's watermarks, 80 and 60. Topics have 40 %, and the rest is cached for stalled consumers.
TEST_CASE("watermark_beside_stalled_consumers") {
    Broker broker;
    broker.memory.increase(64 * MiB * 40 / 100);
    const auto queues = broker.add_many(100, {4'000});
    for (Queue* queue : queues) queue->stall(1);
    for (Count i = 0; i < broker.memory.limit() / 4'000 && broker.memory.is_below(80); ++i) {
        queues[i % queues.size()]->push_committed(1);
        broker.run(millisecond);
    }
    expect_near(wait_of(broker, broker.memory, Call::notify_below, 60, 2 * second));
}

// A producer retries a request that needs the caches of fast consumers too. Without a backoff, the slow ones lose each page.
template <std::size_t groups>
Result retries() {
    Broker broker(Setup{64 * MiB, groups});
    World& world = broker.world;
    broker.memory.increase(38 * MiB);
    for (Queue* queue : broker.add_many(20, {4'000}, 10'000)) {
        world.schedule.after(world.dice.below(second), [queue] { queue->consume_batches(1, 1, 5 * millisecond); });
    }
    const auto slow = broker.add_many(10, {4'000}, 1'000);
    for (Queue* queue : slow) queue->consume_batches(1, 1, 100 * millisecond);
    bool is_granted = false;
    world.schedule.every(10 * millisecond, 2 * second, [&] {
        if (is_granted) return;
        is_granted = broker.memory.try_reserve(24 * MiB);
        if (is_granted) broker.memory.decrease(24 * MiB);
    });
    return one_read_for_8_messages(broker.measure(slow, 30 * second));
}
TEST_CASE("retried_reservation_spares_slow_consumers") { expect(retries<1>()); }
TEST_CASE("retried_reservation_spares_slow_consumers_in_two_groups") { expect(retries<2>()); }

// ---- Large caches divide the quotas

void fill_two_thirds_with_ten_caches(Broker& broker) {
    for (Queue* queue : broker.add_many(10, {2 * KiB})) {
        queue->push_committed(broker.memory.limit() / 15 / (2 * KiB));
        queue->consume(10, 5 * millisecond);
    }
}

TEST_CASE("limit_falls_below_caches") {
    Broker broker(Setup{1'024 * MiB});
    fill_two_thirds_with_ten_caches(broker);
    broker.memory.set_limit(512 * MiB);
    expect(wait_of(broker, broker.memory, Call::admit, 2 * KiB, 100 * millisecond));
    broker.run(100 * millisecond);
    CHECK_AT_MOST(broker.world.body_bytes, 512 * MiB * 11 / 10);
}

TEST_CASE("large_request_beside_caches") {
    Broker broker(Setup{1'024 * MiB, 2});
    fill_two_thirds_with_ten_caches(broker);
    expect(wait_of(broker, broker.memory, Call::reserve, 410 * MiB, 100 * millisecond));
}

// If small caches divided the quotas too, the worker would read a few messages at a time. It is too slow for its weight to
// make up for that.
TEST_CASE("worker_beside_small_caches") {
    Broker broker;
    for (Queue* queue : broker.add_many(2'000, {200})) {
        queue->push_committed(10);
        queue->consume(1, 5 * second);
    }
    broker.memory.increase(64 * MiB * 72 / 100);
    Queue& worker = broker.add({64'000}, 10'000);
    worker.consume(1, 100 * millisecond);
    expect_near(one_read_for_8_messages(broker.measure({&worker}, 10 * second)));
}

// If the large caches of stalled consumers divided the quotas too, the worker's pages would have 6 messages instead of 16.
// The worker is slow and asks for large pages, because its weight and pages of four quotas would otherwise hide that.
TEST_CASE("worker_beside_stalled_caches") {
    Broker broker;
    for (Queue* queue : broker.add_many(40, {8 * KiB})) {
        queue->push_committed(136);
        queue->stall(1);
    }
    broker.memory.increase(5 * MiB);
    broker.run(2 * second);
    broker.world.queue_options.page_bytes = 4 * MiB;
    Queue& worker = broker.add({256 * KiB}, 10'000);
    worker.consume(1, second);
    expect_near(one_read_for_8_messages(broker.measure({&worker}, 100 * second)));
}

// ---- Retries of reads

TEST_CASE("retries_of_hung_reads_reserve_little_memory") {
    Broker broker;
    broker.set_max_reads(0);
    for (Queue* queue : broker.add_many(100, {KiB}, 1'000)) {
        queue->reads_fail_after = 5 * second;
        queue->consume(10, 0);
        broker.run(10 * millisecond);
    }
    expect(wait_of(broker, broker.memory, Call::notify_below, 60, 10 * second));
    broker.run(10 * second);
    expect({static_cast<Count>(broker.memory.percent()), 25, "% of the memory reserved for retries"});
}

} // namespace
