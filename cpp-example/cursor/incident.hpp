// Replays https://issues.apache.org/jira/browse/AMQ-4495, in which the queues' backlogs are larger than the broker's
// memory.
//
// The consumers have a large prefetch window, so their messages in flight fill the memory, and they acknowledge one
// message at a time. ActiveMQ then also read one message at a time. The proposed fix reads whole pages while the usage
// is below 70 % of the limit, so it reads nothing at all while other queues use that much.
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

    // If so, a group gets no page size, because the library's default has as many messages.
    bool has_default_page() const { return page == CursorSettings{}.page && message_size == CursorSettings{}.message_size; }

    // Returns qc_cursor_options or qc_queue_options with the same page size as the baselines.
    template <typename QueueOptions>
    QueueOptions page_options() const {
        QueueOptions options{};
        options.page_messages = page;
        options.page_bytes = page * message_size;
        return options;
    }

    // The third table divides that backlog among 1,000 queues, or fewer if it is too small. It uses a separate limit,
    // of which the consumers' prefetch windows fill 42 %.
    static constexpr std::uint64_t window = 20, messages_per_small_queue = 96;
    CursorSettings with_many_queues() const {
        CursorSettings many = *this;
        many.queues = std::clamp<std::uint64_t>(messages_per_queue() * queues / messages_per_small_queue, 1, 1000);
        many.limit = many.queues * window * message_size * 12 / 5;
        return many;
    }

    // Each queue may exceed the limit by a page and a message, and each message requires bookkeeping. Once bodies are
    // released, far more messages can be in flight.
    double most_bytes() const {
        const std::uint64_t in_memory = std::max(limit, with_many_queues().limit) / message_size + page + queues;
        const std::uint64_t released = std::min(messages_per_queue() * queues, limit / 32);
        return (static_cast<double>(in_memory) * static_cast<double>(message_size + 100) + static_cast<double>(released) * 100) * 1.1;
    }
};

// The store is an unlinked file on the given directory's file system.
Report replay_cursor(const CursorSettings& settings, const std::string& folder);
