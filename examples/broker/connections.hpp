// Groups subscriptions by their connection, and finds those that a completed socket write has made room for.
//
// Invariants:
// 1. A connection is registered while it has a subscription or an unsent message. The writes of a subscription that has
//    ended still count, or a client could fill a frozen socket by subscribing again and again.
// 2. A connection with a waiting subscription is in `due_`, or has an unsent message whose completion checks it again.
#ifndef EXAMPLE_BROKER_CONNECTIONS_HPP
#define EXAMPLE_BROKER_CONNECTIONS_HPP

#include "options.hpp"
#include "window.hpp"

#include <deque>
#include <vector>

namespace example {

/// Never 0 and never reused, so a late event from a closed connection cannot affect another consumer.
using ConsumerId = std::uint64_t;

class Connections {
  public:
    struct Connection {
        ConnectionId id; ///< 0 if it is not registered, and has only one subscription.
        std::shared_ptr<SendBudget> budget;
        std::map<ConsumerId, std::shared_ptr<Window>> windows{}; ///< Includes closed ones with unsent messages.
        bool is_due = false;
        bool is_watched = false, has_timed_out = false; ///< For the send timeout.
    };
    using Pointer = std::shared_ptr<Connection>;

    explicit Connections(std::uint64_t max_unsent_bytes) : max_unsent_bytes_(max_unsent_bytes) {}

    /// Gives a new subscription its window, and returns its connection.
    Pointer join(ConnectionId id, ConsumerId consumer, qc_queue_id queue, std::size_t prefetch) {
        Pointer unregistered;
        Pointer& connection = id != 0 ? by_id_[id] : unregistered;
        if (!connection) connection = std::make_shared<Connection>(Connection{id, std::make_shared<SendBudget>(max_unsent_bytes_)});
        connection->windows[consumer] = std::make_shared<Window>(queue, prefetch, connection->budget, consumer);
        return connection;
    }

    /// Call it when a subscription has ended.
    void leave(const Pointer& connection, ConsumerId consumer) {
        Window& window = *connection->windows.at(consumer);
        window.close();
        if (connection->id != 0 && window.has_unsent()) ended_[consumer] = connection;
        else erase(*connection, consumer);
    }

    /// Records a completed write of a subscription that has ended.
    void on_late_write(ConsumerId consumer, std::uint64_t sequence) {
        const auto found = ended_.find(consumer);
        if (found == ended_.end()) return;
        Window& window = *found->second->windows.at(consumer);
        window.end_overdue_write(sequence);
        after_write(found->second);
        if (!window.has_unsent()) drop_writes(consumer);
    }

    /// Forgets the writes of a subscription that has ended, when its socket is closed.
    void drop_writes(ConsumerId consumer) {
        if (const auto ended = ended_.extract(consumer)) erase(*ended.mapped(), consumer);
    }

    std::vector<ConsumerId> consumers_of(ConnectionId id) const {
        std::vector<ConsumerId> consumers;
        if (const auto found = by_id_.find(id); found != by_id_.end()) {
            for (const auto& window : found->second->windows) consumers.push_back(window.first);
        }
        return consumers;
    }

    /// Call it whenever the connection's unsent bytes may have fallen.
    void after_write(const Pointer& connection) {
        if (connection->budget->can_resume() && !std::exchange(connection->is_due, true)) due_.push_back(connection);
    }

    /// Returns a waiting subscription that has room now, or 0. Serve it before the next call, so that a completed write
    /// resumes only as many subscriptions as it takes to fill the socket again.
    ConsumerId resume_next() {
        while (!due_.empty()) {
            const Pointer connection = std::move(due_.front());
            due_.pop_front();
            connection->is_due = false;
            if (!connection->budget->can_resume()) continue;
            const ConsumerId consumer = connection->budget->resume_next();
            after_write(connection);
            return consumer;
        }
        return 0;
    }

  private:
    void erase(Connection& connection, ConsumerId consumer) {
        connection.windows.erase(consumer);
        if (connection.windows.empty()) by_id_.erase(connection.id);
    }

    const std::uint64_t max_unsent_bytes_;
    std::map<ConnectionId, Pointer> by_id_;
    std::map<ConsumerId, Pointer> ended_; // the subscriptions that have ended with unsent messages
    std::deque<Pointer> due_;
};

} // namespace example

#endif
