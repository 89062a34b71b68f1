// The one connection that writes to the store's file: its settings, its transactions, and its use of disk space.
#ifndef EXAMPLE_STORE_DATABASE_FILE_HPP
#define EXAMPLE_STORE_DATABASE_FILE_HPP

#include "lock_file.hpp"
#include "log_reserve.hpp"
#include "sqlite.hpp"

#include <algorithm>
#include <filesystem>
#include <optional>
#include <utility>

class DatabaseFile : LockFile, LogReserve, public Sqlite {
  public:
    /// SQLite's log is a second file. It stays near this size, unless a backup or reads that take seconds pin it.
    static constexpr std::uint64_t max_log_bytes = 64 << 20;

    DatabaseFile(const std::string& path, std::uint64_t max_bytes)
        : LockFile(path), LogReserve(path), Sqlite(path), path_(sqlite3_db_filename(handle(), "main")),
          page_bytes_(number("PRAGMA page_size")) {
        if (path_.empty()) throw DatabaseError("the store requires a file, not an in-memory or temporary database");
        run("PRAGMA synchronous = FULL");  // every commit is flushed before it is confirmed
        run("PRAGMA secure_delete = OFF"); // some distributions overwrite deleted rows by default
        run("PRAGMA cache_size = -32000"); // in KiB, so that a whole batch fits
        run(("PRAGMA journal_size_limit = " + std::to_string(max_log_bytes)).c_str());
        run(("PRAGMA max_page_count = " + std::to_string(std::max<std::uint64_t>(max_bytes / page_bytes_, 1))).c_str());
        int chunk_bytes = 1 << 20;
        sqlite3_file_control(handle(), "main", SQLITE_FCNTL_CHUNK_SIZE, &chunk_bytes);
        // This is no error, because a broker has to start on a full disk in order to be drained.
        if (std::filesystem::space(path_).available + std::filesystem::file_size(path_) < max_bytes) {
            log_error("checking the disk", "it has less room than the store's max_bytes, and may fill before the quota");
        }
    }

    /// Commits what `work` does, or throws.
    void transact(const std::function<void()>& work) {
        try {
            roll_back(); // in case the last attempt to do so has failed
            restart_long_log();
            run("BEGIN IMMEDIATE");
            work();
            allocate_pages();
            run("COMMIT");
        } catch (const TemporaryError&) {
            roll_back();
            // If the log could not grow, this lets the retry reuse it from the start.
            sqlite3_wal_checkpoint(handle(), nullptr);
            throw;
        } catch (...) {
            roll_back();
            throw;
        }
    }

  private:
    void roll_back() {
        if (sqlite3_get_autocommit(handle()) == 0) run("ROLLBACK");
    }

    // SQLite commits to its log, and extends the main file only at a later checkpoint. If the disk is full by then, the
    // log can never be reused, and even deletes fail. Extending the file first makes the insert fail instead.
    void allocate_pages() {
        const std::uint64_t pages = number("PRAGMA page_count");
        sqlite3_int64 bytes = static_cast<sqlite3_int64>(pages) * static_cast<sqlite3_int64>(page_bytes_);
        if (size_of_file(path_) >= pages * page_bytes_) return;
        if (sqlite3_file_control(handle(), "main", SQLITE_FCNTL_SIZE_HINT, &bytes) != SQLITE_OK) {
            throw TemporaryError("cannot extend the database file; check whether the disk is full");
        }
    }

    // SQLite reuses its log only at a moment when no read is using it, and slow reads always overlap. So wait for the
    // current ones, but only if checkpoints are advancing. Otherwise a backup has the log, and waiting would not help.
    void restart_long_log() {
        const std::uint64_t bytes = size_of_file(path_ + "-wal");
        if (bytes <= max_log_bytes) restart_log_above_ = max_log_bytes;
        if (bytes <= restart_log_above_) return checkpointed_pages_.reset();
        int pages = 0;
        if (sqlite3_wal_checkpoint_v2(handle(), nullptr, SQLITE_CHECKPOINT_PASSIVE, nullptr, &pages) != SQLITE_OK) return;
        if (std::exchange(checkpointed_pages_, pages).value_or(pages) == pages) return;
        if (sqlite3_wal_checkpoint_v2(handle(), nullptr, SQLITE_CHECKPOINT_RESTART, nullptr, nullptr) != SQLITE_OK) {
            log_error("restarting SQLite's log", sqlite3_errmsg(handle()));
            restart_log_above_ = 2 * bytes; // each attempt can pause the writer for the whole busy timeout
        }
        checkpointed_pages_.reset();
    }

    static std::uint64_t size_of_file(const std::string& path) {
        std::error_code error;
        const std::uint64_t bytes = std::filesystem::file_size(path, error);
        return error ? 0 : bytes;
    }

    const std::string path_;
    const std::uint64_t page_bytes_;
    std::uint64_t restart_log_above_ = max_log_bytes;
    std::optional<int> checkpointed_pages_; // at the last transaction, if the log was too long then
};

#endif
