// The benchmark of ActiveMQ's pull request 2671, for any counter: 16 destinations share a limit of 123 GB, which is 48.5 % used.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <deque>
#include <future>
#include <stdexcept>
#include <thread>
#include <vector>

// Performs a broker's memory accounting for one message. Returns false if the memory appears to be full.
template <typename Counter>
bool count_message(Counter& destination, const Counter& broker) {
    destination.increase(1024);
    const bool is_full = destination.is_full();
    const int percent = destination.percent();
    const bool is_broker_full = broker.is_full();
    destination.decrease(1024);
    return !is_full && percent < 100 && !is_broker_full;
}

// A broker and its 16 destinations. With more than two levels, tenants form the levels in between.
template <typename Counter>
class CounterTree {
  public:
    static constexpr std::int64_t limit = 123'000'000'000;

    explicit CounterTree(std::size_t levels = 2) {
        parents_.emplace_back(limit);
        while (parents_.size() + 1 < levels) parents_.emplace_back(limit, &parents_.back());
        while (destinations_.size() < 16) destinations_.emplace_back(limit, &parents_.back());
        broker().increase(limit / 1000 * 485);
    }

    Counter& broker() { return parents_.front(); }
    Counter& destination(std::size_t thread) { return destinations_[thread % destinations_.size()]; }

  private:
    std::deque<Counter> parents_, destinations_;
};

// Counts a batch of messages while the memory is half full.
template <typename Counter>
void count_messages(Counter& destination, const Counter& broker, std::int64_t messages) {
    for (std::int64_t i = 0; i < messages; ++i) {
        if (!count_message(destination, broker)) throw std::logic_error("a counter is full at half of its limit");
    }
}

// Returns the combined throughput of this many threads, each of which uses one destination.
template <typename Counter>
double messages_per_second(int threads, std::chrono::milliseconds duration, std::size_t levels = 2) {
    constexpr std::int64_t batch = 64;
    CounterTree<Counter> tree(levels);
    const Counter& broker = tree.broker();

    std::atomic<bool> is_over{false};
    std::vector<std::future<std::int64_t>> counts;
    std::promise<void> start; // If a thread cannot be created, its destructor lets the others end.
    const auto work = [&, started = start.get_future().share()](Counter* destination) {
        started.get();
        std::int64_t count = 0;
        for (; !is_over; count += batch) count_messages(*destination, broker, batch);
        return count;
    };
    for (int thread = 0; thread < threads; ++thread) {
        counts.push_back(std::async(std::launch::async, work, &tree.destination(thread)));
    }
    const auto begin = std::chrono::steady_clock::now();
    start.set_value();
    std::this_thread::sleep_for(duration);
    is_over = true;
    const std::chrono::duration<double> seconds = std::chrono::steady_clock::now() - begin;

    double messages = 0;
    for (auto& count : counts) messages += static_cast<double>(count.get());
    return messages / seconds.count();
}
