// The one connection that writes to the store's file: its settings, its transactions, and its use of disk space.
#ifndef EXAMPLE_STORE_DATABASE_FILE_HPP
#define EXAMPLE_STORE_DATABASE_FILE_HPP

#include "sqlite.hpp"

#include <cerrno>
#include <cstring>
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
    DatabaseFile(const std::string& path, std::uint64_t max_bytes)
        : FileLock(path), Sqlite(path), page_bytes_(number("PRAGMA page_size")) {
        run("PRAGMA synchronous = FULL");          // every commit is flushed before it is confirmed
        run("PRAGMA secure_delete = OFF");         // some distributions overwrite deleted rows by default
        run("PRAGMA cache_size = -32000");         // in KiB, so that a whole batch fits
        run("PRAGMA journal_size_limit = 67108864"); // shrinks the log after a long backup has made it grow
        run(("PRAGMA max_page_count = " + std::to_string(std::max<std::uint64_t>(max_bytes / page_bytes_, 1))).c_str());
        int chunk_bytes = 1 << 20;
        sqlite3_file_control(handle(), "main", SQLITE_FCNTL_CHUNK_SIZE, &chunk_bytes);
    }

    /// Commits what `work` does, or throws.
    void transact(const std::function<void()>& work) {
        try {
            roll_back(); // in case the last attempt to do so has failed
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
        auto bytes = static_cast<sqlite3_int64>(number("PRAGMA page_count") * page_bytes_);
        if (sqlite3_file_control(handle(), "main", SQLITE_FCNTL_SIZE_HINT, &bytes) != SQLITE_OK) {
            throw TemporaryError("cannot extend the database file; check whether the disk is full");
        }
    }

    const std::uint64_t page_bytes_;
};

#endif
