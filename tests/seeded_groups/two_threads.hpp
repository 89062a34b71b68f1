// Two dispatchers, each on a thread of its own.
#ifndef QUEUECORE_TESTS_SEEDED_GROUPS_TWO_THREADS_HPP
#define QUEUECORE_TESTS_SEEDED_GROUPS_TWO_THREADS_HPP

#include "dispatcher.hpp"

#include <condition_variable>
#include <mutex>
#include <thread>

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

#endif
