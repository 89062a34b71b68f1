// Our reimplementations of ActiveMQ's memory counter, as baselines for the benchmarks and the demo. Do not use them in
// a broker.
//
// Both are thread-safe, and provide the per-message calls of queuecore::Usage.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <shared_mutex>

// ActiveMQ's original counter, in which a read-write lock guards the bytes and their percentage.
class LockedCounter {
  public:
    explicit LockedCounter(std::int64_t limit, LockedCounter* parent = nullptr) : limit_(limit), parent_(parent) {}

    void increase(std::int64_t bytes) {
        {
            const std::lock_guard lock(mutex_);
            const bool was_full = percent_ >= 100;
            bytes_ += bytes;
            percent_ = bytes_ * 100 / limit_;
            if (was_full && percent_ < 100) has_space_.notify_all();
        }
        if (parent_ != nullptr) parent_->increase(bytes);
    }
    void decrease(std::int64_t bytes) { increase(-bytes); }

    int percent() const {
        const std::shared_lock lock(mutex_);
        return static_cast<int>(percent_);
    }
    bool is_full() const { return (parent_ != nullptr && parent_->is_full()) || percent() >= 100; }

    // Checks only this level, not its parents.
    void wait_for_space() {
        if (percent() < 100) return;
        std::unique_lock lock(mutex_);
        has_space_.wait(lock, [&] { return percent_ < 100; });
    }

  private:
    std::int64_t limit_;
    LockedCounter* parent_;
    alignas(128) mutable std::shared_mutex mutex_;
    std::int64_t bytes_ = 0, percent_ = 0;
    std::condition_variable_any has_space_;
};

// The counter of ActiveMQ's pull request 2671. It keeps the bytes in an atomic counter, and a thread takes the lock
// only if it has changed the percentage. The pull request divides twice: by the limit, and by the step to which
// percentages are rounded.
template <bool divides_twice = true>
class AtomicCounter {
  public:
    explicit AtomicCounter(std::int64_t limit, AtomicCounter* parent = nullptr) : limit_(limit), parent_(parent) {}

    void increase(std::int64_t bytes) {
        for (AtomicCounter* level = this; level != nullptr; level = level->parent_) {
            const std::int64_t total = level->bytes_ += bytes;
            if (level->percent_of(total) != level->percent_) level->publish();
        }
    }
    void decrease(std::int64_t bytes) { increase(-bytes); }

    int percent() const { return static_cast<int>(percent_); }
    bool is_full() const { return (parent_ != nullptr && parent_->is_full()) || percent_ >= 100; }

    // Checks only this level, not its parents.
    void wait_for_space() {
        if (percent_ < 100) return;
        std::unique_lock lock(mutex_);
        has_space_.wait(lock, [&] { return percent_ < 100; });
    }

  private:
    std::int64_t percent_of(std::int64_t bytes) const {
        const std::int64_t percent = bytes * 100 / limit_;
        if constexpr (!divides_twice) return percent;
        const std::int64_t step = step_;
        return percent / step * step;
    }

    [[gnu::cold]] void publish() {
        const std::lock_guard lock(mutex_);
        // Repeat until the percentage is stable, because another thread may change the bytes after this one has read
        // them, compare with the old percentage, and see nothing to publish.
        do {
            const std::int64_t percent = percent_of(bytes_);
            if (percent_.exchange(percent) >= 100 && percent < 100) has_space_.notify_all();
        } while (percent_ != percent_of(bytes_));
    }

    // The pull request makes the settings volatile.
    std::atomic<std::int64_t> limit_, step_{1}, percent_{0};
    AtomicCounter* parent_;
    alignas(128) std::atomic<std::int64_t> bytes_{0};
    std::mutex mutex_;
    std::condition_variable has_space_;
};
