// Saves deduplication keys, so that a retry is recognized after a restart. They are read only at startup, so each
// commit appends all of its keys as one row, which costs far less than a row or an index entry per message.
//
// The wall clock can be set back, so loading uses the earliest time among a row and all later rows. Otherwise, every
// restart would revive the IDs from a period in which the clock was ahead. Only the newest row is ever corrected,
// because that needs no free space.
#ifndef EXAMPLE_STORE_KEY_LOG_HPP
#define EXAMPLE_STORE_KEY_LOG_HPP

#include "sqlite.hpp"
#include <queuecore.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <vector>

namespace example {

class KeyLog {
  public:
    /// `total` is the number of keys that were ever saved, including this row's.
    static constexpr const char* schema = "CREATE TABLE keys (total INTEGER PRIMARY KEY, time, keys)";

    /// No row is corrected while the clock is below this, as after a boot in 1970. SQLite stores such a time in fewer
    /// bytes, so the update would move the row, and would fail on a full disk.
    static constexpr std::int64_t min_time = 1LL << 47;

    KeyLog(Sqlite& database, std::chrono::seconds window, std::uint64_t max_keys)
        : database_(database), window_(std::chrono::nanoseconds(window).count()), max_keys_(max_keys) {}

    /// Call it inside every transaction, with the keys of its messages. It also deletes rows that are no longer needed.
    void append(const std::vector<qc_key>& keys) {
        const std::int64_t now = wall_clock();
        const char* correct = "UPDATE keys SET time = ?1 WHERE total = (SELECT max(total) FROM keys) AND time > ?1 AND ?1 >= ?2";
        if (keys.empty()) return database_.run(correct, now, min_time);
        const std::uint64_t saved = saved_total(), total = saved + keys.size();
        const std::string bytes(reinterpret_cast<const char*>(keys.data()), keys.size() * sizeof(qc_key));
        erase_up_to(total - std::min(total, max_keys_));
        erase_up_to(last_expired(saved, 4));
        database_.run("INSERT INTO keys VALUES (?, ?, ?)", total, now, bytes);
    }

    /// Returns the `total` up to which some of the oldest rows have expired, or 0. It leaves out the newest row, from whose
    /// total the next one continues.
    std::uint64_t expired_rows() { return last_expired(std::max<std::uint64_t>(saved_total(), 1) - 1, 256); }

    void erase_up_to(std::uint64_t total) { database_.run("DELETE FROM keys WHERE total <= ?", total); }

    /// If this is in the future, the next append() corrects it, even without keys, unless the clock is below min_time.
    std::chrono::nanoseconds newest_time() {
        return std::chrono::nanoseconds(database_.number("SELECT time FROM keys ORDER BY total DESC LIMIT 1"));
    }

    /// Receives the keys of one commit, with wall-clock times.
    using Restore = std::function<void(const std::vector<qc_record>& records)>;

    /// Passes the keys that are still within the window to `restore`, oldest first.
    void load(const Restore& restore) {
        const std::int64_t now = wall_clock();
        std::vector<std::int64_t> times{now}; // followed by those of the valid rows, newest first
        std::uint64_t last_expired = 0;
        database_.query("SELECT time, total FROM keys ORDER BY total DESC", [&](const Sqlite::Row& row) {
            const auto time = std::min(static_cast<std::int64_t>(row.number(0)), times.back());
            if (time < now - window_) last_expired = row.number(1);
            else times.push_back(time);
            return last_expired == 0;
        });
        const auto on_row = [&](const Sqlite::Row& row) {
            const std::string bytes = row.bytes(0);
            std::vector<qc_record> records(bytes.size() / sizeof(qc_key));
            for (std::size_t i = 0; i < records.size(); ++i) {
                std::memcpy(&records[i].key, bytes.data() + i * sizeof(qc_key), sizeof(qc_key));
                records[i].inserted_at = times.back();
            }
            restore(records);
            times.pop_back();
            return !times.empty();
        };
        database_.query("SELECT keys FROM keys WHERE total > ? ORDER BY total", on_row, last_expired);
    }

  private:
    std::uint64_t saved_total() { return database_.number("SELECT max(total) FROM keys"); }

    std::uint64_t last_expired(std::uint64_t max_total, std::uint64_t max_rows) {
        const std::int64_t now = wall_clock();
        if (now >= min_time && (marked_at_ < now - window_ || marked_at_ > now)) { // or setting the clock would expire all rows
            expired_total_ = marked_at_ > now ? 0 : marked_total_;
            marked_total_ = max_total, marked_at_ = now;
        }
        // Without the cast, SQLite would compile the statement again whenever its limit is bound.
        return database_.number("SELECT max(total) FROM (SELECT total, time FROM keys WHERE total <= ? ORDER BY total"
                                " LIMIT CAST(? AS INTEGER)) WHERE time < ? OR total <= ?",
                                max_total, max_rows, now - window_, expired_total_);
    }

    // The monotonic clock restarts at a reboot, so the rows have wall-clock times.
    static std::int64_t wall_clock() { return std::chrono::nanoseconds(std::chrono::system_clock::now().time_since_epoch()).count(); }

    Sqlite& database_;
    const std::int64_t window_;
    const std::uint64_t max_keys_;
    // Rows from the future would block the cleanup. So last_expired() marks the newest row, which expires a window later.
    std::uint64_t marked_total_ = 0, expired_total_ = 0;
    std::int64_t marked_at_ = 0;
};

} // namespace example

#endif
