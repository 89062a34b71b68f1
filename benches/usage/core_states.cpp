// Compares the tracker with an inlined atomic counter on one thread, separately for the two states of a CPU core. The argument is
// only a label for the output. A message with five calls of empty functions gives an upper bound for any library behind a C ABI.
//
// A core executes fewer instructions per cycle while its other hardware thread is busy, and a virtual machine can neither see nor
// control that. So each sample is classified by how fast the core runs no-ops just before and after it.
#include "../../tests/harness/median.hpp"
#include "../../cpp-example/usage/activemq_counters.hpp"
#include "../../cpp-example/usage/message_pattern.hpp"
#include "empty_calls.hpp"
#include <queuecore.hpp>

#include <algorithm>
#include <cstdio>
#include <functional>

namespace {

using Clock = std::chrono::steady_clock;

template <typename Work>
double nanoseconds_of(Work work) {
    const auto begin = Clock::now();
    work();
    return std::chrono::duration<double, std::nano>(Clock::now() - begin).count();
}

// How many no-ops the core executes during one multiplication. A chain of multiplications depends on the clock rate but not on the
// other hardware thread, so the result depends only on the latter.
double core_width() {
    constexpr int rounds = 500, multiplications = 8, no_ops = 96;
    const double chain = nanoseconds_of([] {
        std::uint64_t value = 3;
        for (int i = 0; i < rounds * multiplications; ++i) {
            value *= value;
            asm volatile("" : "+r"(value));
        }
    });
    const double independent = nanoseconds_of([] {
        for (int i = 0; i < rounds; ++i) asm volatile(".rept %c0\n nop\n .endr" : : "i"(no_ops));
    });
    return (chain / multiplications) / (independent / no_ops);
}

template <typename Counter>
[[gnu::noinline]] double nanoseconds_per_message(CounterTree<Counter>& tree) {
    constexpr std::int64_t messages = 4000;
    return nanoseconds_of([&] { count_messages(tree.destination(0), tree.broker(), messages); }) / messages;
}

struct Sample {
    double narrowest, widest;      // of the core, before and after
    double atomic, tracker, empty; // nanoseconds per message
    double ratio() const { return atomic / tracker; }
    double bound() const { return atomic / empty; }
};

std::vector<Sample> measure() {
    std::vector<Sample> samples;
    // The speed also depends on the addresses of the counters, so each round has its own.
    std::deque<CounterTree<AtomicCounter<>>> atomics;
    std::deque<CounterTree<queuecore::Usage>> trackers;
    CounterTree<EmptyCounter> empty;
    for (const auto end = Clock::now() + std::chrono::seconds(20); Clock::now() < end;) {
        auto& atomic = atomics.emplace_back();
        auto& tracker = trackers.emplace_back();
        for (int i = 0; i < 500; ++i) {
            const double before = core_width();
            const double of_atomic = nanoseconds_per_message(atomic), of_tracker = nanoseconds_per_message(tracker);
            const double of_empty = nanoseconds_per_message(empty);
            const double after = core_width();
            samples.push_back({std::min(before, after), std::max(before, after), of_atomic, of_tracker, of_empty});
        }
    }
    return samples;
}

template <typename Figure>
std::vector<double> column(const std::vector<Sample>& samples, Figure figure) {
    std::vector<double> values(samples.size());
    std::transform(samples.begin(), samples.end(), values.begin(), std::mem_fn(figure));
    return values;
}

template <typename Filter>
void print_state(const char* name, const std::vector<Sample>& all, Filter is_in_state) {
    std::vector<Sample> samples;
    std::copy_if(all.begin(), all.end(), std::back_inserter(samples), is_in_state);
    std::printf("%-12s %7zu", name, samples.size());
    if (!samples.empty()) {
        const std::vector<double> ratios = column(samples, &Sample::ratio), bounds = column(samples, &Sample::bound);
        std::printf(" %7.1f %10.1f %11.1f   %.2f (%.2f to %.2f)", median(column(samples, &Sample::narrowest)),
                    median(column(samples, &Sample::atomic)), median(column(samples, &Sample::tracker)), median(ratios),
                    quantile(ratios, 0.25), quantile(ratios, 0.75));
        std::printf(" %17.1f   %.2f (%.2f to %.2f)", median(column(samples, &Sample::empty)), median(bounds), quantile(bounds, 0.25),
                    quantile(bounds, 0.75));
    }
    std::puts("");
}

} // namespace

int main(int argc, char** argv) try {
    const std::vector<Sample> samples = measure();
    // This assumes that the program had the core to itself for at least 1 % of the run. The widths of several runs show if it did.
    const double full_width = quantile(column(samples, &Sample::narrowest), 0.99);
    std::printf("\none thread, %s library: throughput relative to an inlined atomic counter, with quartiles\n",
                argc > 1 ? argv[1] : "this");
    std::printf("%-12s %7s %7s %10s %11s   %-19s %17s   %s\n", "", "samples", "width", "atomic, ns", "tracker, ns", "ratio",
                "empty calls, ns", "ratio");
    print_state("own core", samples, [&](const Sample& it) { return it.narrowest > 0.95 * full_width; });
    print_state("shared core", samples, [&](const Sample& it) { return it.widest < 0.85 * full_width; });
} catch (const std::exception& error) {
    std::fprintf(stderr, "%s\n", error.what());
    return 1;
}
