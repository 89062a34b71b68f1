// Allocates the database file's disk space before each commit.
//
// SQLite commits to its log, and extends the database file only at a later checkpoint. If the disk is full by then, the
// log can never be reused, and even deletes fail. Extending the file first makes the insert fail instead.
#ifndef EXAMPLE_STORE_ALLOCATION_HPP
#define EXAMPLE_STORE_ALLOCATION_HPP

#include "sqlite_file.hpp"

namespace example {

inline constexpr int allocation_chunk_bytes = 1 << 20;

inline std::uint64_t used_bytes(Sqlite& connection) {
    return connection.number("PRAGMA page_count") * connection.number("PRAGMA page_size");
}

inline void set_chunk_size(Sqlite& connection, int bytes) {
    sqlite3_file_control(connection.handle(), "main", SQLITE_FCNTL_CHUNK_SIZE, &bytes);
}

inline bool try_allocate(Sqlite& connection, int chunk_bytes) {
    auto bytes = static_cast<sqlite3_int64>(used_bytes(connection));
    set_chunk_size(connection, chunk_bytes);
    return sqlite3_file_control(connection.handle(), "main", SQLITE_FCNTL_SIZE_HINT, &bytes) == SQLITE_OK;
}

/// Call it at startup, because a power loss can undo an allocation. It takes no spare space, which the log may need.
/// Returns whether a checkpoint has room.
inline bool allocate_recovered_pages(Sqlite& connection) {
    if (try_allocate(connection, static_cast<int>(connection.number("PRAGMA page_size")))) return true;
    log_error("extending the database file", "checkpoints will fail until the disk has room");
    return false;
}

/// Call it before the commit, with used_bytes() from the start of the transaction.
inline void allocate_new_pages(Sqlite& connection, std::uint64_t old_bytes) {
    if (used_bytes(connection) > old_bytes && !try_allocate(connection, allocation_chunk_bytes)) {
        throw TemporaryError("cannot extend the database file; check whether the disk is full");
    }
}

/// Call it before a checkpoint, which resizes the file to whole chunks without allocating them. That must not extend a
/// shorter file, such as a restored backup, because later commits would take the hole for allocated space.
inline void keep_only_allocated_space(Sqlite& connection) {
    const std::uint64_t whole_chunks = SqliteFile::database_of(connection).size() / allocation_chunk_bytes;
    set_chunk_size(connection, used_bytes(connection) <= whole_chunks * allocation_chunk_bytes ? allocation_chunk_bytes : 0);
}

} // namespace example

#endif
