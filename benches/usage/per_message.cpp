// Measures the per-message operation of ActiveMQ's pull request, alternating between libqueuecore.so and other
// counters.
#include "../../cpp-example/usage/activemq_counters.hpp"
#include "../../cpp-example/usage/message_pattern.hpp"
#include "spread.hpp"
#include "thread_counts.hpp"
#include <queuecore.hpp>

#include <array>

int main() {
    constexpr std::chrono::milliseconds duration{100};
    constexpr int rounds = 15;
    const std::vector<int> counts = thread_counts("1,2,8");
    std::puts("\nthe pull request's operation: millions a second through libqueuecore.so, and that as a multiple of other counters");
    std::printf("%7s %23s %23s %23s %23s\n", "threads", "queuecore", "inlined atomic", "that, dividing once", "lock");
    for (const int threads : counts) {
        std::array<std::vector<double>, 4> columns;
        for (int round = 0; round < rounds; ++round) {
            const double ours = messages_per_second<queuecore::Usage>(threads, duration);
            columns[0].push_back(ours / 1e6);
            columns[1].push_back(ours / messages_per_second<AtomicCounter<>>(threads, duration));
            columns[2].push_back(ours / messages_per_second<AtomicCounter<false>>(threads, duration));
            columns[3].push_back(ours / messages_per_second<LockedCounter>(threads, duration));
        }
        std::printf("%7d", threads);
        for (const std::vector<double>& column : columns) print_spread(column);
        std::puts("");
    }
}
