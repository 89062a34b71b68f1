// Two shards of a broker, each on a thread of its own.
#ifndef QUEUECORE_TESTS_LOADS_TWO_THREADS_HPP
#define QUEUECORE_TESTS_LOADS_TWO_THREADS_HPP

#include <array>
#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>
#include <utility>

// Runs one step of both shards at the same time. The one that finishes first sleeps, and serves its queues after each signal.
template <typename Shard>
class TwoThreads {
  public:
    explicit TwoThreads(std::deque<Shard>& shards) : shards_(shards) {
        for (const std::size_t index : {0, 1}) {
            shards_[index].on_signal([this, index] {
                const std::lock_guard lock(mutex_);
                is_signalled_[index] = true;
                changed_.notify_all();
            });
        }
    }

    void run(const std::function<void(Shard&)>& step) {
        awake_ = 2;
        std::thread other([&] { work(1, step); });
        work(0, step);
        other.join();
    }

  private:
    void work(std::size_t index, const std::function<void(Shard&)>& step) {
        step(shards_[index]);
        for (;;) {
            shards_[index].settle();
            std::unique_lock lock(mutex_);
            --awake_;
            changed_.notify_all();
            changed_.wait(lock, [&] { return is_signalled_[index] || (awake_ == 0 && !is_signalled_[1 - index]); });
            if (!std::exchange(is_signalled_[index], false)) return;
            ++awake_;
        }
    }

    std::deque<Shard>& shards_;
    std::mutex mutex_;
    std::condition_variable changed_;
    std::array<bool, 2> is_signalled_{};
    int awake_ = 0;
};

#endif
