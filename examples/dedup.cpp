// Deduplicates the publishes to durable queues, and copies a history to a replica and across a restart.
#include <queuecore.hpp>

#include <functional>
#include <iostream>
#include <map>
#include <sstream>

// [program]
using Clock = std::chrono::steady_clock; // never the wall clock, whose steps would expire or prolong IDs
using Key = std::optional<qc_key>;
using Done = std::function<void(bool is_stored)>; // call it once, on the history's thread; it must not throw

class Deduplicator { // one for all queues; it must outlive the pending writes
  public:
    Deduplicator(Clock::duration window, const qc_history_options& options, const qc_key& secret)
        : history(window, options), secret_(secret) {}

    Key key_of(std::string_view queue, std::string_view id) const {
        if (id.empty()) return std::nullopt; // or all messages without an ID would be duplicates of the first
        return queuecore::key_from_bytes(id, queuecore::key_from_bytes(queue, secret_));
    }

    // Call it as soon as a message arrives. If it returns true, drop the message: `confirm` gets its original's outcome.
    bool absorb_duplicate(const Key& key, const Done& confirm) {
        if (!key) return false;
        const auto id = history.find(*key, Clock::now());
        if (id.before == QC_LIVE) duplicates_.emplace(id.entry, confirm); // the original's write may yet fail
        if (id.before == QC_REMEMBERED) confirm(true);                    // the original is stored
        return id.is_duplicate();
    }

    // Call it once the message has passed backpressure. `write` must either submit the message and its key to your store,
    // and later pass the outcome to its `Done`, or throw without submitting anything. If `write` is not called, release
    // the message's bytes. After an exception, also reject the message yourself, because `confirm` is not called.
    void publish(const Key& key, const Done& confirm, const std::function<void(Done)>& write) {
        if (!key) return write(confirm);
        if (absorb_duplicate(key, confirm)) return; // another copy has arrived during the wait
        const auto id = history.insert(*key, 0, Clock::now());
        if (id.is_full()) return confirm(false); // it is no duplicate, so the producer has to send it again
        try {
            write([this, key, id, confirm](bool is_stored) { finish(*key, id.entry, confirm, is_stored); });
        } catch (...) {
            finish(*key, id.entry, [](bool) {}, false); // or the ID would stay live forever
            throw;
        }
    }

    void on_timer() { history.gc(Clock::now(), 1000); } // for example every 100 ms

    queuecore::ChronoHistory<std::uint64_t> history;

  private:
    void finish(const qc_key& key, qc_entry entry, const Done& confirm, bool is_stored) {
        if (is_stored) history.erase(entry); // only now may a duplicate be confirmed
        else history.forget_key(key);        // or the retry of a lost message would be confirmed and dropped
        confirm(is_stored);
        while (const auto duplicate = duplicates_.extract(entry)) duplicate.mapped()(is_stored);
    }

    const qc_key secret_;
    std::multimap<qc_entry, Done> duplicates_; // the confirms that wait for each pending write
};
// [program]

using namespace std::chrono_literals;
using History = queuecore::ChronoHistory<std::uint64_t>; // the value is the message's sequence number

const qc_key secret{{42}}; // in a broker: 16 bytes from getrandom(), generated once and stored

template <typename Duration>
std::int64_t nanoseconds(Duration duration) {
    return std::chrono::duration_cast<std::chrono::nanoseconds>(duration).count();
}

const char* verdict(const History& history, const char* id, Clock::time_point now) {
    return history.find(queuecore::key_from_bytes(id, secret), now).is_duplicate() ? "duplicate" : "new";
}

History new_history() {
    qc_history_options options{};
    options.remember_values = 1; // keeps the sequence number after erase()
    return History(5min, options);
}

void detect_retries() {
    Deduplicator ids(5min, {}, secret);
    std::vector<Done> writes; // stands in for your store
    const auto send = [&](const char* copy) {
        const Key key = ids.key_of("orders", "order-113");
        const Done confirm = [copy](bool is_stored) { std::cout << copy << (is_stored ? ": confirmed\n" : ": rejected\n"); };
        if (ids.absorb_duplicate(key, confirm)) return;
        // A broker applies backpressure here.
        ids.publish(key, confirm, [&](const Done& done) { writes.push_back(done); });
    };
    send("original");
    send("retry during the write");
    writes.back()(false);
    send("retry after the failure");
    writes.back()(true);
    send("retry after the commit");
    std::cout << writes.size() << " writes\n";
}

