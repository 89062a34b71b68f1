// A broker that exports its statistics with the two headers in the folder prometheus. Call scrape() from the HTTP server that your
// broker has, on any thread. alerts.yml has alert rules for these metrics.
#include "prometheus/exporter.hpp"
#include <queuecore/owning.hpp>

#include <future>
#include <iostream>
#include <sstream>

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
    StallWatch stalls;

    // Any thread, while the broker exists. It answers even if the dispatcher hangs in a read.
    std::string scrape() const {
        std::ostringstream text;
        text.imbue(std::locale::classic());
        write_groups(text, {{"dispatcher-1", group.stats()}});
        write_stalls(text, {{"dispatcher-1", stalls.longest()}});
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
        for (const char* name : {"books", "games"}) {
            const qc_queue_id queue = group.add_queue(std::make_shared<Journal>());
            stalls.add(group, queue, name);
            group.open(queue, 1, backlog);
        }
        std::uint64_t delivered = 0;
        for (const qc_queue_id queue : group.queues()) delivered += deliver(queue);
        while (delivered < 2 * backlog) {
            group.tick(); // from a timer in a real broker, also while it is idle
            stalls.tick(group);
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
// prints: # HELP queuecore_group_longest_stall_seconds How long a queue has stood still.
// prints: # TYPE queuecore_group_longest_stall_seconds gauge
// prints: queuecore_group_longest_stall_seconds{group="dispatcher-1",cause="read"} 0
// prints: queuecore_group_longest_stall_seconds{group="dispatcher-1",cause="write"} 0
// prints: queuecore_group_longest_stall_seconds{group="dispatcher-1",cause="memory"} 0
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
