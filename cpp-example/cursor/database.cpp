#include "database.hpp"

#include "../progress.hpp"

#include <cstdio>

Database::Database(const std::string& file, std::uint64_t messages, std::uint64_t message_size) {
    std::remove(file.c_str());
    sqlite3* database = nullptr;
    const int status = sqlite3_open(file.c_str(), &database);
    database_.reset(database);
    // The open file remains usable after it is unlinked, but SQLite only writes to such a file if journaling is off.
    std::remove(file.c_str());
    check(status);
    run("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; CREATE TABLE messages (sequence INTEGER PRIMARY KEY, body BLOB)");

    Progress progress("Paging, writing the backlog to the store");
    const std::uint64_t part = messages / 100 + 1;
    for (std::uint64_t done = 0; done < messages; done += part) {
        progress.update(static_cast<double>(done) / static_cast<double>(messages));
        run("WITH RECURSIVE n(i) AS (SELECT " + std::to_string(done + 1) + " UNION ALL SELECT i + 1 FROM n WHERE i < " +
            std::to_string(std::min(done + part, messages)) + ") INSERT INTO messages SELECT i, zeroblob(" + std::to_string(message_size) +
            ") FROM n");
    }
    sqlite3_stmt* select = nullptr;
    const char* sql = "SELECT sequence, body FROM messages WHERE sequence BETWEEN ? AND ? ORDER BY sequence LIMIT ?";
    check(sqlite3_prepare_v2(database, sql, -1, &select, nullptr));
    select_.reset(select);
}

template <typename Take>
void Database::read_rows(std::uint64_t first, std::uint64_t last, std::size_t max_messages, std::uint64_t max_bytes, Take take) {
    ++reads;
    sqlite3_stmt* select = select_.get();
    sqlite3_bind_int64(select, 1, static_cast<sqlite3_int64>(first));
    sqlite3_bind_int64(select, 2, static_cast<sqlite3_int64>(last));
    sqlite3_bind_int64(select, 3, static_cast<sqlite3_int64>(max_messages));
    std::size_t count = 0;
    std::uint64_t bytes = 0;
    int status = SQLITE_DONE;
    while (count < max_messages && (status = sqlite3_step(select)) == SQLITE_ROW) {
        const auto size = static_cast<std::uint32_t>(sqlite3_column_bytes(select, 1));
        bytes += size;
        if (count > 0 && bytes > max_bytes) break;
        const auto sequence = static_cast<std::uint64_t>(sqlite3_column_int64(select, 0));
        take(sequence, std::string(static_cast<const char*>(sqlite3_column_blob(select, 1)), size));
        ++count;
    }
    sqlite3_reset(select);
    if (status != SQLITE_DONE && status != SQLITE_ROW) check(status);
    if (count == 1) ++single_reads;
}

void Database::read(queuecore::owning::Page<std::string>& page, std::uint64_t offset) {
    const auto add = [&](std::uint64_t sequence, std::string&& body) {
        const std::size_t size = body.size();
        page.add(sequence + offset, size, std::move(body));
    };
    read_rows(page.first() - offset, page.last() - offset, page.max_messages(), page.max_bytes(), add);
}

std::size_t Database::fetch(std::uint64_t first, std::uint64_t last, std::size_t max_messages, std::uint64_t max_bytes, qc_message* out) {
    std::size_t count = 0;
    try {
        read_rows(first, last, max_messages, max_bytes, [&](std::uint64_t sequence, std::string&& body) {
            const auto* kept = new std::string(std::move(body));
            out[count++] = {sequence, reinterpret_cast<std::uintptr_t>(kept), static_cast<std::uint32_t>(kept->size()), 0};
        });
    } catch (...) {
        // Free the bodies that were already loaded, because the cursor never receives them.
        for (std::size_t i = 0; i < count; ++i) discard(out[i]);
        throw;
    }
    return count;
}

void Database::discard(const qc_message& message) noexcept { delete reinterpret_cast<std::string*>(message.user); }

void Database::run(const std::string& sql) { check(sqlite3_exec(database_.get(), sql.c_str(), nullptr, nullptr, nullptr)); }

void Database::check(int status) {
    if (status != SQLITE_OK) throw std::runtime_error(std::string("SQLite: ") + sqlite3_errmsg(database_.get()));
}