// Calls `visit` with each record that exists now. It works in slices, between which a broker can handle other events.
template <typename Visit>
void for_each_record(const History& history, Visit visit) {
    const qc_history_stats stats = history.stats(); // new IDs are appended during the scan, so stop after these
    std::uint64_t position = 0;
    for (std::uint64_t seen = 0; seen < stats.live + stats.remembered; seen += 1000) {
        if (!history.scan(position, 1000, visit)) break;
    }
}

// `shift` is the replica's clock minus the primary's. The replica applies new messages only after the copy.
void copy_to_replica(const History& primary, History& replica, std::int64_t shift, std::int64_t replica_now) {
    for_each_record(primary, [&](const qc_record& record, const std::uint64_t* live_value) {
        const auto copied = replica.readmit(record.key, record.value, record.inserted_at + shift, replica_now);
        if (copied.is_full()) throw std::runtime_error("the replica's max_live is too low");
        if (!live_value) replica.erase(copied.entry);
    });
}

// The monotonic clock restarts at a reboot, so the file stores wall-clock times.
// Every message up to the sequence number `last_stored` must be in the store or already consumed.
void save(const History& history, std::uint64_t last_stored, std::ostream& file, Clock::time_point now,
          std::int64_t wall_clock) {
    for_each_record(history, [&](qc_record record, const std::uint64_t* /*live_value*/) {
        if (record.value > last_stored) return; // its write may yet fail, and its retry must then be accepted
        record.inserted_at += wall_clock - nanoseconds(now.time_since_epoch());
        file.write(reinterpret_cast<const char*>(&record), sizeof record);
    });
}

void load(History& history, std::istream& file, Clock::time_point now, std::int64_t wall_clock) {
    qc_record records[256];
    while (file) {
        file.read(reinterpret_cast<char*>(records), sizeof records);
        history.restore(records, static_cast<std::size_t>(file.gcount()) / sizeof(qc_record), wall_clock, now);
    }
}

int main() {
    detect_retries();

    // Message 6 is stored. Two minutes later, message 7 arrives, and the broker fails before it is written.
    const Clock::time_point failure(9000s), boot(10s);
    History primary = new_history();
    const auto stored = primary.insert(queuecore::key_from_bytes("stored", secret), 6, failure - 2min);
    if (!stored.is_duplicate()) primary.erase(stored.entry);
    primary.insert(queuecore::key_from_bytes("unwritten", secret), 7, failure);

    History replica = new_history(); // its clock shows `boot` when the primary's shows `failure`
    copy_to_replica(primary, replica, nanoseconds(boot - failure), nanoseconds(boot.time_since_epoch()));
    std::cout << "replica: " << replica.stats().live << " live, " << replica.stats().remembered << " remembered, "
              << verdict(replica, "stored", boot + 179s) << ", then " << verdict(replica, "stored", boot + 181s) << '\n';

    // The reboot takes a minute, which leaves two minutes of the first message's window.
    std::stringstream file;
    const std::int64_t wall_clock = nanoseconds(1'700'000'000s);
    save(primary, 6, file, failure, wall_clock);
    History restarted = new_history();
    load(restarted, file, boot, wall_clock + nanoseconds(1min));
    std::cout << "restarted: " << verdict(restarted, "stored", boot + 119s) << ", then "
              << verdict(restarted, "stored", boot + 121s) << '\n'
              << "the unwritten message: " << verdict(restarted, "unwritten", boot) << '\n';
    return 0;
}
// prints: original: rejected
// prints: retry during the write: rejected
// prints: retry after the failure: confirmed
// prints: retry after the commit: confirmed
// prints: 2 writes
// prints: replica: 1 live, 1 remembered, duplicate, then new
// prints: restarted: duplicate, then new
// prints: the unwritten message: new
