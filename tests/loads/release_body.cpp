// Workloads for a broker that releases the bodies of sent messages under memory pressure, as docs/cursor.md teaches.
#include "case.hpp"

namespace {

constexpr Bytes limit = 16 * MiB;
constexpr Count messages = 20'000, prefetch = 100;
constexpr Nanoseconds work = 20 * millisecond;

Count messages_in(Count percent, Bytes of = limit) { return of * percent / 100 / KiB; }

struct Releasing : Broker {
    explicit Releasing(int release_percent, const Setup& setup = {limit}) : Broker(setup) {
        world.disk.read_time = 10 * millisecond;
        world.release_percent = release_percent;
    }

    // Each has a backlog of its own, and their prefetch windows add up to twice the limit.
    void add_hung_consumers(Count count) {
        const Count window = messages_in(200) / count;
        for (Queue* queue : add_many(count, {KiB}, window + 1'000)) queue->stall(window);
        run(2 * second);
    }

    // Returns whether the queue's consumers have acknowledged so many messages within ten minutes.
    bool reaches(const Queue& queue, Count acknowledged) {
        for (int seconds = 0; seconds < 600 && queue.counts.acknowledged < acknowledged; ++seconds) run(second);
        return queue.counts.acknowledged >= acknowledged;
    }

    Result reads_per_150_messages(const Queue& queue, Count acknowledged) {
        CHECK(reaches(queue, acknowledged));
        return {queue.counts.reads, queue.counts.loaded / 150, "reads"};
    }
};

template <int release_percent>
Result beside_hung_consumers() {
    Releasing broker(release_percent);
    broker.add_hung_consumers(500);
    Queue& healthy = broker.add({KiB}, messages);
    healthy.compete(0, prefetch, work);
    return broker.reads_per_150_messages(healthy, messages);
}

// The control for the cases above and below: their hung consumers do starve the others in a broker that keeps its bodies.
Result beside_hung_consumers_if_bodies_are_kept() {
    Releasing broker(50);
    broker.world.release_percent.reset();
    broker.add_hung_consumers(500);
    Queue& healthy = broker.add({KiB}, messages);
    healthy.compete(0, prefetch, work);
    CHECK(broker.reaches(healthy, 1'000));
    return {healthy.counts.loaded / healthy.counts.reads, 1, "messages per read"};
}

// The hung window is as large as the broker's limit, and so four times a limit of the queue or the tenant.
template <Count queue_percent, Count tenant_percent>
Result hung_consumer_on_same_queue() {
    const Setup below_tenant{limit * tenant_percent / 100, 1, Tenants::one_for_all};
    Releasing broker(50, tenant_percent > 0 ? below_tenant : Setup{limit});
    broker.world.queue_options.limit_bytes = limit * queue_percent / 100;
    Queue& shared = broker.add({KiB}, messages_in(100) + messages);
    shared.compete(messages_in(100), prefetch, work);
    return broker.reads_per_150_messages(shared, messages);
}

template <Count percent>
Result batches_beside_hung_consumers() {
    Releasing broker(50);
    broker.add_hung_consumers(20);
    const Count batch = messages_in(percent);
    Queue& queue = broker.add({KiB}, 3 * batch);
    queue.consume_batches(batch, batch, work);
    return broker.reads_per_150_messages(queue, 3 * batch);
}

template <Count used_percent, Count most_reads>
Result rejections() {
    Releasing broker(50);
    broker.memory.increase(limit * used_percent / 100);
    Queue& queue = broker.add({KiB}, messages);
    queue.compete(0, prefetch, work, 10);
    CHECK(broker.reaches(queue, messages));
    CHECK_EQUAL(queue.counts.loaded > messages, used_percent >= 50);
    return {queue.counts.reads, most_reads, "reads"};
}

// A seeded broker for the guarantee of progress. Its hung consumers have backlogs or live queues, and some of them have full sockets.
class HungConsumers {
  public:
    explicit HungConsumers(std::uint64_t seed)
        : dice_(seed), broker_(choose_threshold(), choose_setup()), has_batches_(dice_.one_in(2)) {
        World& world = broker_.world;
        world.disk.read_time = dice_.one_of({0, 5}) * millisecond;
        world.send_time = dice_.one_of({1, 30}) * millisecond;
        world.queue_options.hard_limit = dice_.one_in(4) ? 1 : 0;
        world.reads_ahead = dice_.one_in(3);
        broker_.set_max_reads(dice_.one_of({0, 2, 16}));
        world.schedule.every(10 * millisecond, [this] { peak_ = std::max(peak_, broker_.memory.bytes()); });
        add_hung_consumers(dice_.one_of({5, 50, 300}), dice_.one_of({20, 50, 150}));
        add_hung_consumers(dice_.one_of({5, 300}), dice_.one_of({10, 50}));
    }

    // Returns whether a working consumer gets all of its messages.
    bool completes() {
        window_ = has_batches_ ? messages_in(dice_.one_of({10, 50, 150}), small_limit) : prefetch;
        const Count hung_credit = has_batches_ ? 0 : messages_in(dice_.one_of({0, 100}), small_limit);
        Queue& queue = broker_.add({KiB}, hung_credit + 2 * std::max<Count>(window_, 1'000));
        if (has_batches_) queue.consume_batches(window_, window_, work);
        else queue.compete(hung_credit, window_, work, dice_.one_of({0, 10}));
        window_ += hung_credit;
        const bool is_complete = broker_.reaches(queue, has_batches_ ? 2 * window_ : 2'000);
        held_bytes_ += std::min(queue.counts.kept_bodies, window_) * KiB + window_ * QC_MESSAGE_OVERHEAD_BYTES;
        CHECK_AT_MOST(peak_, small_limit * 11 / 10 + broker_.first_group().stats().queues * KiB);
        return is_complete;
    }

    // Whether the bytes that the manual tells you to add up are below half of the limit.
    bool is_within_guarantee() const { return held_bytes_ < small_limit / 2; }

  private:
    static constexpr Bytes small_limit = 4 * MiB;

    int choose_threshold() { return static_cast<int>(dice_.one_of({0, 20, 50})); }
    Setup choose_setup() { return {small_limit, 1, dice_.pick({Tenants::none, Tenants::one_for_all})}; }

    void add_hung_consumers(Count count, Count windows_percent) {
        const Count window = messages_in(windows_percent, small_limit) / count + 1;
        const bool is_live = dice_.one_in(2);
        const auto queues = broker_.add_many(count, {KiB}, is_live ? 0 : window + 500);
        for (Queue* queue : queues) {
            queue->can_send = !dice_.one_in(20);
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
            const Count bodies = queue->can_send ? queue->counts.kept_bodies : window;
            held_bytes_ += (2 * bodies + 1) * KiB + window * QC_MESSAGE_OVERHEAD_BYTES;
            if (dice_.one_in(20)) queue->expire_oldest(window / 2);
            if (dice_.one_in(20)) queue->purge();
        }
    }

    Dice dice_;
    Releasing broker_;
    const bool has_batches_;
    Count window_ = 0;
    Bytes held_bytes_ = 0;
    std::int64_t peak_ = 0;
};

Result guarantee_of_progress() {
    const Count seeds = seed_count(500);
    Count covered = 0, hangs = 0, other_hangs = 0;
    for (std::uint64_t seed = 0; seed < seeds; ++seed) {
        HungConsumers broker(seed);
        const bool completes = broker.completes();
        covered += broker.is_within_guarantee() ? 1 : 0;
        if (completes) continue;
        std::cout << "seed " << seed << (broker.is_within_guarantee() ? " hangs\n" : " hangs outside the guarantee\n");
        (broker.is_within_guarantee() ? hangs : other_hangs) += 1;
    }
    std::cout << "the guarantee covers " << covered << " of " << seeds << " brokers, and " << other_hangs << " others hang\n";
    CHECK(covered > 0 || seeds < 10);
    return {hangs, 0, "brokers that hang"};
}

} // namespace

int main() {
    return run_cases({
        {"beside_hung_consumers", beside_hung_consumers<50>},
        {"beside_hung_consumers_if_always_released", beside_hung_consumers<0>},
        {"beside_hung_consumers_if_bodies_are_kept", beside_hung_consumers_if_bodies_are_kept},
        {"hung_consumer_on_same_queue", hung_consumer_on_same_queue<0, 0>},
        {"hung_consumer_at_queue_limit", hung_consumer_on_same_queue<25, 0>},
        {"hung_consumer_at_tenant_limit", hung_consumer_on_same_queue<0, 25>},
        {"batches_of_10_percent", batches_beside_hung_consumers<10>},
        {"batches_of_50_percent", batches_beside_hung_consumers<50>},
        {"batches_of_300_percent", batches_beside_hung_consumers<300>},
        {"rejections_without_pressure", rejections<0, messages / 200>},
        {"rejections_under_pressure", rejections<60, 10 * messages / 200>},
        {"guarantee_of_progress", guarantee_of_progress},
    });
}
