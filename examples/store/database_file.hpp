// The one connection that writes to the store's file: its settings and its transactions.
#ifndef EXAMPLE_STORE_DATABASE_FILE_HPP
#define EXAMPLE_STORE_DATABASE_FILE_HPP

#include "checkpoints.hpp"
#include "lock_file.hpp"
#include "log_check.hpp"
#include "log_reserve.hpp"

#include <algorithm>
#include <filesystem>

namespace example {

class DatabaseFile : LockFile, LogCheck, LogReserve, public Sqlite {
  public:
    static constexpr std::uint64_t max_log_bytes = Checkpoints::max_log_bytes; ///< SQLite's log is a second file.

    /// Everything that can be read afterwards is durable. It needs no free disk space for an existing database.
    DatabaseFile(const std::string& path, std::uint64_t max_bytes)
        : LockFile(path), LogCheck(real_path), LogReserve(real_path), Sqlite(create_if_missing(path)), checkpoints_(*this) {
        const std::uint64_t max_pages = std::max<std::uint64_t>(max_bytes / number("PRAGMA page_size"), 1);
        run("PRAGMA synchronous = FULL");  // every commit is flushed before it is confirmed
        run("PRAGMA secure_delete = OFF"); // some distributions overwrite deleted rows by default
        run("PRAGMA cache_size = -32000"); // in KiB, so that a whole batch fits
        run(("PRAGMA max_page_count = " + std::to_string(max_pages)).c_str());
        const bool has_room = allocate_recovered_pages(*this);
        // A checkpoint lets SQLite start a new log, so that new commits are not mixed with the torn ones.
        if (is_log_torn && has_room) checkpoints_.note_failure();
        // This is no error, because a broker has to start on a full disk in order to be drained.
        const char* file = sqlite3_db_filename(handle(), "main");
        if (std::filesystem::space(file).available + std::filesystem::file_size(file) < max_bytes) {
            log_error("checking the disk", "it has less room than the store's max_bytes, and may fill before the quota");
        }
    }

    /// Commits what `work` does, or throws.
    void transact(const std::function<void()>& work) {
        try {
            roll_back(); // in case the last attempt to do so has failed
            checkpoints_.run_if_due();
            run("BEGIN IMMEDIATE");
            const std::uint64_t old_bytes = used_bytes(*this);
            work();
            allocate_new_pages(*this, old_bytes);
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
    static std::string create_if_missing(const std::string& path) {
        if (path == ":memory:" || access(path.c_str(), F_OK) == 0) return path;
        if (const int file = open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600); file >= 0) close(file);
        return path; // SQLite reports any error
    }

    void roll_back() {
        if (sqlite3_get_autocommit(handle()) == 0) run("ROLLBACK");
    }

    Checkpoints checkpoints_;
};

} // namespace example

#endif
