// Direct access to a file that a SQLite connection has open. Opening the file a second time would be wrong, because
// closing any descriptor of a file releases all POSIX locks that the process has on it.
#ifndef EXAMPLE_STORE_SQLITE_FILE_HPP
#define EXAMPLE_STORE_SQLITE_FILE_HPP

#include "sqlite.hpp"

#include <algorithm>

namespace example {

/// It must not outlive the connection, and only the connection's thread may use it.
class SqliteFile {
  public:
    static SqliteFile database_of(Sqlite& connection) { return {connection, SQLITE_FCNTL_FILE_POINTER, "database"}; }
    static SqliteFile log_of(Sqlite& connection) { return {connection, SQLITE_FCNTL_JOURNAL_POINTER, "log"}; }

    std::uint64_t size() {
        sqlite3_int64 bytes = 0;
        check(file_->pMethods->xFileSize(file_, &bytes), "measure");
        return static_cast<std::uint64_t>(bytes);
    }

    /// Fills `bytes`. Returns false if the file ends first.
    bool read(std::uint64_t offset, std::string& bytes) {
        const int status = file_->pMethods->xRead(file_, bytes.data(), size_of(bytes), static_cast<sqlite3_int64>(offset));
        if (status != SQLITE_IOERR_SHORT_READ) check(status, "read");
        return status == SQLITE_OK;
    }

    void write(std::uint64_t offset, const std::string& bytes) {
        check(file_->pMethods->xWrite(file_, bytes.data(), size_of(bytes), static_cast<sqlite3_int64>(offset)), "write");
    }

    void flush() { check(file_->pMethods->xSync(file_, SQLITE_SYNC_FULL), "flush"); }

    /// Call it on the database. It makes the next transaction of any process rebuild the index of the log, so that the
    /// next checkpoint copies the whole log. The index records how far checkpoints have come, even if their pages never
    /// reached the disk, and it lives as long as any process has the database open.
    ///
    /// The index starts with two copies of a header, and SQLite rebuilds it if they differ: sqlite.org/walformat.html.
    void discard_log_index() {
        constexpr int header_bytes = 48, region_bytes = 32768;
        volatile void* index = nullptr;
        check(file_->pMethods->xShmMap(file_, 0, region_bytes, 0, &index), "map the index of");
        if (index != nullptr) std::fill_n(static_cast<volatile char*>(index) + header_bytes, header_bytes, 0);
    }

  private:
    SqliteFile(Sqlite& connection, int operation, const char* name) : name_(name) {
        connection.run("PRAGMA schema_version"); // SQLite opens the log at the first read
        sqlite3_file_control(connection.handle(), "main", operation, &file_);
        if (file_ == nullptr || file_->pMethods == nullptr) {
            throw DatabaseError("the store requires a file with a write-ahead log, not an in-memory or temporary database");
        }
    }

    static int size_of(const std::string& bytes) { return static_cast<int>(bytes.size()); }

    void check(int status, const std::string& action) const {
        if (status != SQLITE_OK) throw TemporaryError("cannot " + action + " the " + name_ + ": " + sqlite3_errstr(status));
    }

    sqlite3_file* file_ = nullptr;
    const char* name_;
};

} // namespace example

#endif
