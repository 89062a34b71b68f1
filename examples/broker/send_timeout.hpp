// Tells the server to close connections that have stopped taking their messages, once memory is short. Their sockets
// need those bodies, so nothing else can free that memory.
//
// Invariant: every registered connection with an unsent message is in `watched_`. Idle ones leave it at the next check.
#ifndef EXAMPLE_BROKER_SEND_TIMEOUT_HPP
#define EXAMPLE_BROKER_SEND_TIMEOUT_HPP

#include "core.hpp"

#include <set>

namespace example {

/// Runs once on the loop when a connection has timed out. Close its socket, discard its queued writes, and call
/// Consumers::disconnect(), here or in a later event. It must not throw.
using OnSendTimeout = std::function<void(ConnectionId)>;

class SendTimeout {
  public:
    SendTimeout(const Core& core, const queuecore::Usage& memory, OnSendTimeout close)
        : core_(core), memory_(0, &memory), close_(std::move(close)) {
        if (!close_) throw std::invalid_argument("on_send_timeout must not be empty");
    }

    /// Call it with each delivery.
    void watch(const Connections::Pointer& connection) {
        if (connection->id != 0 && !std::exchange(connection->is_watched, true)) watched_.push_back({connection});
    }

    void on_timer() {
        const auto elapsed = std::chrono::floor<Milliseconds>(Clock::now() - last_check_);
        if (elapsed < check_interval || core_.is_stopping) return;
        last_check_ += elapsed;
        // Decide this once for all connections, or the remaining frozen ones would take the memory that was freed.
        const bool is_memory_short = memory_.is_under_pressure(short_percent);
        for (Watched& watched : std::exchange(watched_, {})) {
            Connections::Connection& connection = *watched.connection;
            connection.is_watched = !connection.windows.empty() && connection.budget->unsent_bytes() > 0;
            if (!connection.is_watched) continue;
            const std::uint64_t sent = connection.budget->sent_bytes();
            const bool is_stalled = std::exchange(watched.sent_bytes, sent) == sent;
            watched.stalled_for = is_stalled ? watched.stalled_for + std::min(elapsed, max_step) : Milliseconds(0);
            if (is_memory_short && watched.stalled_for >= core_.options.send_timeout && !std::exchange(connection.has_timed_out, true)) {
                report(connection, watched.stalled_for);
            }
            watched_.push_back(std::move(watched));
        }
    }

  private:
    using Clock = std::chrono::steady_clock;
    using Milliseconds = std::chrono::milliseconds;

    static constexpr Milliseconds check_interval{100};
    /// While the loop or the whole process is paused, no completion can be reported, and that is not the client's fault.
    static constexpr Milliseconds max_step{1000};
    /// The guarantee of progress ends where congested sockets take this much of the limit.
    static constexpr int short_percent = 50;
    static constexpr std::size_t max_logged_queues = 100;

    struct Watched {
        Connections::Pointer connection;
        std::optional<std::uint64_t> sent_bytes{}; // at the last check
        Milliseconds stalled_for{0};
    };

    void report(const Connections::Connection& connection, Milliseconds stalled_for) const {
        log_warning("connection " + std::to_string(connection.id) + " has completed no write for " + std::to_string(stalled_for.count()) +
                    " ms and memory is short, so it will be closed; it holds messages of " + queues_of(connection));
        close_(connection.id);
    }

    std::string queues_of(const Connections::Connection& connection) const {
        std::set<std::string> names;
        for (const auto& [consumer, window] : connection.windows) {
            const auto queue = core_.find(window->queue);
            if (!window->is_empty()) names.insert(queue ? for_log(queue->name) : "a deleted queue");
        }
        std::string list;
        for (std::size_t count = 0; count < max_logged_queues && !names.empty(); ++count) {
            list += (count == 0 ? "" : ", ") + names.extract(names.begin()).value();
        }
        return names.empty() ? list : list + " and " + std::to_string(names.size()) + " more";
    }

    const Core& core_;
    const queuecore::Usage memory_; // an empty child of the memory tracker, whose own handle may be destroyed first
    const OnSendTimeout close_;
    std::vector<Watched> watched_;
    Clock::time_point last_check_ = Clock::now();
};

} // namespace example

#endif
