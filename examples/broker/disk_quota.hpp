// Bounds the stored messages, so that producers wait before the store itself is full.
#ifndef EXAMPLE_BROKER_DISK_QUOTA_HPP
#define EXAMPLE_BROKER_DISK_QUOTA_HPP

#include <queuecore.hpp>

namespace example {

/// Who publishes. A consumer that publishes before it acknowledges must not wait for a quota that its input fills.
enum class Role { producer, consumer };

/// Both trackers count every message until it is deleted, and differ only in their limits. After a wait, the second one
/// catches up an event later, so one batch of deletes can admit messages at both gates.
struct DiskQuota {
    DiskQuota(std::uint64_t quota, std::uint64_t capacity) : for_producers(quota), for_consumers(capacity) {}

    /// The tracker at which a publish waits.
    queuecore::Usage& gate(Role role) { return role == Role::producer ? for_producers : for_consumers; }

    /// Counts the bytes that gate(role) has admitted in the other tracker too.
    queuecore::Reservation mirror(Role role, std::uint64_t bytes) {
        queuecore::Usage& other = role == Role::producer ? for_consumers : for_producers;
        other.increase(bytes);
        return other.adopt(bytes);
    }

    void recover(std::uint64_t stored_bytes) { // they may exceed the limits
        for_producers.increase(stored_bytes);
        for_consumers.increase(stored_bytes);
    }

    void release(std::uint64_t bytes) {
        for_producers.decrease(bytes);
        for_consumers.decrease(bytes);
    }

    /// Follows a store's recount of its messages.
    void correct(std::uint64_t old_bytes, std::uint64_t new_bytes) {
        if (new_bytes > old_bytes) recover(new_bytes - old_bytes);
        else release(old_bytes - new_bytes);
    }

    queuecore::Usage for_producers, for_consumers;
};

} // namespace example

#endif
