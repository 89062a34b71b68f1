// groups VARIANT FIRST_SEED COUNT: runs each seeded broker with bare cursors and with groups, and prints a line for
// judge_groups.py. The brokers run in rounds, which makes the throughput with unlimited memory easy to compute.
#include "../harness/missing.hpp"
#include "../harness/runs.hpp"
#include "../harness/suites.hpp"
#include "bare_cursors.hpp"
#include "groups_plan.hpp"
#include "queue.hpp"
#include "two_threads.hpp"

namespace {

struct Result {
    bool throttles() const { return throttled > consumers / 10; }

    Counts counts;
    Count peak_percent = 0;
    Count consumers = 0;
    Count throttled = 0; // consumers with under 90 % of the throughput that unlimited memory would allow
};

// The queues of one thread. `Engine` is queuecore::Group or BareCursors.
template <typename Engine>
class Shard {
  public:
    Shard(queuecore::Usage& memory, const Plan& plan) : memory_(memory), plan_(plan), engine_(memory) {
        world_.queue_options.hard_limit = plan.variant == Variant::hard_limit ? 1 : 0;
        world_.disk.read_time = plan.variant == Variant::asynchronous ? io_time : 0;
    }

    void on_signal(std::function<void()> signal) { engine_.on_signal(std::move(signal)); }

    void add(const QueuePlan& plan) {
        const Count backlog = plan.has_backlog ? backlog_messages : 0, stored = plan_.is_restart ? backlog : 0;
        PlannedQueue& queue = queues_.emplace_back(world_, engine_, Messages{plan.message_size}, stored);
        queue.plan = plan;
        queue.produced = stored;
        queue.connections = &connection_;
        queue.acknowledges_in_order = true;
        while (queue.produced < backlog) {
            produce(queue);
            world_.schedule.advance();
        }
    }

    // Consumers come and go, and messages arrive.
    void begin_round(Count round) {
        round_ = round;
        engine_.tick();
        if constexpr (std::is_same_v<Engine, queuecore::Group>) check_nothing_missing(engine_.c_ptr());
        for (PlannedQueue& queue : queues_) {
            if (round == queue.plan.leaves) queue.detach();
            for (Count i = 0; i < queue.plan.new_messages; ++i) produce(queue);
            if (round == queue.plan.arrives) queue.attach(queue.plan.window, [](std::uint64_t /*sequence*/) {});
            else queue.dispatch();
            serve_ready();
        }
    }

    // Each consumer acknowledges the whole batches that it holds at the start of this call.
    void acknowledge() {
        std::vector<std::pair<PlannedQueue*, Count>> batches;
        for (PlannedQueue& queue : queues_) {
            const QueuePlan& plan = queue.plan;
            if (plan.is_stalled || round_ < plan.arrives || round_ >= plan.leaves) continue;
            batches.emplace_back(&queue, (plan.window - queue.credit()) / plan.batch);
            queue.ideal += std::min(queue.produced - queue.ideal, plan.window) / plan.batch * plan.batch;
        }
        for (const auto& [queue, count] : batches) {
            for (Count i = 0; i < count; ++i) {
                queue->acknowledge_oldest(queue->plan.batch);
                serve_ready();
            }
        }
    }

    // Completes all writes and reads, including those that they trigger.
    void settle() {
        do serve_ready();
        while (world_.schedule.advance());
    }

    void add_to(Result& result) const {
        for (const PlannedQueue& queue : queues_) {
            result.counts += queue.counts;
            if (queue.ideal > 0) result.consumers += 1;
            if (10 * queue.counts.acknowledged < 9 * queue.ideal) result.throttled += 1;
        }
        result.peak_percent = std::max(result.peak_percent, peak_percent_);
    }

  private:
    static constexpr Nanoseconds io_time = 2; // negligible, so that all I/O completes within its round

    struct PlannedQueue : BasicQueue<Engine> {
        using BasicQueue<Engine>::BasicQueue;

        QueuePlan plan;
        Count produced = 0;
        Count ideal = 0; // what its consumer would have acknowledged with unlimited memory
    };

    // Producers never wait, so that both engines receive the same messages.
    void produce(PlannedQueue& queue) {
        queue.produced += 1;
        if (plan_.variant == Variant::reserved_writes) queue.write_reserved_if_possible(io_time);
        else queue.write(0);
    }

    void serve_ready() {
        for (;;) {
            peak_percent_ = std::max(peak_percent_, static_cast<Bytes>(memory_.bytes()) * 100 / plan_.limit_in(round_));
            const auto ready = engine_.next_ready();
            if (!ready) return;
            static_cast<PlannedQueue*>(ready.store)->dispatch();
        }
    }

    queuecore::Usage& memory_;
    const Plan& plan_;
    Count round_ = 0;
    Count peak_percent_ = 0;
    World world_;
    Connections connection_{1};
    std::deque<PlannedQueue> queues_; // they outlive the engine
    Engine engine_;
};

template <typename Engine>
Result play(const Plan& plan) {
    Result result;
    queuecore::Usage memory(plan.limit);
    memory.increase(plan.limit * plan.others_percent / 100);
    std::optional<TwoThreads<Shard<Engine>>> threads; // outlives the shards, which signal it
    std::deque<Shard<Engine>> shards;
    shards.emplace_back(memory, plan);
    if (plan.variant == Variant::two_threads) {
        shards.emplace_back(memory, plan);
        threads.emplace(shards);
    }
    const auto run = [&](const std::function<void(Shard<Engine>&)>& step) {
        if (threads) return threads->run(step);
        step(shards[0]);
        shards[0].settle();
    };

    // The first half of the queues fills the memory, so the second shard depends on the evictions of the first.
    for (std::size_t i = 0; i < plan.queues.size(); ++i) shards[i * shards.size() / plan.queues.size()].add(plan.queues[i]);
    for (Count round = 0; round < rounds; ++round) {
        simulated_ms += 10; // each round has one tick
        memory.set_limit(plan.limit_in(round));
        run([&](Shard<Engine>& shard) { shard.begin_round(round); });
        run([](Shard<Engine>& shard) { shard.acknowledge(); });
    }
    for (const Shard<Engine>& shard : shards) shard.add_to(result);
    return result;
}

void compare_engines(Count seed, Variant variant) {
    const Plan plan(seed, variant);
    const Result bare = play<BareCursors>(plan);
    const Result group = play<queuecore::Group>(plan);
    print_run(seed, {{"demand", plan.demand_percent()},
                     {"bare_delivered", bare.counts.acknowledged},
                     {"bare_reads", bare.counts.reads},
                     {"bare_peak", bare.peak_percent},
                     {"bare_throttles", bare.throttles()},
                     {"group_delivered", group.counts.acknowledged},
                     {"group_reads", group.counts.reads},
                     {"group_peak", group.peak_percent},
                     {"group_throttles", group.throttles()}});
}

Suite suite_of(Variant variant) {
    return [variant](Count seed) { compare_engines(seed, variant); };
}

} // namespace

int main(int count, char** arguments) {
    const std::map<std::string, Suite> suites{
        {"plain", suite_of(Variant::plain)},
        {"asynchronous", suite_of(Variant::asynchronous)},
        {"reserved_writes", suite_of(Variant::reserved_writes)},
        {"hard_limit", suite_of(Variant::hard_limit)},
        {"changed_limit", suite_of(Variant::changed_limit)},
        {"two_threads", suite_of(Variant::two_threads)},
    };
    return run_suite(suites, count, arguments);
}
