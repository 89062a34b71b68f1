// Queues have a backlog in their store that is larger than the broker's memory: https://issues.apache.org/jira/browse/AMQ-4495
//
// Their consumers have a large prefetch, so they hold all that fits into memory, and acknowledge it one message after the other.
// ActiveMQ then read one message at a time. Its resolution reads whole pages below 70 % of the limit, and so reads nothing at all
// while other queues hold that much.
#pragma once

#include "../report.hpp"

#include <algorithm>
#include <cstdint>
#include <string>

inline constexpr const char* our_bare_cursors = "bare cursors";
inline const Label keeping_group{"a group", "group, keeps bodies"};
inline const Label limited_group{"a group with queue limits", "group, per-queue limit"};
inline const Label releasing_group{"a group that releases bodies", "group, releases bodies"};

struct CursorSettings {
    std::uint64_t queues = 1;
    std::uint64_t limit = 16 << 20;
    std::uint32_t page = 200;
    std::uint64_t message_size = 1 << 10;

    // The backlog of all queues together is six times the limit.
    std::uint64_t messages_per_queue() const { return std::max<std::uint64_t>(6 * limit / message_size / queues, 1); }

    // Returns qc_cursor_options or qc_queue_options with the same page as the baselines have.
    template <typename QueueOptions>
    QueueOptions page_options() const {
        QueueOptions options{};
        options.page_messages = page;
        options.page_bytes = page * message_size;
        return options;
    }

    // The third table divides that backlog among 1,000 queues, or fewer if it is too small. Their consumers' windows take 42 % of
    // a limit of its own.
    static constexpr std::uint64_t window = 20, messages_per_small_queue = 96;
    CursorSettings with_many_queues() const {
        CursorSettings many = *this;
        many.queues = std::clamp<std::uint64_t>(messages_per_queue() * queues / messages_per_small_queue, 1, 1000);
        many.limit = many.queues * window * message_size * 12 / 5;
        return many;
    }

    // A page and a message of each queue may come on top of the limit, and each message has its bookkeeping. Once bodies are
    // released, far more messages can be in flight.
    double most_bytes() const {
        const std::uint64_t in_memory = std::max(limit, with_many_queues().limit) / message_size + page + queues;
        const std::uint64_t released = std::min(messages_per_queue() * queues, limit / 32);
        return (static_cast<double>(in_memory) * static_cast<double>(message_size + 100) + static_cast<double>(released) * 100) * 1.1;
    }
};

// The store is a file without a name, on the folder's disk.
Report replay_cursor(const CursorSettings& settings, const std::string& folder);
