// Copies SQLite's log to the database file, so that the log can be reused. This replaces the checkpoints that SQLite
// makes after a commit and when it closes the database, because those ignore errors.
//
// Which errors can be retried follows from walFrames() and walCheckpoint() in SQLite's source:
// - A commit whose write or flush fails is not published, and the next one starts at the same offset. Retrying is safe.
// - A checkpoint that fails before its flush records no progress, and the next one copies the same pages. Retrying is
//   safe, and commits wait for it, so that the log does not grow meanwhile.
// - A checkpoint that a reader cuts short records its progress before any flush. If the flush fails, the system may drop
//   those pages, and no retry copies them again. So a failed flush stops the store, which keeps the log for its restart.
#ifndef EXAMPLE_STORE_CHECKPOINTS_HPP
#define EXAMPLE_STORE_CHECKPOINTS_HPP

#include "allocation.hpp"
#include "recovery.hpp"

#include <optional>
#include <utility>

namespace example {

class Checkpoints {
  public:
    /// The log stays near this size, unless a backup or reads that take seconds pin it.
    static constexpr std::uint64_t max_log_bytes = 64 << 20;

    /// Takes the connection that writes, and makes the recovered log durable.
    explicit Checkpoints(Sqlite& connection) : connection_(connection) {
        allow_checkpoint_on_close(false);
        make_durable(connection);
        connection.run(("PRAGMA journal_size_limit = " + std::to_string(max_log_bytes)).c_str());
        sqlite3_wal_hook(connection.handle(), after_commit, this);
    }
    Checkpoints(const Checkpoints&) = delete;
    Checkpoints& operator=(const Checkpoints&) = delete;

    /// SQLite deletes the log when it closes the database, but only if this has copied all of it.
    ~Checkpoints() {
        sqlite3_wal_hook(connection_.handle(), nullptr, nullptr);
        try {
            if (!failure_.empty() || connection_.has_met_corruption()) return;
            allow_checkpoint_on_close(checkpoint(SQLITE_CHECKPOINT_PASSIVE).is_complete);
        } catch (const std::exception& error) {
            log_error("the final checkpoint", error.what());
        }
    }

    /// Call it before each transaction, and do not start that if this throws.
    void run_if_due() {
        if (!failure_.empty()) throw DatabaseError(failure_);
        // A checkpoint flushes the log too. If that is what keeps failing, find out here, where it can be retried.
        if (is_retry_) SqliteFile::log_of(connection_).flush();
        if (is_due_ || is_retry_) checkpoint(SQLITE_CHECKPOINT_PASSIVE);
        is_due_ = is_retry_ = false;
        restart_long_log();
    }

    /// Call it when a transaction has failed. If the log could not grow, the retry can then reuse it from the start.
    void note_failure() { is_retry_ = true; }

  private:
    static constexpr int pages_per_checkpoint = 1000;

    struct Progress {
        bool is_complete;
        int copied_pages;
    };

    static int after_commit(void* self, sqlite3* /*connection*/, const char* /*name*/, int log_pages) {
        static_cast<Checkpoints*>(self)->is_due_ = log_pages >= pages_per_checkpoint;
        return SQLITE_OK;
    }

    Progress checkpoint(int mode) {
        SqliteFile database = SqliteFile::database_of(connection_);
        keep_only_allocated_space(connection_);
        int pages = 0, copied = 0;
        const int status = sqlite3_wal_checkpoint_v2(connection_.handle(), nullptr, mode, &pages, &copied);
        if (status != SQLITE_OK && sqlite3_extended_errcode(connection_.handle()) == SQLITE_IOERR_FSYNC) stop(database);
        if (status != SQLITE_BUSY) connection_.check(status, "a checkpoint has failed: ");
        const int previous = std::exchange(partly_copied_, copied < pages ? copied : 0);
        try {
            // Otherwise, another process could be the one whose flush fails, and this one might never know.
            if (partly_copied_ > 0 && partly_copied_ != previous) database.flush();
        } catch (const TemporaryError&) {
            stop(database);
        }
        return {status == SQLITE_OK && copied == pages, copied};
    }

    [[noreturn]] void stop(SqliteFile& database) {
        failure_ = "a checkpoint could not flush the database or its log; check the disk and restart, but do not delete the -wal file";
        database.discard_log_index(); // or another process could finish this checkpoint, and delete the log
        throw DatabaseError(failure_);
    }

    // SQLite reuses its log only at a moment when no read is using it, and slow reads always overlap. So wait for the
    // current ones, but only if checkpoints are advancing. Otherwise a backup has the log, and waiting would not help.
    void restart_long_log() {
        const std::uint64_t bytes = SqliteFile::log_of(connection_).size();
        if (bytes <= max_log_bytes) restart_log_above_ = max_log_bytes;
        if (bytes <= restart_log_above_) return copied_pages_.reset();
        const int pages = checkpoint(SQLITE_CHECKPOINT_PASSIVE).copied_pages;
        if (std::exchange(copied_pages_, pages).value_or(pages) == pages) return;
        if (!checkpoint(SQLITE_CHECKPOINT_RESTART).is_complete) {
            log_error("restarting SQLite's log", "a read is still using it");
            restart_log_above_ = 2 * bytes; // each attempt can pause the writer for the whole busy timeout
        }
        copied_pages_.reset();
    }

    void allow_checkpoint_on_close(bool is_allowed) {
        sqlite3_db_config(connection_.handle(), SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, is_allowed ? 0 : 1, nullptr);
    }

    Sqlite& connection_;
    bool is_due_ = false, is_retry_ = false;
    int partly_copied_ = 0; // the pages that the last checkpoint had reached, if it was cut short
    std::string failure_;
    std::uint64_t restart_log_above_ = max_log_bytes;
    std::optional<int> copied_pages_; // at the last transaction, if the log was too long then
};

} // namespace example

#endif
