// Orders the publishers of a broker that has a queue per subscriber, in several groups on several threads.
#ifndef EXAMPLE_THREADS_PUBLISH_LOCK_HPP
#define EXAMPLE_THREADS_PUBLISH_LOCK_HPP

#include <mutex>

namespace example {

/// A message's ID is its sequence in every queue, and a queue refuses a push below its newest sequence. The groups' locks
/// cannot keep that order, because the subscribers are in several groups and calls of SharedGroups do not nest.
///
/// Lock order: this lock, then one group's lock. `serve` must therefore never publish.
class PublishLock {
  public:
    /// `store()` writes the message and returns its ID. `push(subscriber, id)` pushes it in the subscriber's group.
    template <typename Subscribers, typename Store, typename Push>
    void publish(const Subscribers& subscribers, const Store& store, const Push& push) {
        const std::lock_guard lock(mutex_);
        const auto id = store();
        for (const auto& subscriber : subscribers) push(subscriber, id);
    }

    /// Hold the result while you add or remove a subscription, so that the store's entries match the pushes.
    [[nodiscard]] std::unique_lock<std::mutex> exclude_publishers() { return std::unique_lock(mutex_); }

  private:
    std::mutex mutex_;
};

} // namespace example

#endif
