// seeded_groups VARIANT FIRST COUNT: plays seeded brokers with many queues, each with bare cursors and with groups. Prints a line for
// each, which compare.py turns into a table.
#include "../harness/runs.hpp"
#include "../harness/simulated_clock.hpp"
#include "../harness/suites.hpp"
#include "bare_cursors.hpp"
#include "two_threads.hpp"

#include <optional>

namespace {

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
        simulated_ms += 10; // each round has one tick
        broker.set_limit(plan.limit_in(round));
        run([&](Dispatcher<Engine>& dispatcher) { dispatcher.begin_round(round); });
        run([](Dispatcher<Engine>& dispatcher) { dispatcher.acknowledge(); });
    }
    for (const Dispatcher<Engine>& dispatcher : dispatchers) dispatcher.report();
    return result;
}

void compare_engines(Count seed, Variant variant) {
    const Plan plan(seed, variant);
    const Result bare = play<BareCursors>(plan);
    const Result group = play<queuecore::Group>(plan);
    print_run(seed, {{"demand", plan.demand_percent()},
                     {"bare_delivered", bare.delivered},
                     {"bare_reads", bare.reads},
                     {"bare_peak", bare.peak_percent},
                     {"bare_throttles", bare.throttles()},
                     {"group_delivered", group.delivered},
                     {"group_reads", group.reads},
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
