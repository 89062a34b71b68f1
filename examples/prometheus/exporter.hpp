// Writes the statistics of groups, read pools, trackers, deduplicators and raw histories in Prometheus's text format.
#ifndef EXAMPLE_EXPORTER_HPP
#define EXAMPLE_EXPORTER_HPP

#include "stall_watch.hpp"
#include <queuecore/read_pool.hpp>

#include <atomic>
#include <functional>
#include <map>
#include <ostream>

namespace example {

// Send it as the Content-Type of the text. Prometheus 3 fails a scrape whose type is missing or unknown.
inline constexpr const char* content_type = "text/plain; version=0.0.4; charset=utf-8";

// Returns the length of the UTF-8 character at a place of the text, or 0 if there is no valid one.
inline std::size_t utf8_length(const std::string& text, std::size_t place) {
    const unsigned lead = static_cast<unsigned char>(text[place]);
    if (lead < 0x80) return 1;
    if (lead < 0xC0 || lead > 0xF4) return 0;
    const std::size_t length = lead < 0xE0 ? 2 : lead < 0xF0 ? 3 : 4;
    unsigned code = lead & (0x7FU >> length);
    for (std::size_t i = 1; i < length; ++i) {
        const unsigned next = static_cast<unsigned char>(text[place + i]); // the 0 after the text ends the loop
        if ((next & 0xC0) != 0x80) return 0;
        code = code << 6 | (next & 0x3F);
    }
    constexpr unsigned lowest_code[] = {0, 0, 0x80, 0x800, 0x10000};
    const bool is_surrogate = code >= 0xD800 && code < 0xE000;
    return code >= lowest_code[length] && code <= 0x10FFFF && !is_surrogate ? length : 0;
}

// Clients choose the names of queues. Prometheus rejects a whole scrape that has invalid UTF-8, and drops a series whose
// labels equal another's. So each invalid byte becomes the replacement character U+FFFD and two hexadecimal digits. A U+FFFD
// in the name is escaped in the same way, byte by byte, so that no valid name can imitate an escape.
inline std::string escaped(const std::string& name) {
    constexpr const char* replacement = "\xEF\xBF\xBD";
    constexpr const char* digits = "0123456789ABCDEF";
    std::string text;
    for (std::size_t place = 0; place < name.size();) {
        const std::string letter = name.substr(place, utf8_length(name, place));
        if (letter.empty() || letter == replacement) {
            const unsigned byte = static_cast<unsigned char>(name[place++]);
            text.append(replacement).append({digits[byte / 16], digits[byte % 16]});
            continue;
        }
        if (letter == "\\" || letter == "\"" || letter == "\n") text += '\\';
        text += letter == "\n" ? "n" : letter;
        place += letter.size();
    }
    return text;
}

// The metrics of all objects of one kind, each with its name as a label. The format wants all lines of one metric together.
template <typename Stats>
struct Metrics {
    std::ostream& out;
    const char* kind;
    const std::map<std::string, Stats>& objects;

