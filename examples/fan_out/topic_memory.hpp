// Counts the bodies of all topics in the broker's memory tracker, and decides how much of its limit they may use.
#ifndef FAN_OUT_TOPIC_MEMORY_HPP
#define FAN_OUT_TOPIC_MEMORY_HPP

#include <queuecore.hpp>

#include <stdexcept>
#include <string>

namespace fan_out {

/// A message counts once in the tracker, until the last page, socket or store write has released it.
struct Message {
    std::string text;
    queuecore::Reservation memory;
    mutable std::size_t sockets = 0; ///< How many socket writes need it. Only the cache's thread uses this.
};
using Body = std::shared_ptr<const Message>;

/// Includes the Message, its reference count and the allocator's headers.
inline std::size_t size_of(const std::string& text) { return text.capacity() + 144; }

class TopicMemory {
  public:
    /// `broker` must outlive this object. Throws std::invalid_argument if it has no limit of its own.
    explicit TopicMemory(const queuecore::Usage& broker) : broker_(broker), own_(queuecore::Usage::shared(0, &broker)) {
        if (broker.limit() == 0) throw std::invalid_argument("the memory tracker of a log cache requires a limit");
        tick();
    }

    Body make_body(std::string text) {
        queuecore::Reservation memory = count(size_of(text));
        return std::make_shared<Message>(Message{std::move(text), std::move(memory)});
    }

    /// Never waits or refuses, because the cache evicts to make room afterwards.
    queuecore::Reservation count(std::size_t bytes) {
        own_->increase(bytes);
        return own_->adopt(bytes);
    }

    /// Reads the limit and the waiting requests. That takes the tracker's lock, so it is not done for every message.
    void tick() {
        const qc_usage_stats stats = broker_.stats();
        limit_ = stats.limit_bytes == 0 ? unlimited : std::min(stats.limit_bytes, unlimited);
        // The tracker reports only the size of its oldest request. If that one is stuck, for example at a queue's own
        // limit, it may hide a large request that is waiting for our pages. So yield them for one tick in ten seconds.
        const bool may_hide_request = stats.waiting > 1 && stats.oldest_age_ns > 1'000'000'000;
        awaited_bytes_ = may_hide_request && ++hidden_ticks_ % 1000 == 0 ? limit_ : stats.oldest_bytes;
        if (claim_ticks_ > 0) claim_ticks_ -= 1;
    }

    std::int64_t limit() const { return limit_; }

    // ---- The cache's share

    void note_miss() { claim_ticks_ = 1000; }

    /// Returns how many bytes the cache may keep, given that it has `cached_bytes` now.
    ///
    /// Groups cannot evict our pages, so the topics have to leave them room:
    /// - Topics fill the tracker to 90 % at most, because groups stop caching new messages at 94 %.
    /// - They yield two bytes for each that others use or wait for, because groups shorten their pages from 70 %.
    /// - For ten seconds after a miss, they claim a quarter of the limit if that is free. Otherwise, idle queues would
    ///   keep the cache small indefinitely; the claim raises the usage to where groups evict them.
    /// - The cache can always use a sixteenth, so that its reads do not shrink to one message in a full broker.
    std::int64_t room(std::int64_t cached_bytes) const {
        const std::int64_t own = own_->bytes(), others = broker_.bytes() - own + awaited_bytes_;
        const std::int64_t free = limit_ * 9 / 10 - others;
        const std::int64_t share = std::max(free - others, claim_ticks_ > 0 ? std::min(limit_ / 4, free) : 0);
        return std::max(cached_bytes + share - own, limit_ / 16);
    }

    // ---- The sockets' share

    /// A connection takes another message while it has at most this many unsent bytes.
    ///
    /// All sockets together get only a sixteenth of the limit, because no eviction frees their bodies, and because a
    /// burst that is queued for the network delays the messages of ordinary queues. Beyond that, each connection keeps
    /// enough to batch small messages into one write.
    std::size_t max_unsent_bytes() const { return unsent_bytes_ < limit_ / 16 ? 256 << 10 : 4 << 10; }

    void begin_send(const Message& message) {
        if (message.sockets++ == 0) unsent_bytes_ += message.memory.bytes();
    }
    void end_send(const Message& message) {
        if (--message.sockets == 0) unsent_bytes_ -= message.memory.bytes();
    }

  private:
    static constexpr std::uint64_t unlimited = std::uint64_t{1} << 56U;

    const queuecore::Usage& broker_;
    const std::shared_ptr<queuecore::Usage> own_; // shared, so that bodies can outlive this object
    std::int64_t limit_ = 0, awaited_bytes_ = 0, unsent_bytes_ = 0;
    std::uint64_t claim_ticks_ = 0, hidden_ticks_ = 0;
};

} // namespace fan_out

#endif
