// The lock of an owning::SharedGroup. Nothing here is for programs.

#ifndef QUEUECORE_SHARED_LOCK_HPP
#define QUEUECORE_SHARED_LOCK_HPP

#include "common.hpp"

#include <atomic>
#include <mutex>

namespace queuecore {
inline namespace QUEUECORE_RELEASE {
namespace detail {

// Marks a thread that is inside a call of any SharedGroup. A second call would wait for its own lock, or for another group whose
// thread waits for this one.
class SharedCall {
  public:
    SharedCall() {
        if (std::exchange(is_running, true)) {
            throw_error(QC_ERR_MISUSE,
                        "a SharedGroup was called from inside a call of one; use the group that you were given, or post a task");
        }
    }
    SharedCall(const SharedCall&) = delete;
    SharedCall& operator=(const SharedCall&) = delete;
    ~SharedCall() { is_running = false; }

  private:
    // Visible, so that the shared objects of a program agree on it.
    [[gnu::visibility("default")]] static inline thread_local bool is_running = false;
};

// A mutex whose first waiter is overtaken only so often. With a std::mutex, a loop that polls a long backlog locks again before a
// waiting caller has woken, thousands of times in a row. Strict turns would cost a context switch for each call.
//
// Only the thread that has the gate waits for the mutex, and the others wait for the gate. Only the owner of the mutex writes
// overtakes_. A thread that has read an older value overtakes once more.
class FairMutex {
  public:
    void lock() {
        if (overtakes_.load(std::memory_order_relaxed) < max_overtakes && mutex_.try_lock()) {
            overtakes_.store(overtakes_.load(std::memory_order_relaxed) + 1, std::memory_order_relaxed);
            return;
        }
        const std::lock_guard<std::mutex> first_in_line(gate_);
        mutex_.lock();
        overtakes_.store(0, std::memory_order_relaxed);
    }

    // The owner has done much work, so nobody overtakes after its unlock.
    void let_waiter_go_next() noexcept { overtakes_.store(max_overtakes, std::memory_order_relaxed); }

    void unlock() noexcept { mutex_.unlock(); }

  private:
    static constexpr int max_overtakes = 64;

    std::mutex mutex_{};
    std::atomic<int> overtakes_{0};
    std::mutex gate_{};
};

} // namespace detail
} // namespace QUEUECORE_RELEASE
} // namespace queuecore

#endif
