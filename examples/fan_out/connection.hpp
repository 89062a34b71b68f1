// Limits the bytes that wait for one client's socket, and lets the client's subscriptions take turns.
//
// Each subscription has a numbered turn, which it keeps until it has sent something. The lowest number goes first.
//
// Invariants:
// 1. While a subscription is in `blocked_`, a write is unfinished, and its completion resumes the blocked ones.
// 2. Others can fill the socket while a subscription waits for a store read, and its page could be evicted before there
//    is room again. So that this cannot repeat indefinitely, the lowest turn in `reading_` may send one message beyond
//    the limit. That happens only once until the socket has drained to its limit. A subscription whose read fails
//    leaves `reading_` until a retry succeeds, so that an unreadable log cannot starve the others.
#ifndef FAN_OUT_CONNECTION_HPP
#define FAN_OUT_CONNECTION_HPP

#include "log_store.hpp"

#include <algorithm>
#include <map>
#include <set>

namespace fan_out {

using SubscriptionId = std::uint64_t;

struct Delivery {
    SubscriptionId subscription;
    Sequence sequence;
    const Message& message; ///< Stays valid until you report it with on_sent(), or destroy the connection.
    /// How many unacknowledged messages before this one are no longer in the log. They are reported again after a
    /// reconnect or a restart, until this delivery is acknowledged.
    std::uint64_t missed;
    /// An earlier connection may have received it. After a restart, that is so for every recovered message.
    bool is_redelivered;
};

class Connection {
  public:
    /// Queues a socket write. It must not block, throw, or call the cache, a subscription or a connection.
    using Send = std::function<void(const Delivery&)>;

    Connection(TopicMemory& memory, Send send) : memory_(memory), send_(std::move(send)) {}
    Connection(const Connection&) = delete;

    /// Detaches its subscriptions, and releases the unsent messages.
    ~Connection() {
        while (!senders_.empty()) (*senders_.begin())->detach();
        on_sent(unsent_.size());
    }

    /// Reports that the socket has taken the oldest `count` deliveries, and sends more.
    void on_sent(std::size_t count) {
        const auto end = unsent_.begin() + std::min(count, unsent_.size());
        for (auto body = unsent_.begin(); body != end; ++body) {
            unsent_bytes_ -= (*body)->memory.bytes();
            memory_.end_send(**body);
        }
        unsent_.erase(unsent_.begin(), end);
        while (!blocked_.empty() && has_room()) blocked_.begin()->second->pull();
    }

  private:
    friend class Subscription;

    struct Sender {
        virtual ~Sender() = default;
        virtual void pull() = 0;
        virtual void detach() = 0;
        std::uint64_t turn = 0;
    };

    // The number is limited too, because the references to tiny messages could outweigh their shared bodies.
    bool has_room() const { return unsent_bytes_ <= memory_.max_unsent_bytes() && unsent_.size() < 128; }

    // Returns whether the sender may send one message now.
    bool admit(const Sender& sender) {
        if (has_room() && (blocked_.empty() || sender.turn <= blocked_.begin()->first)) {
            has_exceeded_limit_ = false;
            return true;
        }
        return !reading_.empty() && sender.turn == *reading_.begin() && !std::exchange(has_exceeded_limit_, true);
    }

    void send(SubscriptionId subscription, Row row, std::uint64_t missed, bool is_redelivered) {
        const Message& message = *unsent_.emplace_back(std::move(row.body));
        unsent_bytes_ += message.memory.bytes();
        memory_.begin_send(message);
        send_({subscription, row.sequence, message, missed, is_redelivered});
    }

    void renew_turn(Sender& sender) { sender.turn = ++last_turn_; }
    void wait_for_room(Sender& sender) { blocked_.emplace(sender.turn, &sender); }
    void wait_for_read(const Sender& sender) { reading_.insert(sender.turn); }
    void end_wait(const Sender& sender) {
        blocked_.erase(sender.turn);
        reading_.erase(sender.turn);
    }

    TopicMemory& memory_;
    const Send send_;
    std::vector<Body> unsent_;
    std::size_t unsent_bytes_ = 0;
    std::set<Sender*> senders_;
    std::map<std::uint64_t, Sender*> blocked_; // by turn
    std::set<std::uint64_t> reading_;
    std::uint64_t last_turn_ = 0;
    bool has_exceeded_limit_ = false;
};

} // namespace fan_out

#endif
