// Saves deduplication keys, so that a retry is recognized after a restart. They are read only at startup, so each
// commit appends all of its keys as one row, which costs far less than a row or an index entry per message.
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

    KeyLog(Sqlite& database, std::chrono::seconds window, std::uint64_t max_keys)
        : database_(database), window_(window), max_keys_(max_keys) {}

    /// Call it inside the transaction that inserts the keys' messages. It also deletes rows that are no longer needed.
    void append(const std::vector<qc_key>& keys) {
        if (keys.empty()) return;
        if (is_in_future("SELECT time FROM keys ORDER BY total DESC LIMIT 1")) correct_times();
        const std::uint64_t total = database_.number("SELECT max(total) FROM keys") + keys.size();
        const std::string bytes(reinterpret_cast<const char*>(keys.data()), keys.size() * sizeof(qc_key));
        database_.run("DELETE FROM keys WHERE total <= ?", total - std::min(total, max_keys_));
        database_.run("DELETE FROM keys WHERE total IN (SELECT total FROM keys ORDER BY total LIMIT 4) AND time < ?", oldest_valid_time());
        database_.run("INSERT INTO keys VALUES (?, ?, ?)", total, wall_clock(), bytes);
    }

    /// Scans the whole table.
    bool has_future_times() { return is_in_future("SELECT max(time) FROM keys"); }

    /// After the wall clock has been set back, rows from the future would stop the cleanup, and every restart would
    /// revive their IDs. They cannot be newer than the row that follows them, so they get its time, or else the present.
    void correct_times() {
        database_.run("UPDATE keys SET time = ifnull((SELECT time FROM keys WHERE total > (SELECT max(total) FROM keys WHERE time > ?1)"
                      " ORDER BY total LIMIT 1), ?1) WHERE time > ?1",
                      wall_clock());
    }

    /// Receives the keys of one commit, and the present time on the clock of their records.
    using Restore = std::function<void(const std::vector<qc_record>& records, std::int64_t now)>;

    /// Passes the keys that are still within the window to `restore`, oldest first.
    void load(const Restore& restore) {
        const std::int64_t now = wall_clock();
        const auto on_row = [&](const Sqlite::Row& row) {
            const std::string bytes = row.bytes(1);
            std::vector<qc_record> records(bytes.size() / sizeof(qc_key));
            for (std::size_t i = 0; i < records.size(); ++i) {
                std::memcpy(&records[i].key, bytes.data() + i * sizeof(qc_key), sizeof(qc_key));
                records[i].inserted_at = std::min<std::int64_t>(row.number(0), now); // the clock may have been set back
            }
            restore(records, now);
            return true;
        };
        database_.query("SELECT time, keys FROM keys WHERE time >= ? ORDER BY total", on_row, oldest_valid_time());
    }

  private:
    // The monotonic clock restarts at a reboot, so the rows have wall-clock times.
    static std::int64_t wall_clock() { return std::chrono::nanoseconds(std::chrono::system_clock::now().time_since_epoch()).count(); }
    std::int64_t oldest_valid_time() const { return wall_clock() - window_.count(); }
    bool is_in_future(const char* query) { return static_cast<std::int64_t>(database_.number(query)) > wall_clock(); }

    Sqlite& database_;
    const std::chrono::nanoseconds window_;
    const std::uint64_t max_keys_;
};

} // namespace example

#endif
