// Releases the bodies of sent messages when memory is short, so that a consumer that hangs holds almost none. The
// threaded server uses this file too.
//
// A body is released as soon as it is sent if there is memory pressure at that moment, and otherwise kept for a cheap
// redelivery. The pressure may come later, so a window is also checked once a second after a delivery.
//
// Invariant: a window is in `watched_` while it has kept a body, or may keep its queue's cache from eviction. It leaves
// at the first check that finds neither, so consumers that hold nothing cost nothing.
#ifndef EXAMPLE_BROKER_BODY_RELEASE_HPP
#define EXAMPLE_BROKER_BODY_RELEASE_HPP

#include "../store/errors.hpp"
#include "window.hpp"
#include <queuecore/owning.hpp>

#include <algorithm>

namespace example {

/// `Group` is an owning group.
class BodyRelease {
  public:
    explicit BodyRelease(int percent) : percent_(percent) {}

    /// Call it after each delivery.
    void watch(const std::shared_ptr<Window>& window) {
        if (window->place_) return;
        window->next_check_ = ticks_ + ticks_per_check;
        window->place_ = watched_.insert(watched_.end(), window);
    }

    /// When a consumer leaves, call it for one of the queue's remaining ones, so that its unused credit is withdrawn.
    void watch_remaining(const std::shared_ptr<Window>& window) {
        window->has_open_credit_ = true;
        watch(window);
    }

    /// Empties the window. Call it when its consumer has left, or its queue was removed.
    void forget(Window& window) {
        window.clear();
        if (window.place_) watched_.erase(*window.place_);
        window.place_.reset();
    }

    /// Call it when a socket write has completed. Returns false if the consumer has already settled the message.
    template <typename Group>
    bool on_sent(Group& group, const std::shared_ptr<Window>& window, std::uint64_t sequence) {
        if (window->end_overdue_write(sequence)) return true; // it precedes any redelivery on the socket
        const auto message = window->messages_.find(sequence);
        if (message == window->messages_.end()) return false;
        // [sent]
        if (group.usage(window->queue)->is_under_pressure(percent_)) {
            const Settled result = group.release_body(window->queue, sequence);
            note_release(group, *window, message->second, result); // updates the window
        } else {
            window->set_state(message->second, State::kept);
            watch(window); // the pressure may come later
        }
        // [sent]
        return true;
    }

    /// Call it every 10 ms.
    template <typename Group>
    void tick(Group& group) {
        for (ticks_ += 1; !watched_.empty() && watched_.front()->next_check_ <= ticks_;) {
            const std::shared_ptr<Window> window = std::move(watched_.front());
            watched_.pop_front();
            window->place_.reset();
            if (!check(group, *window)) watch(window);
        }
    }

  private:
    using Settled = queuecore::owning::Settled;
    using State = Window::State;
    static constexpr std::uint64_t ticks_per_check = 100;

    // Returns whether the window needs no further check.
    template <typename Group>
    bool check(Group& group, Window& window) {
        if (window.kept_ == 0 && !may_protect_cache(window)) return true;
        const qc_queue_id queue = window.queue;
        const bool lacks_memory = group.usage(queue)->is_under_pressure(percent_) || group.waits_for_memory(queue);
        if (!lacks_memory || !has_held_since_last_check(window)) return false;
        if (window.kept_ > 0) release_sent(group, window);
        return !may_protect_cache(window) || withdraw_credit(group, window);
    }

    static bool may_protect_cache(const Window& window) {
        return window.has_unsent() || (window.has_open_credit_ && !window.messages_.empty());
    }

    static bool has_held_since_last_check(const Window& window) {
        const auto is_old = [&](const auto& message) { return message.second.check < window.next_check_; };
        return !window.overdue_writes_.empty() || std::any_of(window.messages_.begin(), window.messages_.end(), is_old);
    }

    template <typename Group>
    static void release_sent(Group& group, Window& window) {
        for (auto& [sequence, message] : window.messages_) {
            if (message.state == State::unsent) continue;
            note_release(group, window, message, group.release_body(window.queue, sequence));
        }
    }

    // A release cancels the credit of the queue's last pull, unless the message has expired or that pull is still waiting.
    template <typename Group>
    static void note_release(const Group& group, Window& window, Window::Held& message, Settled result) {
        window.set_state(message, State::released);
        if (!window.has_open_credit_ || result != Settled::done) return;
        window.has_open_credit_ = group.queue_stats(window.queue).last_wait != QC_WAIT_NONE;
    }

    // The group protects as much of a queue's cache from eviction as the last pull has asked for, up to a page. That
    // would last indefinitely if no consumer can take those messages. The smallest pull that finds a message replaces
    // that amount by what is in flight, and a release then cancels it. Returns false if the pull has to be repeated.
    template <typename Group>
    static bool withdraw_credit(Group& group, Window& window) {
        const auto put_back = [&](const auto& message) { group.put_back(window.queue, message.sequence); };
        try {
            if (group.queue_stats(window.queue).in_memory == 0 || group.pull(window.queue, 1, put_back) == 0) return false;
        } catch (const std::exception& error) {
            log_error("read", error.what());
            return false;
        }
        release_sent(group, window);
        window.has_open_credit_ = false;
        return true;
    }

    const int percent_;
    std::uint64_t ticks_ = 0;
    std::list<std::shared_ptr<Window>> watched_; // in the order of their checks
};

} // namespace example

#endif
