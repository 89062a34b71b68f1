// The lock of an owning::SharedGroup. Programs do not use this header directly.

#ifndef QUEUECORE_SHARED_LOCK_HPP
#define QUEUECORE_SHARED_LOCK_HPP

#include "common.hpp"

#include <atomic>
#include <mutex>

namespace queuecore {
inline namespace QUEUECORE_RELEASE {
namespace detail {

// Marks a thread that is inside a call of any SharedGroup, in order to refuse nested calls. A nested call would
// deadlock on its own lock, or on that of another group whose thread is waiting for this one.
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
    // The variable is exported, so that all shared objects of a program use the same one.
    [[gnu::visibility("default")]] static inline thread_local bool is_running = false;
};

// A mutex whose first waiter can be overtaken only a limited number of times. With a std::mutex, a loop that polls a
// long backlog relocks before a waiting caller has woken up, thousands of times in a row. Strict FIFO order would
// instead cost a context switch per call.
//
// Only the thread that holds gate_ waits for mutex_, and the others wait for gate_. Only the holder of mutex_ writes
// overtakes_. A thread that reads a stale value merely overtakes once more.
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

    // Prevents overtaking after the next unlock. The holder calls it after it has kept the mutex for a long time.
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
