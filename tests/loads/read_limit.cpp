// Workloads for the read limit: whole pages after a restart or outage, and progress whatever the other queues do.
#include "case.hpp"

namespace {

constexpr Count connections = 4, max_reads = 4 * connections, page_messages = 200;

// A restarted broker, whose store takes 5 ms per read.
struct Restarted : Broker {
    explicit Restarted(const Setup& setup = {256 * MiB}) : Broker(setup) {
        world.disk.read_time = 5 * millisecond;
        set_max_reads(max_reads);
    }

    Queue& add_backlog(Bytes message_bytes, Count depth, Connections& of_store, std::size_t group = 0) {
        Queue& queue = add({message_bytes}, depth, group);
        queue.connections = &of_store;
        return queue;
    }

    std::vector<Queue*> add_consumed(Count count, Bytes message_bytes, Count depth) {
        std::vector<Queue*> queues;
        while (queues.size() < count) queues.push_back(&add_backlog(message_bytes, depth, store));
        return queues;
    }

    // Returns whether the consumers of these queues have acknowledged `depth` messages each within the time.
    bool drains(const std::vector<Queue*>& queues, Count depth, Nanoseconds time) {
        const auto is_drained = [depth](const Queue* queue) { return queue->counts.acknowledged == depth; };
        return run_until([&] { return std::ranges::all_of(queues, is_drained); }, time, 100 * millisecond);
    }

