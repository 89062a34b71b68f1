// A SQLite connection that caches its statements and throws its errors. Link with -lsqlite3.
#ifndef EXAMPLE_STORE_SQLITE_HPP
#define EXAMPLE_STORE_SQLITE_HPP

#include "errors.hpp"
#include <sqlite3.h>

#include <cerrno>
#include <cstdint>
#include <cstring>
#include <functional>
#include <map>
#include <memory>
#include <string>

namespace example {

/// One thread at a time may use a connection, but any thread may interrupt it.
class Sqlite {
  public:
    struct Row {
        std::uint64_t number(int column) const { return sqlite3_column_int64(statement, column); }

        bool is_number(int column) const { return sqlite3_column_type(statement, column) == SQLITE_INTEGER; }

        std::string bytes(int column) const {
            const auto* first = static_cast<const char*>(sqlite3_column_blob(statement, column));
            if (sqlite3_errcode(sqlite3_db_handle(statement)) == SQLITE_NOMEM) throw DatabaseError("out of memory");
            return {first, first + sqlite3_column_bytes(statement, column)};
        }

        sqlite3_stmt* statement;
    };
    /// Returns whether it wants another row.
    using OnRow = std::function<bool(const Row&)>;

    explicit Sqlite(const std::string& path) {
        sqlite3* connection = nullptr;
        const int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX;
        const int status = sqlite3_open_v2(path.c_str(), &connection, flags, nullptr);
        connection_.reset(connection);
        check(status);
        // Without a busy timeout, a statement fails at once whenever another connection holds a lock.
        check(sqlite3_busy_timeout(connection, 5000));
        run("PRAGMA fullfsync = ON");     // on macOS, a plain fsync leaves the data in the drive's cache
        run("PRAGMA page_size = 16384");  // affects only a new database, and must come before the next line
        run("PRAGMA journal_mode = WAL"); // readers, such as a backup, then do not block the writer
    }

    template <typename... Values>
    void run(const char* sql, const Values&... values) {
        query(sql, [](const Row& /*row*/) { return true; }, values...);
    }

    template <typename... Values>
    void query(const char* sql, const OnRow& on_row, const Values&... values) {
        errno = 0; // for check()
        sqlite3_stmt* statement = prepared(sql);
        const Statement reset_after_exception(statement, sqlite3_reset);
        [[maybe_unused]] int place = 0;
        (check(bind(statement, ++place, values)), ...);
        while (sqlite3_step(statement) == SQLITE_ROW && on_row(Row{statement})) {}
        check(sqlite3_reset(statement)); // returns the error of the last step
    }

    /// Returns the first column of the first row, or 0 if there is none.
    template <typename... Values>
    std::uint64_t number(const char* sql, const Values&... values) {
        std::uint64_t result = 0;
        const auto on_row = [&](const Row& row) {
            result = row.number(0);
            return false;
        };
        query(sql, on_row, values...);
        return result;
    }

    sqlite3* handle() const { return connection_.get(); }

    /// Throws the error that the last call on handle() has returned, if any.
    void check(int status, const char* context = "") {
        if (status == SQLITE_OK) return;
        if (status == SQLITE_TOOBIG) throw Unstorable(sqlite3_errstr(status));
        // SQLite reports a read that fails with one of these errors as corruption; see unixRead() in its source.
        if (const int cause = errno; status == SQLITE_CORRUPT && (cause == EIO || cause == ENXIO || cause == ERANGE)) {
            throw TemporaryError(context + std::string("disk I/O error: ") + std::strerror(cause));
        }
        const std::string reason = context + std::string(sqlite3_errmsg(handle()));
        if (status == SQLITE_BUSY || status == SQLITE_FULL || status == SQLITE_IOERR) throw TemporaryError(reason);
        if (status != SQLITE_CORRUPT && status != SQLITE_NOTADB) throw DatabaseError(reason);
        has_met_corruption_ = true;
        throw DatabaseError(reason + salvage_advice);
    }

    bool has_met_corruption() const { return has_met_corruption_; }

  private:
    using Statement = std::unique_ptr<sqlite3_stmt, int (*)(sqlite3_stmt*)>;

    sqlite3_stmt* prepared(const char* sql) {
        if (const auto found = statements_.find(sql); found != statements_.end()) return found->second.get();
        sqlite3_stmt* statement = nullptr;
        check(sqlite3_prepare_v2(handle(), sql, -1, &statement, nullptr));
        statements_.emplace(sql, Statement(statement, sqlite3_finalize));
        return statement;
    }

    static int bind(sqlite3_stmt* statement, int place, std::uint64_t number) {
        return sqlite3_bind_int64(statement, place, static_cast<sqlite3_int64>(number));
    }

    static int bind(sqlite3_stmt* statement, int place, const std::string& bytes) {
        return sqlite3_bind_blob64(statement, place, bytes.data(), bytes.size(), SQLITE_STATIC);
    }

    std::unique_ptr<sqlite3, int (*)(sqlite3*)> connection_{nullptr, sqlite3_close};
    std::map<std::string, Statement, std::less<>> statements_;
    bool has_met_corruption_ = false;
};

} // namespace example

#endif
