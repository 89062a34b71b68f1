// The one connection that writes to the store's file: its settings, its transactions, and its use of disk space.
#ifndef EXAMPLE_STORE_DATABASE_FILE_HPP
#define EXAMPLE_STORE_DATABASE_FILE_HPP

#include "sqlite.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <sys/file.h>

/// Keeps a second broker away from a database. The system releases the lock when the process ends, even in a crash.
class FileLock {
  public:
    explicit FileLock(const std::string& path) : file_(std::fopen((path + ".lock").c_str(), "ae"), std::fclose) {
        if (file_ && flock(fileno(file_.get()), LOCK_EX | LOCK_NB) == 0) return;
        const char* reason = errno == EWOULDBLOCK ? "another broker is using it" : std::strerror(errno);
        throw DatabaseError("cannot open " + path + ": " + reason);
    }

  private:
    std::unique_ptr<std::FILE, int (*)(std::FILE*)> file_;
};

class DatabaseFile : FileLock, public Sqlite {
  public:
    /// SQLite's log is a second file. It exceeds this size only by one transaction, or while a backup is running.
    static constexpr std::uint64_t max_log_bytes = 64 << 20;

    DatabaseFile(const std::string& path, std::uint64_t max_bytes)
        : FileLock(path), Sqlite(path), path_(sqlite3_db_filename(handle(), "main")),
          page_bytes_(number("PRAGMA page_size")) {
        if (path_.empty()) throw DatabaseError("the store requires a file, not an in-memory or temporary database");
        run("PRAGMA synchronous = FULL");  // every commit is flushed before it is confirmed
        run("PRAGMA secure_delete = OFF"); // some distributions overwrite deleted rows by default
        run("PRAGMA cache_size = -32000"); // in KiB, so that a whole batch fits
        run(("PRAGMA journal_size_limit = " + std::to_string(max_log_bytes)).c_str());
        run(("PRAGMA max_page_count = " + std::to_string(std::max<std::uint64_t>(max_bytes / page_bytes_, 1))).c_str());
        int chunk_bytes = 1 << 20;
        sqlite3_file_control(handle(), "main", SQLITE_FCNTL_CHUNK_SIZE, &chunk_bytes);
        // Keep the log at a shutdown. Deletes need its space, which a full disk would not return after the restart.
        sqlite3_db_config(handle(), SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, nullptr);
        // This is no error, because a broker has to start on a full disk in order to be drained.
        if (std::filesystem::space(path_).available + std::filesystem::file_size(path_) < max_bytes) {
            log_error("checking the disk", "it has less room than the store's max_bytes, and may fill before the quota");
        }
    }
    ~DatabaseFile() { sqlite3_wal_checkpoint(handle(), nullptr); } // the main file then has all the data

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
        if (sqlite3_file_control(handle(), "main", SQLITE_FCNTL_SIZE_HINT, &bytes) != SQLITE_OK) {
            throw TemporaryError("cannot extend the database file; check whether the disk is full");
        }
    }

    // SQLite reuses its log only at a moment when no read is using it, and slow reads always overlap. So wait for the
    // current ones. If that times out, as during a backup, try again only when the log has doubled.
    void restart_long_log() {
        std::error_code is_missing;
        const std::uint64_t bytes = std::filesystem::file_size(path_ + "-wal", is_missing);
        if (is_missing || bytes <= max_log_bytes) restart_log_above_ = max_log_bytes;
        if (is_missing || bytes <= restart_log_above_) return;
        if (sqlite3_wal_checkpoint_v2(handle(), nullptr, SQLITE_CHECKPOINT_RESTART, nullptr, nullptr) == SQLITE_OK) return;
        log_error("restarting SQLite's log", sqlite3_errmsg(handle()));
        restart_log_above_ = 2 * bytes;
    }

    const std::string path_;
    const std::uint64_t page_bytes_;
    std::uint64_t restart_log_above_ = max_log_bytes;
};

#endif
