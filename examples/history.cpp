// Detects a retried publish, and carries the IDs over to a replica and across a restart.
#include <queuecore.hpp>

#include <iostream>
#include <sstream>

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;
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

void detect_a_retry() {
    // [retry]
    queuecore::ChronoHistory<int> history{5min};
    const qc_key key = queuecore::key_from_bytes("order-113", secret);
    const auto now = std::chrono::steady_clock::now();
    const auto first = history.insert(key, 0, now);        // the ID is live
    if (!first.is_duplicate()) history.erase(first.entry); // the ID is remembered

    std::cout << history.find(key, now + 2min).is_duplicate() << '\n'; // true
    std::cout << history.find(key, now + 6min).is_duplicate() << '\n'; // false
    // [retry]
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
    std::cout << std::boolalpha;
    detect_a_retry();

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
}
// prints: true
// prints: false
// prints: replica: 1 live, 1 remembered, duplicate, then new
// prints: restarted: duplicate, then new
// prints: the unwritten message: new