    template <typename Value>
    void write(const char* type, const char* name, Value value, const char* help) const {
        const std::string metric = std::string("queuecore_") + kind + '_' + name;
        out << "# HELP " << metric << ' ' << help << "\n# TYPE " << metric << ' ' << type << '\n';
        for (const auto& [label, stats] : objects) {
            out << metric << '{' << kind << "=\"" << escaped(label) << "\"} " << std::invoke(value, stats) << '\n';
        }
    }
};

inline void write_groups(std::ostream& out, const std::map<std::string, qc_group_stats>& groups) {
    const Metrics<qc_group_stats> metrics{out, "group", groups};
    metrics.write("gauge", "queues", &qc_group_stats::queues, "Queues in the group.");
    metrics.write("gauge", "reading_queues", &qc_group_stats::reading, "Queues with consumers and a backlog.");
    metrics.write("gauge", "waiting_queues", &qc_group_stats::waiting, "Queues whose last pull had to wait for memory.");
    metrics.write("counter", "reads_total", &qc_group_stats::fetches, "Store reads, including failed ones.");
    metrics.write("counter", "failed_reads_total", &qc_group_stats::failed_fetches, "Failed store reads.");
    metrics.write("counter", "loaded_messages_total", &qc_group_stats::loaded, "Messages loaded from the store.");
    metrics.write("counter", "evicted_messages_total", &qc_group_stats::evicted, "Messages evicted from caches.");
    metrics.write("counter", "ticks_total", &qc_group_stats::ticks, "Calls to the group's tick function.");
}

inline void write_deliveries(std::ostream& out, const std::map<std::string, qc_delivery_stats>& groups) {
    const Metrics<qc_delivery_stats> metrics{out, "group", groups};
    metrics.write("counter", "delivered_messages_total", &qc_delivery_stats::delivered, "Deliveries, including redeliveries.");
    metrics.write("counter", "acknowledged_messages_total", &qc_delivery_stats::acknowledged, "Messages acknowledged.");
    metrics.write("counter", "requeued_messages_total", &qc_delivery_stats::requeued, "Messages requeued for redelivery.");
    metrics.write("counter", "put_back_messages_total", &qc_delivery_stats::put_back, "Messages put back unprocessed.");
}

inline void write_catch_up_reads(std::ostream& out, const std::map<std::string, qc_catch_up_stats>& groups) {
    const Metrics<qc_catch_up_stats> metrics{out, "group", groups};
    metrics.write("counter", "catch_up_reads_total", &qc_catch_up_stats::fetches, "Reads of short, newly opened backlogs.");
    metrics.write("counter", "catch_up_messages_total", &qc_catch_up_stats::loaded, "Messages loaded by catch-up reads.");
}

inline void write_read_causes(std::ostream& out, const std::map<std::string, queuecore::ReadCauses>& groups) {
    const char* metric = "queuecore_group_completed_reads_total";
    out << "# HELP " << metric << " Completed store reads, by what limited their page.\n# TYPE " << metric << " counter\n";
    for (const auto& [group, causes] : groups) {
        for (const auto& [cause, reads] : causes) {
            out << metric << "{group=\"" << escaped(group) << "\",cause=\"" << read_cause_name(cause) << "\"} " << reads << '\n';
        }
    }
}

inline void write_queued_reads(std::ostream& out, const std::map<std::string, std::uint64_t>& groups) {
    const Metrics<std::uint64_t> metrics{out, "group", groups};
    const auto count = [](std::uint64_t queues) { return queues; };
    metrics.write("gauge", "queued_reads", count, "Queues waiting for their turn at the read limit.");
}

inline void write_missing_messages(std::ostream& out, const std::map<std::string, std::uint64_t>& groups) {
    const Metrics<std::uint64_t> metrics{out, "group", groups};
    const auto count = [](std::uint64_t messages) { return messages; };
    metrics.write("gauge", "missing_messages", count, "Committed messages at which queues have stopped, because reads leave them out.");
}

inline void write_stopped_queues(std::ostream& out, const std::map<std::string, StoppedQueues>& groups) {
    const char* metric = "queuecore_queue_missing_messages";
    const char* help = "Committed messages at which a queue has stopped. Only stopped queues have a series.";
    out << "# HELP " << metric << ' ' << help << "\n# TYPE " << metric << " gauge\n";
    for (const auto& [group, queues] : groups) {
        for (const auto& [queue, missing] : queues) {
            out << metric << "{group=\"" << escaped(group) << "\",queue=\"" << escaped(queue) << "\"} " << missing << '\n';
        }
    }
}

// Only a stall of a minute or more names its queue. Otherwise each queue would get a series in time.
inline void finish_stall_line(std::ostream& out, const Stall& stall) {
    if (stall.duration >= std::chrono::minutes(1)) out << ",queue=\"" << escaped(stall.queue) << '"';
    out << "} " << stall.duration.count() << '\n';
}

inline void write_stalls(std::ostream& out, const std::map<std::string, Stalls>& groups) {
    const char* metric = "queuecore_group_longest_stall_seconds";
    out << "# HELP " << metric << " Longest current queue stall, by cause.\n# TYPE " << metric << " gauge\n";
    for (const auto& [group, stalls] : groups) {
        for (std::size_t cause = 0; cause < stalls.size(); ++cause) {
            out << metric << "{group=\"" << escaped(group) << "\",cause=\"" << stall_causes[cause] << '"';
            finish_stall_line(out, stalls[cause]);
        }
    }
}

// This is a separate metric because the critical rule for the one above matches every cause except memory.
inline void write_consumer_stalls(std::ostream& out, const std::map<std::string, Stall>& groups) {
    const char* metric = "queuecore_group_longest_consumer_stall_seconds";
    out << "# HELP " << metric << " Longest current stall of a queue's consumers.\n# TYPE " << metric << " gauge\n";
    for (const auto& [group, stall] : groups) {
        out << metric << "{group=\"" << escaped(group) << '"';
        finish_stall_line(out, stall);
    }
}

inline void write_read_pools(std::ostream& out, const std::map<std::string, queuecore::owning::ReadPool::Stats>& pools) {
    using Stats = queuecore::owning::ReadPool::Stats;
    const Metrics<Stats> metrics{out, "read_pool", pools};
    metrics.write("gauge", "waiting_reads", &Stats::waiting, "Store reads waiting for a worker or backing off.");
    metrics.write("gauge", "running_queries", &Stats::running, "Queries that occupy a worker.");
    metrics.write("counter", "timeouts_total", &Stats::timeouts, "Queries that have timed out.");
    metrics.write("counter", "failures_total", &Stats::failures, "Queries that have failed before their timeout.");
}

inline void write_trackers(std::ostream& out, const std::map<std::string, qc_usage_stats>& trackers) {
    const Metrics<qc_usage_stats> metrics{out, "tracker", trackers};
    const auto oldest_wait = [](const qc_usage_stats& stats) { return static_cast<double>(stats.oldest_age_ns) / 1e9; };
    metrics.write("gauge", "used_bytes", &qc_usage_stats::bytes, "Bytes in use, including borrowed bytes.");
    metrics.write("gauge", "limit_bytes", &qc_usage_stats::limit_bytes, "Configured limit, or 0 if unlimited.");
    metrics.write("gauge", "borrowed_bytes", &qc_usage_stats::borrowed_bytes, "Bytes borrowed from the reserve pool.");
    metrics.write("gauge", "waiting_requests", &qc_usage_stats::waiting, "Blocked producer requests and store reads.");
    metrics.write("gauge", "oldest_request_seconds", oldest_wait, "Age of the oldest waiting request.");
    metrics.write("gauge", "oldest_request_bytes", &qc_usage_stats::oldest_bytes, "Size of the oldest waiting request.");
    metrics.write("gauge", "held_bytes", &qc_usage_stats::held_bytes, "Free bytes set aside for the first reservation in line.");
    metrics.write("counter", "waits_total", &qc_usage_stats::waits,
                  "Finished waits, including timeouts. Use this to measure backpressure.");
    metrics.write("counter", "refusals_total", &qc_usage_stats::refusals,
                  "Refused attempts. Omits asynchronous admits that queue behind another.");
    metrics.write("counter", "excess_releases_total", &qc_usage_stats::excess_releases,
                  "Times that a count has stopped at 0 because too much was released.");
}

inline void write_deduplicators(std::ostream& out, const std::map<std::string, qc_dedup_stats>& deduplicators) {
    using Stats = qc_dedup_stats;
    const Metrics<Stats> metrics{out, "dedup", deduplicators};
    const auto oldest_write = [](const Stats& stats) { return static_cast<double>(stats.oldest_write_age_ns) / 1e9; };
    metrics.write("gauge", "remembered_ids", &Stats::remembered, "IDs of stored messages, including expired ones not yet freed.");
    metrics.write("gauge", "used_bytes", &Stats::bytes, "Memory in use.");
    metrics.write("gauge", "unanswered_publishes", &Stats::unanswered, "Publishes whose answers the broker has not taken.");
    metrics.write("gauge", "pending_writes", &Stats::pending_writes, "Writes whose outcome the broker has not reported.");
    metrics.write("gauge", "oldest_write_seconds", oldest_write, "Age of the oldest pending write, or 0 if there is none.");
    metrics.write("counter", "duplicates_total", &Stats::duplicates, "Publishes recognized as copies of another.");
    metrics.write("counter", "refusals_total", &Stats::refused, "Publishes refused at the limit on IDs or on waiting copies.");
    metrics.write("counter", "forgotten_total", &Stats::forgotten, "IDs of stored messages dropped for lack of memory.");

    std::map<std::string, Stats> capped;
    for (const auto& [name, stats] : deduplicators) {
        if (stats.room != UINT64_MAX) capped.emplace(name, stats);
    }
    const Metrics<Stats> caps{out, "dedup", capped};
    caps.write("gauge", "room_ids", &Stats::room, "IDs that still fit under max_ids. Without that limit, there is no series.");
}

// The rest of this file is for a broker that uses a raw history instead of a deduplicator.

inline void write_histories(std::ostream& out, const std::map<std::string, qc_history_stats>& histories) {
    const Metrics<qc_history_stats> metrics{out, "history", histories};
    metrics.write("gauge", "live_messages", &qc_history_stats::live, "Message IDs inserted and not yet erased.");
    metrics.write("gauge", "remembered_ids", &qc_history_stats::remembered, "Erased IDs kept for deduplication.");
    metrics.write("counter", "duplicates_total", &qc_history_stats::duplicates, "Messages recognized as duplicates.");
    metrics.write("counter", "forgotten_early_total", &qc_history_stats::forgotten_early, "IDs dropped before they expired.");
}

// Measures for how long one ID has been the oldest live ID of a history. It ignores the ID's own time, which can be long
// ago for an ID that a correct broker has only just recovered or received from a replica.
class LiveIdWatch {
  public:
    // Call it on the history's thread, from the timer that calls gc().
    template <typename History>
    void tick(const History& history) {
        const qc_entry oldest = history.next();
        const auto now = std::chrono::steady_clock::now();
        if (oldest != std::exchange(oldest_, oldest) || oldest == 0) since_ = now;
        seconds_ = std::chrono::duration_cast<std::chrono::seconds>(now - since_).count();
    }

    // Returns the result of the last tick. Any thread may call it, because only this number is shared.
    std::int64_t seconds() const { return seconds_; }

  private:
    qc_entry oldest_ = 0;
    std::chrono::steady_clock::time_point since_;
    std::atomic<std::int64_t> seconds_{0};
};

inline void write_oldest_live_ids(std::ostream& out, const std::map<std::string, std::int64_t>& histories) {
    const Metrics<std::int64_t> metrics{out, "history", histories};
    const auto age = [](std::int64_t seconds) { return seconds; };
    metrics.write("gauge", "oldest_live_seconds", age, "Time since the oldest live ID last changed, or 0 if none is live.");
}

} // namespace example

#endif