    Connections store{connections};
};

Count reads_of(const std::vector<Queue*>& queues) {
    Count reads = 0;
    for (const Queue* queue : queues) reads += queue->counts.reads;
    return reads;
}

template <Count queue_count, Bytes message_bytes>
Result restart() {
    Restarted broker;
    const auto queues = broker.add_consumed(queue_count, message_bytes, 2 * page_messages);
    for (Queue* queue : queues) queue->consume(20, 0);
    CHECK_EQUAL(broker.queued_reads(), queue_count - max_reads);
    CHECK(broker.drains(queues, 2 * page_messages, hour));
    return {reads_of(queues), 3 * queue_count, "reads"};
}
TEST_CASE("restart_with_small_messages") { expect(restart<5'000, 256>()); }
TEST_CASE("restart_with_large_messages") { expect(restart<5'000, 4 * KiB>()); }

// Besides its three pages, each queue may need a few short reads to find out that the store is back.
TEST_CASE("outage_with_a_read_limit") {
    Restarted broker;
    const auto queues = broker.add_consumed(500, 4 * KiB, 3 * page_messages);
    for (Queue* queue : queues) {
        queue->reads_fail_after = millisecond;
        queue->consume(20, 0);
    }
    broker.run(5 * second);
    for (Queue* queue : queues) queue->reads_fail_after = 0;
    CHECK(broker.drains(queues, 3 * page_messages, hour));
    expect({reads_of(queues), 6 * queues.size(), "reads"});
}

// The queries of one store time out after 10 s, and another store is healthy. Returns the seconds until that one's backlogs are
// drained.
Count seconds_beside_hung_store(std::size_t groups) {
    Restarted broker(Setup{256 * MiB, groups});
    Connections hung(connections);
    std::vector<Queue*> healthy;
    while (healthy.size() < 100) {
        Queue& other = broker.add_backlog(KiB, page_messages, hung, 1);
        other.reads_fail_after = 10 * second;
        other.consume(20, 0);
        healthy.push_back(&broker.add_backlog(KiB, 2 * page_messages, broker.store));
        healthy.back()->consume(20, 0);
    }
    CHECK(broker.drains(healthy, 2 * page_messages, 10 * hour));
    return broker.world.schedule.now() / second;
}

// The hung reads take all slots until they time out. This is why the manual asks for a group per store.
TEST_CASE("hung_store_in_same_group") { expect({seconds_beside_hung_store(1), 3'600, "s"}); }
TEST_CASE("hung_store_in_other_group") { expect({seconds_beside_hung_store(2), 1, "s"}); }

// Some consumers work, while the others do all that could strand the line.
class MixedClients {
  public:
    explicit MixedClients(std::uint64_t seed) : dice_(seed), broker_(choose_setup(dice_)) {
        broker_.world.queue_options.hard_limit = dice_.one_in(3) ? 1 : 0;
        broker_.world.reads_ahead = dice_.one_in(3);
        // With a hard limit, the caches of stalled consumers at a full broker may block others, with or without a read limit.
        const Count other_percent = has_hard_limit() ? dice_.one_of({0, 60}) : dice_.one_of({0, 60, 90, 100});
        broker_.memory.increase(limit * other_percent / 100);
        change_limit();
        broker_.world.schedule.every(200 * millisecond, [this] { change_limit(); });
        for (Count left = dice_.one_of({30, 300}); left > 0; --left) add_queue();
    }

    // Returns whether the workers have drained their queues, and the line is empty.
    bool completes() {
        CHECK(broker_.queued_reads() > 0);
        if (!broker_.drains(workers_, depth, 600 * second)) return false;
        broker_.run(5 * second);
        return broker_.queued_reads() == 0;
    }

  private:
    static constexpr Bytes limit = 32 * MiB;
    static constexpr Count depth = 240;

    static Setup choose_setup(Dice& dice) {
        const std::size_t groups = dice.one_of({1, 2});
        return {limit, groups, dice.pick({Tenants::none, Tenants::one_for_all, Tenants::one_for_each})};
    }

    bool has_hard_limit() const { return broker_.world.queue_options.hard_limit != 0; }

    void change_limit() {
        const bool is_running = broker_.world.schedule.now() > 0;
        broker_.set_max_reads(is_running && dice_.one_in(10) ? 0 : dice_.one_of({1, 2, 4}));
    }

    void later(const Schedule::Event& event) { broker_.world.schedule.after(dice_.below(100) * millisecond, event); }

    void add_queue() {
        const Bytes message_bytes = dice_.one_of({200, 4 * KiB});
        Queue& queue = broker_.add_backlog(message_bytes, depth, broker_.store, dice_.below(2));
        if (dice_.one_in(8)) queue.read_time = 0;
        if (dice_.one_in(2)) add_worker(queue);
        else add_obstacle(queue);
    }

    void add_worker(Queue& queue) {
        workers_.push_back(&queue);
        switch (dice_.below(3)) {
            case 0: return queue.consume(dice_.one_of({1, 20}), 0);
            case 1: return queue.consume_batches(4, 4, millisecond);
            default: broker_.world.schedule.every(dice_.one_of({30, 500}) * millisecond, [&queue] { queue.poll(20); });
        }
    }

    // Each asks for a message, so that its queue joins the line, and then does not take it.
    void add_obstacle(Queue& queue) {
        const Count kind = dice_.below(5);
        if (kind == 0) {
            queue.first_unreadable = 1 + dice_.below(depth);
            return queue.consume(20, 0);
        }
        const auto read_time = std::exchange(queue.read_time, std::nullopt); // or this pull might deliver
        queue.stall(1);
        queue.stall(0); // no later pull has credit
        queue.read_time = read_time;
        if (kind == 1) later([&queue] { queue.detach(); });
        if (kind == 2) later([&queue] { queue.purge(); });
        if (kind == 3) later([&queue] { queue.remove(); });
    }

    Dice dice_;
    Restarted broker_;
    std::vector<Queue*> workers_;
};

TEST_CASE("no_client_strands_the_reads_that_wait") {
    Count hangs = 0;
    for (const std::uint64_t seed : seeds(25, 500)) {
        restart_timeout();
        if (MixedClients(seed).completes()) continue;
        std::cout << "seed " << seed << " hangs\n";
        hangs += 1;
    }
    expect({hangs, 0, "brokers that hang"});
}

} // namespace
