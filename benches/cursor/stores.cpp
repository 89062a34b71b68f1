#include "stores.hpp"

#include <sqlite3.h>

#include <cstdio>
#include <stdexcept>

Sqlite::Sqlite(const std::string& file, std::uint64_t messages) : file_(file) {
    std::remove(file.c_str());
    check(sqlite3_open(file.c_str(), &database_));
    run("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF;"
        "CREATE TABLE messages (sequence INTEGER PRIMARY KEY, body BLOB);");
    run("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < " + std::to_string(messages) +
        ") INSERT INTO messages SELECT i, zeroblob(" + std::to_string(body_bytes) + ") FROM n;");
    check(sqlite3_prepare_v2(database_,
                             "SELECT body FROM messages WHERE sequence BETWEEN ? AND ? ORDER BY sequence LIMIT ?",
                             -1, &select_, nullptr));
}

Sqlite::~Sqlite() {
    sqlite3_finalize(select_);
    sqlite3_close(database_);
    std::remove(file_.c_str());
}

std::vector<std::string> Sqlite::read(std::uint64_t first, std::uint64_t last, std::size_t max_messages) {
    sqlite3_bind_int64(select_, 1, static_cast<sqlite3_int64>(first));
    sqlite3_bind_int64(select_, 2, static_cast<sqlite3_int64>(last));
    sqlite3_bind_int64(select_, 3, static_cast<sqlite3_int64>(max_messages));
    std::vector<std::string> bodies;
    while (sqlite3_step(select_) == SQLITE_ROW) {
        bodies.emplace_back(static_cast<const char*>(sqlite3_column_blob(select_, 0)), body_bytes);
    }
    check(sqlite3_reset(select_));
    return bodies;
}

void Sqlite::run(const std::string& sql) { check(sqlite3_exec(database_, sql.c_str(), nullptr, nullptr, nullptr)); }

void Sqlite::check(int status) {
    if (status != SQLITE_OK) throw std::runtime_error(std::string("SQLite: ") + sqlite3_errmsg(database_));
}
