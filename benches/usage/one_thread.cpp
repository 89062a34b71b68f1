// Compares the tracker with an inlined atomic counter on one thread, in workloads other than the demo's. The two alternate, and each
// ratio comes from two adjacent samples of the thread's CPU time.
#include "../../cpp-example/usage/activemq_counters.hpp"
#include "../../tests/harness/median.hpp"
#include "queue_tree.hpp"
#include <queuecore.hpp>

#include <cstdio>
#include <ctime>
#include <random>

namespace {

constexpr int messages_per_pass = 10'000;
constexpr std::int64_t KiB = 1 << 10, MiB = 1 << 20;

// ActiveMQ's counter has no reservations, so this checks and then adds, which can exceed the limit.
struct Atomic : AtomicCounter<> {
    using AtomicCounter::AtomicCounter;
    bool try_reserve(std::int64_t bytes) {
        if (is_full()) return false;
        increase(bytes);
        return true;
    }
};

// Each message goes to another queue, in an order that the CPU cannot prefetch.
template <typename Counter, int earlier_messages>
struct Spread {
    Spread() {
        // Earlier messages leave no trace in an atomic counter.
        if (!std::is_same_v<Counter, Atomic>) tree.send_to_each(earlier_messages);
        for (Counter& queue : tree.queues) order.push_back(&queue);
        std::ranges::shuffle(order, std::mt19937(1));
    }
    [[gnu::noinline]] void pass() {
        for (Counter* queue : order) count_messages(*queue, tree.broker, 1);
    }
    QueueTree<Counter> tree{messages_per_pass};
    std::vector<Counter*> order;
};
template <typename Counter>
using NewQueues = Spread<Counter, 0>;
template <typename Counter>
using BusyQueues = Spread<Counter, messages_to_own>;

// The broker has room for one message, so it refuses a second one until the first is released.
template <typename Counter>
struct Refusal {
    [[gnu::noinline]] void pass() {
        Counter& queue = tree.queues.front();
        for (int i = 0; i < messages_per_pass; ++i) {
            if (!queue.try_reserve(KiB) || queue.try_reserve(KiB)) throw std::logic_error("exactly one message should fit");
            queue.decrease(KiB);
        }
    }
    QueueTree<Counter> tree{16, 64 * MiB, 64 * MiB - KiB};
};

template <typename Counter>
struct ReserveAndRelease {
    [[gnu::noinline]] void pass() {
        Counter& queue = tree.queues.front();
        for (int i = 0; i < messages_per_pass; ++i) {
            if (!queue.try_reserve(KiB)) throw std::logic_error("a counter is full at half of its limit");
            queue.decrease(KiB);
        }
    }
    QueueTree<Counter> tree{16};
};

double cpu_nanoseconds() {
    timespec now{};
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return 1e9 * now.tv_sec + now.tv_nsec;
}

double nanoseconds_per_message(auto& workload) {
    workload.pass(); // This pass is not timed, because the other counter has just evicted this one from the caches.
    const double begin = cpu_nanoseconds();
    workload.pass();
    return (cpu_nanoseconds() - begin) / messages_per_pass;
}

template <template <typename> typename Workload>
void row(const char* name, int trees) {
    constexpr int samples_per_tree = 100; // New queues must stay far below `messages_to_own`.
    // The speed also depends on the addresses of the counters, so earlier trees stay allocated.
    std::deque<Workload<Atomic>> atomics;
    std::deque<Workload<queuecore::Usage>> trackers;
    std::vector<double> of_atomic, of_tracker, ratios;
    for (int tree = 0; tree < trees; ++tree) {
        auto& atomic = atomics.emplace_back();
        auto& tracker = trackers.emplace_back();
        for (int i = 0; i < samples_per_tree; ++i) {
            of_atomic.push_back(nanoseconds_per_message(atomic));
            of_tracker.push_back(nanoseconds_per_message(tracker));
            ratios.push_back(of_atomic.back() / of_tracker.back());
        }
    }
    std::printf("%-40s %7zu %10.1f %11.1f   %.2f (%.2f to %.2f)\n", name, ratios.size(), median(of_atomic), median(of_tracker),
                median(ratios), quantile(ratios, 0.25), quantile(ratios, 0.75));
}

} // namespace

int main() try {
    std::puts("\none thread, other workloads: throughput relative to an inlined atomic counter, with quartiles");
    std::printf("%-40s %7s %10s %11s   %s\n", "", "samples", "atomic, ns", "tracker, ns", "ratio");
    row<NewQueues>("10,000 queues, new", 8);
    row<BusyQueues>("10,000 queues, after 4,200 messages each", 4);
    row<Refusal>("a refusal per message", 8);
    row<ReserveAndRelease>("reserve and release", 16);
} catch (const std::exception& error) {
    std::fprintf(stderr, "%s\n", error.what());
    return 1;
}
