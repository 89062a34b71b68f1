// The one connection that writes to the store's file: its settings, its transactions, and its use of disk space.
#ifndef EXAMPLE_STORE_DATABASE_FILE_HPP
#define EXAMPLE_STORE_DATABASE_FILE_HPP

#include "checkpoints.hpp"
#include "lock_file.hpp"
#include "log_reserve.hpp"

#include <algorithm>
#include <filesystem>

class DatabaseFile : LockFile, LogReserve, public Sqlite {
  public:
    static constexpr std::uint64_t max_log_bytes = Checkpoints::max_log_bytes; ///< SQLite's log is a second file.

    /// Everything that can be read afterwards is durable. It needs no free disk space for an existing database.
    DatabaseFile(const std::string& path, std::uint64_t max_bytes)
        : LockFile(path), LogReserve(path), Sqlite(create_if_missing(path)), checkpoints_(*this),
          path_(sqlite3_db_filename(handle(), "main")), page_bytes_(number("PRAGMA page_size")) {
        run("PRAGMA synchronous = FULL");  // every commit is flushed before it is confirmed
        run("PRAGMA secure_delete = OFF"); // some distributions overwrite deleted rows by default
        run("PRAGMA cache_size = -32000"); // in KiB, so that a whole batch fits
        run(("PRAGMA max_page_count = " + std::to_string(std::max<std::uint64_t>(max_bytes / page_bytes_, 1))).c_str());
        int chunk_bytes = 1 << 20;
        sqlite3_file_control(handle(), "main", SQLITE_FCNTL_CHUNK_SIZE, &chunk_bytes);
        try_allocate(number("PRAGMA page_count")); // a power loss or a restored backup can leave the file short
        // This is no error, because a broker has to start on a full disk in order to be drained.
        if (std::filesystem::space(path_).available + std::filesystem::file_size(path_) < max_bytes) {
            log_error("checking the disk", "it has less room than the store's max_bytes, and may fill before the quota");
        }
    }

    /// Commits what `work` does, or throws.
    void transact(const std::function<void()>& work) {
        try {
            roll_back(); // in case the last attempt to do so has failed
            checkpoints_.run_if_due();
            run("BEGIN IMMEDIATE");
            const std::uint64_t old_pages = number("PRAGMA page_count");
            work();
            if (const std::uint64_t pages = number("PRAGMA page_count"); pages > old_pages && !try_allocate(pages)) {
                throw TemporaryError("cannot extend the database file; check whether the disk is full");
            }
            run("COMMIT");
        } catch (const TemporaryError&) {
            checkpoints_.note_failure();
            roll_back();
            throw;
        } catch (...) {
            roll_back();
            throw;
        }
    }

  private:
    // SQLite would let all users read a new database. It gives the log and its index the database's permissions.
    static const std::string& create_if_missing(const std::string& path) {
        if (path == ":memory:" || access(path.c_str(), F_OK) == 0) return path;
        if (const int file = open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600); file >= 0) close(file);
        return path; // SQLite reports any error
    }

    void roll_back() {
        if (sqlite3_get_autocommit(handle()) == 0) run("ROLLBACK");
    }

    // SQLite commits to its log, and extends the main file only at a later checkpoint. If the disk is full by then, the
    // log can never be reused, and even deletes fail. Extending the file first makes the insert fail instead.
    // The whole last chunk must fit, because a checkpoint would round the file's size up without allocating the rest.
    bool try_allocate(std::uint64_t pages) {
        sqlite3_int64 bytes = static_cast<sqlite3_int64>(pages) * static_cast<sqlite3_int64>(page_bytes_);
        return sqlite3_file_control(handle(), "main", SQLITE_FCNTL_SIZE_HINT, &bytes) == SQLITE_OK;
    }

    Checkpoints checkpoints_;
    const std::string path_;
    const std::uint64_t page_bytes_;
};

#endif
