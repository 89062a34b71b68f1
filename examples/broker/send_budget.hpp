// Limits the bytes that wait for one connection's socket, and lets the connection's subscriptions take turns.
//
// A body cannot be released before its socket write has completed. The prefetch alone would therefore let a client that
// stops reading, or a slow network, fill the memory. So would a limit per subscription, since a client can have thousands.
//
// Each subscription has a numbered *turn*, and the waiting one with the lowest number goes first. It keeps that number
// until it has been sent a whole limit of bytes, as in deficit round robin. A queue that has to read a page therefore
// does not lose its place, and a quiet queue usually goes ahead of the backlogs.
//
// Invariant: a subscription that has been refused stays in `waiting_` until it gets room, withdraws, or is returned by
// resume_next(). So none is forgotten, provided that the broker resumes them after each completed write.
#ifndef EXAMPLE_BROKER_SEND_BUDGET_HPP
#define EXAMPLE_BROKER_SEND_BUDGET_HPP

#include <cstdint>
#include <map>

namespace example {

class SendBudget {
  public:
    struct Turn {
        std::uint64_t subscription, number;
        std::uint64_t bytes = 0; ///< Delivered under this number.
    };

    explicit SendBudget(std::uint64_t max_unsent_bytes) : limit_(max_unsent_bytes) {}

    std::uint64_t unsent_bytes() const { return delivered_bytes_ - sent_bytes_; }
    std::uint64_t sent_bytes() const { return sent_bytes_; }

    /// After a write has completed, serve the subscription that resume_next() returns, for as long as this is true.
    ///
    /// While several are waiting, the socket first has to drain to half of its limit. Otherwise, each would pull one
    /// message at a time, and under memory pressure, small pulls get small pages.
    bool can_resume() const { return !waiting_.empty() && unsent_bytes() <= (waiting_.size() > 1 ? limit_ / 2 : limit_); }
    std::uint64_t resume_next() { return waiting_.extract(waiting_.begin()).mapped(); }

    // ---- The subscriptions' windows call these.

    Turn new_turn(std::uint64_t subscription) { return {subscription, ++last_number_}; }

    bool admits(const Turn& turn) const {
        if (waiting_.empty() || turn.number < waiting_.begin()->first) return unsent_bytes() <= limit_;
        return turn.number == waiting_.begin()->first && can_resume();
    }
    /// Only valid while admits() is true. One more message of any size may follow these bytes.
    std::uint64_t free_bytes() const { return limit_ - unsent_bytes(); }

    void wait(const Turn& turn) { waiting_.try_emplace(turn.number, turn.subscription); }
    void withdraw(const Turn& turn) {
        if (!waiting_.empty()) waiting_.erase(turn.number);
    }

    /// The subscription must not be waiting.
    void begin_write(Turn& turn, std::uint64_t bytes) {
        delivered_bytes_ += bytes;
        turn.bytes += bytes;
        if (turn.bytes >= limit_) turn = new_turn(turn.subscription);
    }
    void end_write(std::uint64_t bytes) { sent_bytes_ += bytes; }

  private:
    const std::uint64_t limit_;
    std::uint64_t delivered_bytes_ = 0, sent_bytes_ = 0, last_number_ = 0;
    std::map<std::uint64_t, std::uint64_t> waiting_; // subscriptions, by the number of their turn
};

} // namespace example

#endif
