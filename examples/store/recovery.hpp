// Makes everything durable that SQLite has recovered, before the broker confirms or delivers any of it.
//
// After a crash, SQLite accepts every complete commit that it can read from its log. That includes one that is only in
// the page cache, because the process died before its flush or the flush failed. Flushing again is not enough: Linux
// marks pages as clean when their flush fails, so they have to be written again first.
#ifndef EXAMPLE_STORE_RECOVERY_HPP
#define EXAMPLE_STORE_RECOVERY_HPP

#include "sqlite_file.hpp"

#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <unistd.h>

namespace example {

/// Overwrites the log with its own contents. Unlike a checkpoint, that needs no free space and waits for no reader.
///
/// The log has a header of 32 bytes, followed by frames: 24 bytes and a page. A frame is current if it repeats the salt
/// in the header. See "The Write-Ahead Log" in sqlite.org/fileformat2.html.
inline void rewrite_log(Sqlite& connection) {
    SqliteFile log = SqliteFile::log_of(connection);
    std::string header(32, 0), frame(24 + connection.number("PRAGMA page_size"), 0);
    if (!log.read(0, header) || header[0] == 0) return log.flush(); // it is empty, as after a clean shutdown

    // The lock keeps other processes from writing to the log meanwhile.
    while (sqlite3_exec(connection.handle(), "BEGIN IMMEDIATE", nullptr, nullptr, nullptr) == SQLITE_BUSY) {
        log_error("recovery", "the database is locked; waiting for the other process");
    }
    connection.check(sqlite3_errcode(connection.handle()));
    SqliteFile::database_of(connection).discard_log_index();
    if (log.read(0, header)) log.write(0, header);
    for (std::uint64_t at = header.size(); log.read(at, frame) && frame.compare(8, 8, header, 16, 8) == 0; at += frame.size()) {
        log.write(at, frame);
    }
    log.flush();
    connection.run("ROLLBACK");
}

/// Flushes a directory and all of its parents, since any of them may be new. SQLite flushes only the first, and ignores
/// errors.
inline void flush_directories(std::filesystem::path directory) {
    for (;; directory = directory.parent_path()) {
        const int file = open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        const int error = file < 0 || fsync(file) != 0 ? errno : 0;
        if (file >= 0) close(file);
        // A directory that the broker may not read is not one that it has created. Some file systems cannot flush any.
        if (error != 0 && error != EACCES && error != EPERM && error != EINVAL && error != EROFS && error != ENOTSUP) {
            throw TemporaryError("cannot flush " + directory.string() + ": " + std::strerror(error));
        }
        if (directory == directory.root_path()) return;
    }
}

inline void make_durable(Sqlite& connection) {
    rewrite_log(connection);
    flush_directories(std::filesystem::canonical(sqlite3_db_filename(connection.handle(), "main")).parent_path());
    SqliteFile::database_of(connection).flush(); // it may have just been copied from a backup
}

} // namespace example

#endif
