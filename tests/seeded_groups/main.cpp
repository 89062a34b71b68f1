// seeded_groups VARIANT FIRST COUNT: plays seeded brokers with many queues, each with bare cursors and with groups. Prints a line for
// each, which compare.py turns into a table.
#include "bare_cursors.hpp"
#include "dispatcher.hpp"

#include <condition_variable>
#include <iostream>
#include <map>
#include <optional>
#include <string>
#include <thread>

namespace {

// Runs one step of both dispatchers at the same time. The one that finishes first sleeps, and serves its queues after each signal.
template <typename Engine>
class TwoThreads {
  public:
    explicit TwoThreads(std::deque<Dispatcher<Engine>>& dispatchers) : dispatchers_(dispatchers) {
        for (const std::size_t index : {0, 1}) {
            dispatchers_[index].on_signal([this, index] {
                const std::lock_guard lock(mutex_);
                is_signalled_[index] = true;
                changed_.notify_all();
            });
        }
    }

    void run(const std::function<void(Dispatcher<Engine>&)>& step) {
        awake_ = 2;
        std::thread other([&] { work(1, step); });
        work(0, step);
        other.join();
    }

  private:
    void work(std::size_t index, const std::function<void(Dispatcher<Engine>&)>& step) {
        step(dispatchers_[index]);
        for (;;) {
            dispatchers_[index].settle();
            std::unique_lock lock(mutex_);
            --awake_;
            changed_.notify_all();
            changed_.wait(lock, [&] { return is_signalled_[index] || (awake_ == 0 && !is_signalled_[1 - index]); });
            if (!std::exchange(is_signalled_[index], false)) return;
            ++awake_;
        }
    }

    std::deque<Dispatcher<Engine>>& dispatchers_;
    std::mutex mutex_;
    std::condition_variable changed_;
    std::array<bool, 2> is_signalled_{};
    int awake_ = 0;
};

template <typename Engine>
Result play(const Plan& plan) {
    Result result;
    queuecore::Usage broker(plan.limit);
    broker.increase(plan.limit * plan.others_percent / 100);
    std::optional<TwoThreads<Engine>> threads; // outlives the dispatchers, which signal it
    std::deque<Dispatcher<Engine>> dispatchers;
    dispatchers.emplace_back(broker, plan, result);
    if (plan.variant == Variant::two_threads) {
        dispatchers.emplace_back(broker, plan, result);
        threads.emplace(dispatchers);
    }
    const auto run = [&](const std::function<void(Dispatcher<Engine>&)>& step) {
        if (threads) return threads->run(step);
        step(dispatchers[0]);
        dispatchers[0].settle();
    };

    // The first half of the queues fills the memory, so the second dispatcher depends on the evictions of the first.
    for (std::size_t i = 0; i < plan.queues.size(); ++i) dispatchers[i * dispatchers.size() / plan.queues.size()].add(plan.queues[i]);
    for (Count round = 0; round < rounds; ++round) {
        broker.set_limit(plan.limit_in(round));
        run([&](Dispatcher<Engine>& dispatcher) { dispatcher.begin_round(round); });
        run([](Dispatcher<Engine>& dispatcher) { dispatcher.acknowledge(); });
    }
    for (const Dispatcher<Engine>& dispatcher : dispatchers) dispatcher.report();
    return result;
}

// A broker throttles if a tenth of its consumers get under 90 % of what they would with unlimited memory.
void print(const char* engine, Result result) {
    std::sort(result.shares.begin(), result.shares.end());
    const bool throttles = !result.shares.empty() && result.shares[result.shares.size() / 10] < 0.9;
    std::cout << ' ' << engine << "_delivered=" << result.delivered << ' ' << engine << "_reads=" << result.reads << ' ' << engine
              << "_peak=" << result.peak_percent << ' ' << engine << "_throttles=" << throttles;
}

} // namespace

int main(int count, char** arguments) {
    const std::map<std::string, Variant> variants = {
        {"plain", Variant::plain},           {"asynchronous", Variant::asynchronous},   {"reserved_writes", Variant::reserved_writes},
        {"hard_limit", Variant::hard_limit}, {"changed_limit", Variant::changed_limit}, {"two_threads", Variant::two_threads}};
    CHECK(count == 4 && variants.count(arguments[1]) == 1);
    const Count first = std::stoull(arguments[2]), end = first + std::stoull(arguments[3]);
    for (Count seed = first; seed < end; ++seed) {
        const Plan plan(seed, variants.at(arguments[1]));
        std::cout << "seed=" << seed << " demand=" << plan.demand_percent();
        print("bare", play<BareCursors>(plan));
        print("group", play<queuecore::Group>(plan));
        std::cout << '\n';
    }
}
