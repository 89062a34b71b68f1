// Each row works on a few queues or messages among many, so that it measures the algorithm rather than cache misses.
// The exceptions are the rows "in turn" and "oldest", which have to visit all of them.
#include "scaling.hpp"

#include "../../tests/harness/median.hpp"
#include "group_setups.hpp"
#include "setups.hpp"

#include <cstdio>
#include <ctime>

namespace {

template <typename Setup>
double compare(const char* what, std::size_t size, std::initializer_list<std::pair<const char*, void (Setup::*)()>> rows) {
    constexpr int rounds = 11, steps = 10'000;
    Setup usual(size), large(10 * size);
    double worst = 0;
    std::printf("With %zu and %zu %s\n", size, 10 * size, what);
    for (const auto& row : rows) {
        const auto time = [&](Setup& setup, std::vector<double>& nanoseconds) {
            const std::clock_t begin = std::clock();
            for (int step = 0; step < steps; ++step) (setup.*row.second)();
            return nanoseconds.emplace_back(static_cast<double>(std::clock() - begin) * (1e9 / CLOCKS_PER_SEC) / steps);
        };
        std::vector<double> few, many, ratios;
        for (int round = 0; round < rounds; ++round) ratios.push_back(time(large, many) / time(usual, few));
        std::printf("  %-34s %6.0f ns %6.0f ns   ratio %.2f (%.2f to %.2f)\n", row.first, median(few), median(many), median(ratios),
                    quantile(ratios, 0.1), quantile(ratios, 0.9));
        worst = std::max(worst, median(ratios));
    }
    return worst;
}

} // namespace

double measure_scaling() {
    return std::max({
        compare<IdleQueues>("idle queues", 10'000, {{"push, pull, ack", &IdleQueues::pass}, {"create, destroy", &IdleQueues::create}}),
        compare<WaitingQueues>(
            "waiting queues", 10'000,
            {{"read, ack and wait, in turn", &WaitingQueues::serve}, {"end a wait, wait again", &WaitingQueues::wait_again}}),
        compare<IdleGroup>(
            "idle queues in a group", 10'000,
            {{"push, pull, ack", &IdleGroup::pass}, {"add, remove", &IdleGroup::create}, {"tick, next_ready", &IdleGroup::tick}}),
        compare<FullGroup>("idle queues in a group at 85 %", 10'000, {{"add, push, evict, remove", &FullGroup::evict}}),
        compare<WaitingGroup>("waiting queues in a group", 10'000,
                              {{"read, ack and wait, in turn", &WaitingGroup::serve}, {"tick", &WaitingGroup::tick}}),
        compare<HeldMessages>("held messages", 100'000,
                              {{"push, pull, ack the oldest", &HeldMessages::slide},
                               {"requeue both ends, pull them", &HeldMessages::requeue},
                               {"requeue, evict, read again", &HeldMessages::evict},
                               {"push two, remove, clear", &HeldMessages::purge}}),
    });
}
