// queuecore::owning::SharedGroup, and all of <queuecore/owning.hpp>.

#ifndef QUEUECORE_SHARED_GROUP_HPP
#define QUEUECORE_SHARED_GROUP_HPP

#include "owning.hpp"
#include "shared_lock.hpp"

namespace queuecore::owning {

// An owning group that any thread may call. Each call takes a lock, and serves a few ready queues before it unlocks. If more may be
// ready, it wakes your loop. docs/threads.md has the steps of a host.
//
// Calls do not nest. From inside a call of any SharedGroup, with(), poll() and tick() throw an Error with QC_ERR_MISUSE, and change
// nothing. The callbacks of trackers can run there, so let them post a task.
//
// It cannot be moved. Destroy it when no thread calls it any more. That waits for a running `wake`, and none follows.
template <typename Body, typename Store>
class SharedGroup {
  public:
    using Group = owning::Group<Body, Store>;

    // Pulls at a ready queue with the credit of its consumers, even if that is 0. It runs under the lock, on whichever thread has made
    // a call, and has the rules of with(). If it throws, no caller sees that: the queue pauses until the next tick(), which reports it.
    using Serve = std::function<void(Group& group, qc_queue_id queue, Store& store)>;

    // Makes some thread call poll() soon: it posts a task, or writes to an eventfd. It is not called again until that poll() has begun.
    // It runs on any thread, also inside calls of trackers, pages and other groups. It must not throw, call a group or wait for one.
    using Wake = std::function<void()>;

    // What `serve` has thrown at a queue, which may have been removed since. The queue is 0 for an error of the group itself.
    struct Failure {
        qc_queue_id queue;
        std::exception_ptr error;
    };

    // `parent` counts the memory of all queues, as for a Group. Neither function runs before your first call.
    SharedGroup(const Usage& parent, Serve serve, Wake wake, qc_group_options options = {})
        : serve_(std::move(serve)), wake_(std::move(wake)), group_(parent, options) {
        if (!serve_ || !wake_) detail::throw_error(QC_ERR_MISUSE, "serve or wake is empty");
        group_.on_signal([this] { request_poll(); });
    }

    // Calls `work(Group&)` under the lock, and then serves ready queues, also if it throws. Returns its result by value, or passes its
    // exception on. The lock also guards whatever you touch only in `work`, `serve` and a store's read().
    //
    // `work` may make any call of the group but next_ready(), on_signal() and tick(). Nothing refuses these, but queues would stand
    // still. It must not keep or move the group. Nor may it wait for memory, as acquire() does: nobody could evict or acknowledge.
    template <typename Work>
    auto with(Work&& work) {
        const Lock lock(*this);
        return std::forward<Work>(work)(group_);
    }

    // Serves ready queues. Call it after each `wake`: no other call answers that. A poll() too many does no harm.
    void poll() {
        with([this](Group& /*group*/) { is_poll_due_.exchange(false); });
    }

    // Call it every 10 to 100 ms, on any thread. Returns what `serve` has thrown since the last tick, and serves those queues again.
    [[nodiscard]] std::vector<Failure> tick() {
        std::vector<Failure> failures = with([this](Group& group) {
            group.tick();
            return take_failures();
        });
        // Each takes the lock anew, so that many failing queues keep neither callers nor healthy queues waiting.
        for (const Failure& failure : failures) with([&](Group& /*group*/) { resume(failure.queue); });
        return failures;
    }

    // The statistics of the group. It takes no lock, and may be called from anywhere.
    qc_group_stats stats() const { return group_.stats(); }

    /// Returns the deliveries, acknowledgements and requeues of all queues. It takes no lock, and may be called from anywhere.
    qc_delivery_stats delivery_stats() const { return group_.delivery_stats(); }

    /// Returns the totals of the reads that loaded short backlogs after open(); see qc_catch_up_stats. Any thread may call it.
    qc_catch_up_stats catch_up_stats() const { return group_.catch_up_stats(); }

    /// Returns the number of queues that are waiting for their turn at the read limit. Any thread may call it.
    std::uint64_t queued_reads() const { return group_.queued_reads(); }

  private:
    // Invariants, while the lock is free. src/group/loom_models.rs has a model of the first.
    // 1. After the first call, the group's signal is armed, or a poll is due, or some thread is about to request one. Each call cancels
    //    the signal, so a caller that only unlocked would let the loop sleep through the end of a worker's read.
    // 2. A queue that next_ready() has returned was served, or is in paused_. The group does not return it again before its next pull.

    // Bounds the work that one caller does for others. It is tuning, and may change.
    static constexpr int max_turns = 8;

    // The error of each queue, until a tick has taken it.
    using Paused = std::map<qc_queue_id, std::exception_ptr>;

    class Lock {
      public:
        explicit Lock(SharedGroup& shared) : shared_(shared) { shared_.mutex_.lock(); }
        Lock(const Lock&) = delete;
        Lock& operator=(const Lock&) = delete;
        ~Lock() {
            const bool needs_poll = shared_.serve_ready_queues();
            if (needs_poll) shared_.mutex_.let_waiter_go_next();
            shared_.mutex_.unlock();
            if (needs_poll) shared_.request_poll();
        }

      private:
        const detail::SharedCall call_{};
        SharedGroup& shared_;
    };

    void request_poll() noexcept {
        if (!is_poll_due_.exchange(true)) wake_();
    }

    // Returns whether more queues may be ready.
    bool serve_ready_queues() noexcept {
        for (int turn = 0; turn < max_turns; ++turn) {
            if (!spare_ && !allocate_spare()) return true;
            qc_queue_id queue = 0;
            try {
                const auto ready = group_.next_ready();
                if (!ready) return false;
                queue = ready.queue;
                if (paused_.count(queue) == 0) serve_(group_, queue, *ready.store);
            } catch (...) {
                pause(queue);
                // The group itself has failed, so polls would fail too, without end.
                if (queue == 0) return false;
            }
        }
        return true;
    }

    bool allocate_spare() noexcept {
        try {
            Paused one;
            spare_ = one.extract(one.emplace().first);
            return true;
        } catch (const std::bad_alloc&) {
            return false;
        }
    }

    // Keeps the current exception for the next tick.
    void pause(qc_queue_id queue) noexcept {
        spare_.key() = queue;
        spare_.mapped() = std::current_exception();
        paused_.insert(std::exchange(spare_, {}));
    }

    // The queues stay paused. A tick on another thread skips them, since they have no error.
    std::vector<Failure> take_failures() {
        std::vector<Failure> failures;
        failures.reserve(paused_.size());
        for (auto& [queue, error] : paused_) {
            if (error) failures.push_back({queue, std::exchange(error, nullptr)});
        }
        return failures;
    }

    void resume(qc_queue_id queue) noexcept {
        mutex_.let_waiter_go_next();
        spare_ = paused_.extract(queue);
        try {
            if (group_.contains(queue)) serve_(group_, queue, *group_.store(queue));
        } catch (...) {
            pause(queue);
        }
    }

    const Serve serve_;
    const Wake wake_;
    std::atomic<bool> is_poll_due_{false};
    detail::FairMutex mutex_{};
    Paused paused_{};
    Paused::node_type spare_{}; // is allocated ahead, since `serve` may throw for lack of memory
    Group group_;               // is destroyed first: until then, other threads may give its signal
};

} // namespace queuecore::owning

#endif
