// Bounds the acknowledged messages that still have rows, by pausing the deliveries of the queues that have the most.
// The threaded server uses this file too.
//
// Invariant: the pending deletes never exceed the limit plus the consumers' prefetch windows. A queue is paused only
// while some are pending, so a commit always follows that can resume it.
#ifndef EXAMPLE_BROKER_PENDING_DELETES_HPP
#define EXAMPLE_BROKER_PENDING_DELETES_HPP

#include "fair_limit.hpp"
#include <queuecore.h>

#include <unordered_map>
#include <utility>
#include <vector>

namespace example {

class PendingDeletes {
  public:
    explicit PendingDeletes(std::size_t limit) : limit_(limit) {}

    std::size_t count() const { return limit_.used(); }

    /// Call it before each pull. If it returns false, the queue is paused until take_paused() returns it.
    bool admit(qc_queue_id queue) {
        if (accounts_.count(queue) == 0 && limit_.has_room({})) return true;
        Account& account = accounts_[queue];
        if (limit_.admit(account.share)) return true;
        if (!std::exchange(account.is_paused, true)) paused_.push_back(queue);
        return false;
    }

    void add(qc_queue_id queue) { limit_.add(accounts_[queue].share, 1); }

    void finish(qc_queue_id queue) {
        Account& account = accounts_.at(queue);
        limit_.release(account.share, 1);
        if (account.share.used == 0 && !account.is_paused) accounts_.erase(queue);
    }

    /// Call it when a consumer leaves or lowers its prefetch. Otherwise, one that moves from queue to queue
    /// could leave an uncharged window in each.
    void after_window_shrinks(qc_queue_id queue) {
        if (const auto found = accounts_.find(queue); found != accounts_.end()) limit_.charge(found->second.share);
    }

    /// Serve these after each commit. Some may have been deleted.
    std::vector<qc_queue_id> take_paused() {
        for (const qc_queue_id queue : paused_) {
            Account& account = accounts_.at(queue);
            account.is_paused = false;
            if (account.share.used == 0) accounts_.erase(queue);
        }
        return std::exchange(paused_, {});
    }

  private:
    struct Account {
        FairLimit::Share share;
        bool is_paused = false;
    };

    FairLimit limit_;
    std::unordered_map<qc_queue_id, Account> accounts_; // only of queues that have pending deletes or are paused
    std::vector<qc_queue_id> paused_;
};

} // namespace example

#endif
