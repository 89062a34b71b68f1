// The messages that one consumer holds, and how many more it may get. The threaded server uses this file too.
//
// A body cannot be released before its socket write has completed. The prefetch alone would therefore let a client that
// stops reading, or a slow network, fill the memory, so the window also limits the unsent bytes.
//
// Invariants:
// 1. `unsent_bytes_` is the total of the unsent messages and `overdue_writes_`.
// 2. A window with free prefetch and nothing unsent has credit, however large the next message is.
#ifndef EXAMPLE_BROKER_WINDOW_HPP
#define EXAMPLE_BROKER_WINDOW_HPP

#include <queuecore.h>

#include <cstdint>
#include <map>
#include <optional>
#include <utility>

namespace example {

/// From this memory usage, start no pull for a consumer that has unsent messages. The group shortens its pages from here
/// on, so the memory is better spent on those than on bodies that wait for a socket.
inline constexpr int pacing_percent = 70;

class Window {
  public:
    Window(qc_queue_id queue_id, std::size_t prefetch, std::uint64_t max_unsent_bytes)
        : queue(queue_id), prefetch_(prefetch), max_unsent_bytes_(max_unsent_bytes) {}

    /// Assumes that the next messages are as large as the last one, so check it again after each delivery.
    std::size_t credit() const {
        if (unsent_bytes_ > max_unsent_bytes_) return 0;
        const std::uint64_t fitting = (max_unsent_bytes_ - unsent_bytes_) / last_bytes_;
        const std::size_t free_prefetch = prefetch_ - messages_.size();
        return fitting < free_prefetch ? fitting + 1 : free_prefetch;
    }

    bool has_unsent() const { return unsent_bytes_ > 0; }

    /// Records a delivery. `bytes` is the size that the group counts, and must be positive.
    void add(std::uint64_t sequence, std::uint64_t bytes, std::uint64_t disk_bytes) {
        messages_.emplace_hint(messages_.end(), sequence, Held{disk_bytes, bytes});
        unsent_bytes_ += bytes;
        last_bytes_ = bytes;
    }

    /// Records a completed socket write, and tells the group. Returns false if the consumer has settled the message.
    template <typename Group>
    bool on_sent(Group& group, std::uint64_t sequence) {
        if (end_overdue_write(sequence)) return true; // it precedes any redelivery on the socket
        const auto message = messages_.find(sequence);
        if (message == messages_.end()) return false;
        unsent_bytes_ -= std::exchange(message->second.unsent_bytes, 0);
        group.sent(queue, sequence); // it releases the body when memory is short
        return true;
    }

    /// For an acknowledgement or a rejection, which shows that the message is no longer in the socket. Returns its size
    /// on disk, or nothing if the consumer does not hold it.
    std::optional<std::uint64_t> remove(std::uint64_t sequence) {
        const auto removed = messages_.extract(sequence);
        if (!removed) return std::nullopt;
        unsent_bytes_ -= removed.mapped().unsent_bytes;
        return removed.mapped().disk_bytes;
    }

    /// Removes a message, but keeps counting its unfinished write, or every timeout would add a copy to a frozen socket.
    /// Returns false if the consumer does not hold the message.
    bool time_out(std::uint64_t sequence) {
        const auto removed = messages_.extract(sequence);
        if (!removed) return false;
        if (removed.mapped().unsent_bytes > 0) overdue_writes_.emplace(sequence, removed.mapped().unsent_bytes);
        return true;
    }

    /// The acknowledgement has to know which store has the message. Only brokers with transient messages need these two.
    void mark_transient(std::uint64_t sequence) { messages_.at(sequence).is_transient = true; }
    bool holds_transient(std::uint64_t sequence) const {
        const auto found = messages_.find(sequence);
        return found != messages_.end() && found->second.is_transient;
    }

    /// Calls `visit` with each sequence number, in order.
    template <typename Visit>
    void for_each(const Visit& visit) const {
        for (const auto& message : messages_) visit(message.first);
    }

    /// Call it when the queue is removed, so that later events find no message.
    void clear() {
        messages_.clear();
        overdue_writes_.clear();
        unsent_bytes_ = 0;
    }

    const qc_queue_id queue;

  private:
    struct Held {
        std::uint64_t disk_bytes; // a released message has no body to measure
        std::uint64_t unsent_bytes;
        bool is_transient = false;
    };

    bool end_overdue_write(std::uint64_t sequence) {
        const auto write = overdue_writes_.extract(sequence);
        if (write) unsent_bytes_ -= write.mapped();
        return !write.empty();
    }

    const std::size_t prefetch_;
    const std::uint64_t max_unsent_bytes_;
    std::map<std::uint64_t, Held> messages_;                     // by sequence number
    std::multimap<std::uint64_t, std::uint64_t> overdue_writes_; // their sizes, by sequence number
    std::uint64_t unsent_bytes_ = 0, last_bytes_ = 1;
};

} // namespace example

#endif
