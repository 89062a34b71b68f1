// Prints why queues stand still, in Prometheus's text format. Serve the text with the HTTP server that your broker has.
#include <queuecore.hpp>

#include <iostream>
#include <map>

std::string escaped(const std::string& name) {
    std::string text;
    for (const char letter : name) {
        if (letter == '\\' || letter == '"' || letter == '\n') text += '\\';
        text += letter == '\n' ? 'n' : letter;
    }
    return text;
}

// The format wants all lines of one metric together.
template <typename Stats, typename Value>
void print(const char* metric, const char* type, const std::map<std::string, Stats>& queues, Value value) {
    std::cout << "# TYPE queuecore_" << metric << ' ' << type << '\n';
    for (const auto& [name, stats] : queues) {
        std::cout << "queuecore_" << metric << "{queue=\"" << escaped(name) << "\"} " << std::invoke(value, stats) << '\n';
    }
}

struct HangingStore : queuecore::Store {
    std::size_t fetch(std::uint64_t, std::uint64_t, std::size_t, std::uint64_t, qc_message*) override { return QC_FETCH_STARTED; }
};

int main() {
    const queuecore::Usage memory(1 << 20);
    HangingStore store;
    queuecore::Cursor cursor(memory, store);
    qc_message message;
    cursor.open(1, 1'000'000);
    cursor.pull(&message, 1);

    const std::string name = "eu\\\"orders\"\n";
    const std::map<std::string, qc_cursor_stats> cursors{{name, cursor.stats()}};
    const std::map<std::string, qc_usage_stats> trackers{{name, memory.stats()}};
    print("stored_sequences", "gauge", cursors, [](const auto& it) { return it.last_stored ? it.last_stored - it.first_stored + 1 : 0; });
    print("pending_read", "gauge", cursors, &qc_cursor_stats::pending_read);
    print("oldest_request_seconds", "gauge", trackers, [](const auto& it) { return static_cast<double>(it.oldest_age_ns) / 1e9; });
    print("refusals_total", "counter", trackers, &qc_usage_stats::refusals);
}
// prints: # TYPE queuecore_stored_sequences gauge
// prints: queuecore_stored_sequences{queue="eu\\\"orders\"\n"} 1000000
// prints: # TYPE queuecore_pending_read gauge
// prints: queuecore_pending_read{queue="eu\\\"orders\"\n"} 1
// prints: # TYPE queuecore_oldest_request_seconds gauge
// prints: queuecore_oldest_request_seconds{queue="eu\\\"orders\"\n"} 0
// prints: # TYPE queuecore_refusals_total counter
// prints: queuecore_refusals_total{queue="eu\\\"orders\"\n"} 0
