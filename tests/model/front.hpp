// Makes a queue's calls through the C API, whether it is in a group or a bare cursor.
//
// Only call the library's functions here, and never take their addresses. The program could otherwise not be loaded
// with an engine that lacks some of them.
#pragma once

#include "world.hpp"

#include <span>

struct Front {
    bool is_bare() const { return group == nullptr; }

    qc_status open(Sequence first, Sequence last, Count known_count) const {
        if (is_bare()) return qc_cursor_open(cursor, first, last);
        return known_count > 0 ? qc_group_open_counted(group, id, first, last, known_count) : qc_group_open(group, id, first, last);
    }
    qc_status push(const qc_message& message, bool is_open, int& kept) const {
        return is_bare() ? qc_cursor_push(cursor, &message, is_open, &kept) : qc_group_push(group, id, &message, is_open, &kept);
    }
    qc_status push_reserved(const qc_message& message, qc_usage* usage, bool is_open, int& kept) const {
        if (is_bare()) return qc_cursor_push_reserved(cursor, &message, usage, message.size_bytes, is_open, &kept);
        return qc_group_push_reserved(group, id, &message, usage, message.size_bytes, is_open, &kept);
    }
    qc_status committed(Sequence sequence) const {
        return is_bare() ? qc_cursor_committed(cursor, sequence) : qc_group_committed(group, id, sequence);
    }
    qc_status aborted(Sequence sequence) const {
        return is_bare() ? qc_cursor_aborted(cursor, sequence) : qc_group_aborted(group, id, sequence);
    }
    qc_status pull(std::span<qc_message> out, std::size_t& count, qc_wait& wait) const {
        if (is_bare()) return qc_cursor_pull(cursor, out.size(), out.data(), &count, &wait);
        return qc_group_pull(group, id, out.size(), out.data(), &count);
    }
    qc_status fetched(int code, std::span<const qc_message> page) const {
        if (is_bare()) return qc_cursor_fetched(cursor, code, page.data(), page.size());
        return qc_group_fetched(group, id, code, page.data(), page.size());
    }
    qc_status requeue(Sequence sequence) const {
        return is_bare() ? qc_cursor_requeue(cursor, sequence) : qc_group_requeue(group, id, sequence);
    }
    // In these two, a bare cursor leaves `body` unchanged.
    qc_status ack(Sequence sequence, std::uint64_t& body) const {
        return is_bare() ? qc_cursor_ack(cursor, sequence) : qc_group_ack(group, id, sequence, &body);
    }
    qc_status remove(Sequence sequence, std::uint64_t& body) const {
        return is_bare() ? qc_cursor_remove(cursor, sequence) : qc_group_remove_message(group, id, sequence, &body);
    }
    qc_status clear() const { return is_bare() ? qc_cursor_clear(cursor) : qc_group_clear(group, id); }

    qc_cursor_stats stats() const {
        auto stats = sized<qc_cursor_stats>();
        require_ok(is_bare() ? qc_cursor_get_stats(cursor, &stats) : qc_group_get_queue_stats(group, id, &stats));
        return stats;
    }

    qc_group* group = nullptr;
    qc_queue_id id = 0;
    qc_cursor* cursor = nullptr;
};

inline qc_cursor_options cursor_options(const qc_queue_options& queue) {
    auto options = sized<qc_cursor_options>();
    options.high_percent = queue.high_percent;
    options.page_messages = queue.page_messages;
    options.page_bytes = queue.page_bytes;
    options.lazy_dispatch = queue.lazy_dispatch;
    options.bypass_cache = queue.bypass_cache;
    options.hard_limit = queue.hard_limit;
    return options;
}
