// Exports the statistics of groups, their tracker and a history in Prometheus's text format. Call scrape() from the HTTP server that
// your broker has, on any thread. alerts.yml has alert rules for these metrics.
#include <queuecore/owning.hpp>

#include <future>
#include <iostream>
#include <map>
#include <sstream>

// ---- The exporter

// The name must be UTF-8. Otherwise Prometheus refuses the whole text.
std::string escaped(const std::string& name) {
    std::string text;
    for (const char letter : name) {
        if (letter == '\\' || letter == '"' || letter == '\n') text += '\\';
        text += letter == '\n' ? 'n' : letter;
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

void write_groups(std::ostream& out, const std::map<std::string, qc_group_stats>& groups) {
    const Metrics<qc_group_stats> metrics{out, "group", groups};
    metrics.write("gauge", "queues", &qc_group_stats::queues, "Queues.");
    metrics.write("gauge", "reading_queues", &qc_group_stats::reading, "Queues with consumers and a backlog.");
    metrics.write("gauge", "waiting_queues", &qc_group_stats::waiting, "Queues that wait for memory.");
    metrics.write("counter", "reads_total", &qc_group_stats::fetches, "Reads of the store.");
    metrics.write("counter", "failed_reads_total", &qc_group_stats::failed_fetches, "Reads that have failed.");
    metrics.write("counter", "loaded_messages_total", &qc_group_stats::loaded, "Messages that reads have loaded.");
    metrics.write("counter", "evicted_messages_total", &qc_group_stats::evicted, "Messages that were evicted.");
    metrics.write("counter", "ticks_total", &qc_group_stats::ticks, "Ticks of the dispatcher.");
}

void write_trackers(std::ostream& out, const std::map<std::string, qc_usage_stats>& trackers) {
    const Metrics<qc_usage_stats> metrics{out, "tracker", trackers};
    const auto oldest_wait = [](const qc_usage_stats& stats) { return static_cast<double>(stats.oldest_age_ns) / 1e9; };
    metrics.write("gauge", "used_bytes", &qc_usage_stats::bytes, "Bytes in use.");
    metrics.write("gauge", "limit_bytes", &qc_usage_stats::limit_bytes, "The limit, or 0.");
    metrics.write("gauge", "borrowed_bytes", &qc_usage_stats::borrowed_bytes, "Bytes from the reserve pool.");
    metrics.write("gauge", "waiting_requests", &qc_usage_stats::waiting, "Requests that wait for memory.");
    metrics.write("gauge", "oldest_request_seconds", oldest_wait, "How long the oldest request has waited.");
    metrics.write("gauge", "oldest_request_bytes", &qc_usage_stats::oldest_bytes, "The size of the oldest request.");
    metrics.write("gauge", "held_bytes", &qc_usage_stats::held_bytes, "Free bytes that are set aside for the oldest request.");
    metrics.write("counter", "waits_total", &qc_usage_stats::waits, "Waits that have ended.");
    metrics.write("counter", "refusals_total", &qc_usage_stats::refusals, "Reservations that were not granted at once.");
}

void write_histories(std::ostream& out, const std::map<std::string, qc_history_stats>& histories) {
    const Metrics<qc_history_stats> metrics{out, "history", histories};
    metrics.write("gauge", "live_messages", &qc_history_stats::live, "Messages that have not been erased.");
    metrics.write("gauge", "remembered_ids", &qc_history_stats::remembered, "IDs of erased messages.");
    metrics.write("counter", "duplicates_total", &qc_history_stats::duplicates, "Duplicates that were rejected.");
    metrics.write("counter", "forgotten_early_total", &qc_history_stats::forgotten_early, "IDs that were forgotten within their window.");
}

// ---- A broker to look at

constexpr std::uint64_t backlog = 10'000;

struct Journal { // stands in for your database; its first read fails
    bool has_failed = false;
    void read(queuecore::owning::Page<std::string>& page) {
        if (!std::exchange(has_failed, true)) throw std::ios::failure("the disk is busy");
        const std::string body(1'000, 'x');
        std::uint64_t sequence = page.first();
        while (page.add(sequence, sizeof(std::string) + body.size() + QC_MESSAGE_OVERHEAD_BYTES, body)) ++sequence;
    }
};

struct Broker {
    queuecore::Usage memory{64 << 20};
    queuecore::owning::Group<std::string, Journal> group{memory};
    queuecore::ChronoHistory<std::uint64_t> history{std::chrono::hours(1)};

    // Any thread, while the broker exists. It answers even if the dispatcher hangs in a read.
    std::string scrape() const {
        std::ostringstream text;
        text.imbue(std::locale::classic());
        write_groups(text, {{"dispatcher-1", group.stats()}});
        write_trackers(text, {{"broker", memory.stats()}});
        write_histories(text, {{"orders", history.stats()}});
        return text.str();
    }

    void receive_an_id_twice() {
        const auto now = std::chrono::steady_clock::now();
        for (int sent = 0; sent < 2; ++sent) {
            const auto put = history.insert(qc_key{{42}}, backlog, now);
            if (put.added) history.erase(put.entry);
        }
    }

    void deliver_two_backlogs() {
        for (int added = 0; added < 2; ++added) group.open(group.add_queue(std::make_shared<Journal>()), 1, backlog);
        std::uint64_t delivered = 0;
        for (const qc_queue_id queue : group.queues()) delivered += deliver(queue);
        while (delivered < 2 * backlog) {
            group.tick(); // from a timer in a real broker, also while it is idle
            while (const auto ready = group.next_ready()) delivered += deliver(ready.queue);
        }
    }

    std::size_t deliver(qc_queue_id queue) {
        try {
            return group.pull(queue, 50, [&](const auto& message) { group.ack(queue, message.sequence); });
        } catch (const std::ios::failure&) {
            return 0; // the queue is ready again within two ticks
        }
    }
};

int main() {
    Broker broker;
    auto dispatcher = std::async(std::launch::async, [&] {
        broker.receive_an_id_twice();
        broker.deliver_two_backlogs();
    });
    // This thread stands in for the HTTP server. It scrapes while the dispatcher works, and prints the last text.
    do {
        broker.scrape();
    } while (dispatcher.wait_for(std::chrono::milliseconds(1)) != std::future_status::ready);
    dispatcher.get();
    std::cout << broker.scrape();
}
// prints: # HELP queuecore_group_queues Queues.
// prints: # TYPE queuecore_group_queues gauge
// prints: queuecore_group_queues{group="dispatcher-1"} 2
// prints: # HELP queuecore_group_reading_queues Queues with consumers and a backlog.
// prints: # TYPE queuecore_group_reading_queues gauge
// prints: queuecore_group_reading_queues{group="dispatcher-1"} 0
// prints: # HELP queuecore_group_waiting_queues Queues that wait for memory.
// prints: # TYPE queuecore_group_waiting_queues gauge
// prints: queuecore_group_waiting_queues{group="dispatcher-1"} 0
// prints: # HELP queuecore_group_reads_total Reads of the store.
// prints: # TYPE queuecore_group_reads_total counter
// prints: queuecore_group_reads_total{group="dispatcher-1"} 104
// prints: # HELP queuecore_group_failed_reads_total Reads that have failed.
// prints: # TYPE queuecore_group_failed_reads_total counter
// prints: queuecore_group_failed_reads_total{group="dispatcher-1"} 2
// prints: # HELP queuecore_group_loaded_messages_total Messages that reads have loaded.
// prints: # TYPE queuecore_group_loaded_messages_total counter
// prints: queuecore_group_loaded_messages_total{group="dispatcher-1"} 20000
// prints: # HELP queuecore_group_evicted_messages_total Messages that were evicted.
// prints: # TYPE queuecore_group_evicted_messages_total counter
// prints: queuecore_group_evicted_messages_total{group="dispatcher-1"} 0
// prints: # HELP queuecore_group_ticks_total Ticks of the dispatcher.
// prints: # TYPE queuecore_group_ticks_total counter
// prints: queuecore_group_ticks_total{group="dispatcher-1"} 2
// prints: # HELP queuecore_tracker_used_bytes Bytes in use.
// prints: # TYPE queuecore_tracker_used_bytes gauge
// prints: queuecore_tracker_used_bytes{tracker="broker"} 0
// prints: # HELP queuecore_tracker_limit_bytes The limit, or 0.
// prints: # TYPE queuecore_tracker_limit_bytes gauge
// prints: queuecore_tracker_limit_bytes{tracker="broker"} 67108864
// prints: # HELP queuecore_tracker_borrowed_bytes Bytes from the reserve pool.
// prints: # TYPE queuecore_tracker_borrowed_bytes gauge
// prints: queuecore_tracker_borrowed_bytes{tracker="broker"} 0
// prints: # HELP queuecore_tracker_waiting_requests Requests that wait for memory.
// prints: # TYPE queuecore_tracker_waiting_requests gauge
// prints: queuecore_tracker_waiting_requests{tracker="broker"} 0
// prints: # HELP queuecore_tracker_oldest_request_seconds How long the oldest request has waited.
// prints: # TYPE queuecore_tracker_oldest_request_seconds gauge
// prints: queuecore_tracker_oldest_request_seconds{tracker="broker"} 0
// prints: # HELP queuecore_tracker_oldest_request_bytes The size of the oldest request.
// prints: # TYPE queuecore_tracker_oldest_request_bytes gauge
// prints: queuecore_tracker_oldest_request_bytes{tracker="broker"} 0
// prints: # HELP queuecore_tracker_held_bytes Free bytes that are set aside for the oldest request.
// prints: # TYPE queuecore_tracker_held_bytes gauge
// prints: queuecore_tracker_held_bytes{tracker="broker"} 0
// prints: # HELP queuecore_tracker_waits_total Waits that have ended.
// prints: # TYPE queuecore_tracker_waits_total counter
// prints: queuecore_tracker_waits_total{tracker="broker"} 0
// prints: # HELP queuecore_tracker_refusals_total Reservations that were not granted at once.
// prints: # TYPE queuecore_tracker_refusals_total counter
// prints: queuecore_tracker_refusals_total{tracker="broker"} 0
// prints: # HELP queuecore_history_live_messages Messages that have not been erased.
// prints: # TYPE queuecore_history_live_messages gauge
// prints: queuecore_history_live_messages{history="orders"} 0
// prints: # HELP queuecore_history_remembered_ids IDs of erased messages.
// prints: # TYPE queuecore_history_remembered_ids gauge
// prints: queuecore_history_remembered_ids{history="orders"} 1
// prints: # HELP queuecore_history_duplicates_total Duplicates that were rejected.
// prints: # TYPE queuecore_history_duplicates_total counter
// prints: queuecore_history_duplicates_total{history="orders"} 1
// prints: # HELP queuecore_history_forgotten_early_total IDs that were forgotten within their window.
// prints: # TYPE queuecore_history_forgotten_early_total counter
// prints: queuecore_history_forgotten_early_total{history="orders"} 0
