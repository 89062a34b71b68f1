// Carries finished reads to the thread of an owning::Group. Programs do not use this header directly.

#ifndef QUEUECORE_OWNING_READS_HPP
#define QUEUECORE_OWNING_READS_HPP

#include "cursor.hpp"

#include <atomic>
#include <list>
#include <mutex>

namespace queuecore {
inline namespace QUEUECORE_RELEASE {
namespace detail {

// Each body is allocated separately, and its address is in qc_message.user.
template <typename Body>
Body* body_at(std::uint64_t user) noexcept {
    return reinterpret_cast<Body*>(static_cast<std::uintptr_t>(user));
}

// The public methods take a body by reference, and move it only here. With a parameter by value, the compiler could
// move the body first in `push(queue, sequence, body.size(), std::move(body))`, and the size would be 0.
template <typename Body, typename From>
std::unique_ptr<Body> make_body(From&& from) {
    static_assert(std::is_convertible_v<From, Body>, "pass a Body, with std::move() if it cannot be copied");
    return std::make_unique<Body>(std::forward<From>(from));
}

template <typename Body>
qc_message message_for(std::uint64_t sequence, std::uint64_t size_bytes, const std::unique_ptr<Body>& body) {
    if (size_bytes > UINT32_MAX)
        throw_error(QC_ERR_INVALID, "size_bytes must be below 2^32; reject larger messages, and check for a negative size");
    return {sequence, reinterpret_cast<std::uintptr_t>(body.get()), static_cast<std::uint32_t>(size_bytes), 0};
}

inline std::exception_ptr make_error(qc_status status, const char* reason) noexcept {
    try {
        throw Error(status, reason);
    } catch (...) { // or std::bad_alloc
        return std::current_exception();
    }
}

// The result of one store read. It owns the bodies of its messages.
template <typename Body>
struct ReadResult {
    ReadResult(qc_queue_id of_queue, std::uint64_t with_number) noexcept : queue(of_queue), number(with_number) {}
    ReadResult(ReadResult&&) noexcept = default;
    ~ReadResult() {
        for (const qc_message& message : messages) delete body_at<Body>(message.user);
    }

    qc_queue_id queue;
    std::uint64_t number; // counts the reads of that queue, starting at 1
    std::vector<qc_message> messages{};
    std::exception_ptr error{};
};

// Holds the results of deferred reads. Any thread posts them, and the group's thread takes them. Neither step
// allocates.
//
// The posting thread sets has_results_ and then wakes the group. The group's thread checks has_results_ after it has
// armed its wake-up callback. In any other order, it could go to sleep while a result is waiting.
// src/read_pool/mailbox.rs has the same steps, which src/owning/loom_models.rs checks.
template <typename Body>
class ReadMailbox {
  public:
    using Results = std::list<ReadResult<Body>>;

    explicit ReadMailbox(qc_group* group) noexcept : group_(group) {}

    // Queues the results and wakes the group, or drops them if the group is gone.
    void post(Results results) noexcept {
        // Defer the broker's wake-up callback until the mutex is unlocked. The callback may wait for the group's
        // thread, which needs the mutex in next_ready().
        const DeferReady wake_up_later;
        const std::lock_guard<std::mutex> lock(mutex_);
        if (group_ == nullptr) return;
        results_.splice(results_.end(), results);
        has_results_ = true;
        // Wake under the mutex, or the group's thread could destroy the group while this one is waking it.
        qc_group_wake(group_);
    }
    bool has_results() const noexcept { return has_results_; }
    // Removes the oldest result. has_results() must be true.
    Results take_oldest() noexcept {
        Results oldest;
        const std::lock_guard<std::mutex> lock(mutex_);
        oldest.splice(oldest.end(), results_, results_.begin());
        has_results_ = !results_.empty();
        return oldest;
    }
    // Drops the queued results and all later ones. The group calls it before it is destroyed.
    void close() noexcept {
        Results destroyed_after_the_lock;
        const std::lock_guard<std::mutex> lock(mutex_);
        group_ = nullptr;
        destroyed_after_the_lock.swap(results_);
        has_results_ = false;
    }

  private:
    std::mutex mutex_{};
    qc_group* group_;
    Results results_{};
    std::atomic<bool> has_results_{false};
};

} // namespace detail
} // namespace QUEUECORE_RELEASE
} // namespace queuecore

#endif
