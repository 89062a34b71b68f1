#include "at_limit.hpp"

#include "activemq_counters.hpp"
#include "../progress.hpp"
#include <queuecore.hpp>

#include <array>
#include <thread>

#include <sys/resource.h>

namespace {

constexpr std::int64_t limit = 64 << 20, message_size = 4 << 10;
constexpr int producers = 16, consumers = 4;
constexpr std::chrono::milliseconds one_run{200};

// ActiveMQ waits first and counts later, so each producer can exceed the limit by a message.
template <typename Baseline>
void take_memory(Baseline& counter) {
    counter.wait_for_space();
    counter.increase(message_size);
}

void take_memory(queuecore::Usage& usage) { usage.acquire(message_size).detach(); }

// A consumer spends one microsecond per message.
void deliver() {
    const auto end = std::chrono::steady_clock::now() + std::chrono::microseconds(1);
    while (std::chrono::steady_clock::now() < end) {
    }
}

double context_switches() {
    rusage usage{};
    getrusage(RUSAGE_SELF, &usage);
    return static_cast<double>(usage.ru_nvcsw + usage.ru_nivcsw);
}

struct Run {
    double messages_per_second, switches_per_1000;
};

template <typename Counter>
Run run() {
    Counter counter(limit);
    // All messages are identical, so a queue is just a count of its messages.
    struct alignas(128) Queue {
        std::atomic<std::int64_t> messages{0};
    };
    std::array<Queue, producers> queues;
    std::atomic<bool> is_over{false};
    std::atomic<std::int64_t> consumed{0};

    const auto produce = [&](int producer) {
        for (; !is_over; ++queues[producer].messages) take_memory(counter);
    };
    const auto consume = [&](int consumer) {
        std::int64_t count = 0;
        while (!is_over) {
            const std::int64_t before = count;
            for (int next = consumer; next < producers; next += consumers) {
                for (; queues[next].messages > 0 && !is_over; ++count) {
                    --queues[next].messages;
                    deliver();
                    counter.decrease(message_size);
                }
            }
            if (count == before) std::this_thread::yield();
        }
        consumed += count;
    };

    const double switches_before = context_switches();
    const auto begin = std::chrono::steady_clock::now();
    std::vector<std::thread> threads;
    for (int producer = 0; producer < producers; ++producer) threads.emplace_back(produce, producer);
    for (int consumer = 0; consumer < consumers; ++consumer) threads.emplace_back(consume, consumer);
    std::this_thread::sleep_for(one_run);
    is_over = true;
    const std::chrono::duration<double> seconds = std::chrono::steady_clock::now() - begin;
    for (int consumer = 0; consumer < consumers; ++consumer) threads[producers + consumer].join();
    for (const Queue& queue : queues) counter.decrease(queue.messages * message_size); // unblocks the producers
    for (int producer = 0; producer < producers; ++producer) threads[producer].join();

    const auto messages = static_cast<double>(std::max<std::int64_t>(consumed, 1));
    return {messages / seconds.count(), (context_switches() - switches_before) / messages * 1000};
}

} // namespace

RowResult run_at_limit() {
    Progress progress("Memory tracker, at the memory limit");
    return measure_row([&](int round) {
        progress.update(1.0 * round / rounds_per_row);
        const Run lock = run<LockedCounter>(), atomic = run<AtomicCounter<>>(), ours = run<queuecore::Usage>();
        return std::vector{lock.messages_per_second, atomic.messages_per_second, ours.messages_per_second,
                           lock.switches_per_1000,   atomic.switches_per_1000,   ours.switches_per_1000};
    });
}

Table table_at_limit(const RowResult& result) {
    const auto row = [&](std::size_t counter, const Label& label) {
        return Row{label, {result.medians[counter], result.medians[3 + counter]}};
    };
    return {"at_the_limit",
            "At the memory limit (64 MiB), 16 producers block until 4 consumers release memory. The reported incident never "
            "reached the limit.",
            {{"messages_per_second", "messages per second"}, {"switches_per_1000", "context switches per 1,000 messages", 1}},
            {row(0, {"lock", before_label}), row(1, {"atomic", fix_label}), row(2, {"queuecore", "queuecore"})}};
}
