// Allocates the database file's disk space before each commit.
//
// SQLite commits to its log, and extends the database file only at a later checkpoint. If the disk is full by then, the
// log can never be reused, and even deletes fail. Extending the file first makes the insert fail instead.
#ifndef EXAMPLE_STORE_ALLOCATION_HPP
#define EXAMPLE_STORE_ALLOCATION_HPP

#include "sqlite_file.hpp"

inline constexpr int allocation_chunk_bytes = 1 << 20;

inline std::uint64_t used_bytes(Sqlite& connection) {
    return connection.number("PRAGMA page_count") * connection.number("PRAGMA page_size");
}

/// Call it before the commit, with used_bytes() from the start of the transaction.
inline void allocate_new_pages(Sqlite& connection, std::uint64_t old_bytes) {
    auto bytes = static_cast<sqlite3_int64>(used_bytes(connection));
    if (bytes <= static_cast<sqlite3_int64>(old_bytes)) return;
    int chunk_bytes = allocation_chunk_bytes;
    sqlite3_file_control(connection.handle(), "main", SQLITE_FCNTL_CHUNK_SIZE, &chunk_bytes);
    if (sqlite3_file_control(connection.handle(), "main", SQLITE_FCNTL_SIZE_HINT, &bytes) != SQLITE_OK) {
        throw TemporaryError("cannot extend the database file; check whether the disk is full");
    }
}

/// Call it before a checkpoint, which resizes the file to whole chunks without allocating them. That must not extend a
/// shorter file, such as a restored backup, because later commits would take the hole for allocated space.
inline void keep_only_allocated_space(Sqlite& connection) {
    const std::uint64_t whole_chunks = SqliteFile::database_of(connection).size() / allocation_chunk_bytes;
    int chunk_bytes = used_bytes(connection) <= whole_chunks * allocation_chunk_bytes ? allocation_chunk_bytes : 0;
    sqlite3_file_control(connection.handle(), "main", SQLITE_FCNTL_CHUNK_SIZE, &chunk_bytes);
}

#endif
