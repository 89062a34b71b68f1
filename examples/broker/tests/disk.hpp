// A disk under SQLite that can fill up, hang or lose the reply to a commit. Files are real, but a flush only sleeps.
#ifndef QUEUECORE_TESTS_EXAMPLES_DISK_HPP
#define QUEUECORE_TESTS_EXAMPLES_DISK_HPP

#include <sqlite3.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <cstring>
#include <map>
#include <mutex>
#include <unistd.h>

namespace disk {

using Count = std::atomic<std::int64_t>;

// Tests set these.
inline Count flush_micros, free_bytes, lose_every_nth_reply;
inline std::atomic<bool> flushes_hang, reads_hang;
inline std::atomic<int> max_row_bytes; // if set, lowers the store's own limit after its next commit

// They read these.
inline Count flushes, hung_flushes, commits, page_reads, deleted_rows, steps;
inline Count read_bytes; // of the blobs that queries have returned

// The test's own queries are neither counted nor delayed.
inline thread_local bool is_observer = false;

inline sqlite3_vfs* real_vfs = nullptr;
inline sqlite3_io_methods real_methods;

inline bool may_grow(sqlite3_file* file, sqlite3_int64 size) {
    sqlite3_int64 length = 0;
    real_methods.xFileSize(file, &length);
    const std::int64_t growth = is_observer ? 0 : std::max<std::int64_t>(size - length, 0);
    if (growth > free_bytes) return false;
    free_bytes -= growth;
    return true;
}

inline int on_write(sqlite3_file* file, const void* bytes, int size, sqlite3_int64 offset) {
    return may_grow(file, offset + size) ? real_methods.xWrite(file, bytes, size, offset) : SQLITE_FULL;
}

inline int on_control(sqlite3_file* file, int operation, void* argument) {
    constexpr sqlite3_int64 chunk = 1 << 20; // the store's
    const auto rounded = [&] { return (*static_cast<sqlite3_int64*>(argument) + chunk - 1) / chunk * chunk; };
    if (operation == SQLITE_FCNTL_SIZE_HINT && !may_grow(file, rounded())) return SQLITE_IOERR_WRITE;
    return real_methods.xFileControl(file, operation, argument);
}

inline int on_flush(sqlite3_file* /*file*/, int /*flags*/) {
    if (is_observer) return SQLITE_OK;
    if (flushes_hang) hung_flushes += 1;
    while (flushes_hang) usleep(1000);
    if (flush_micros > 0) usleep(flush_micros);
    flushes += 1;
    return SQLITE_OK;
}

inline int on_open(sqlite3_vfs* /*vfs*/, const char* name, sqlite3_file* file, int flags, int* out_flags) {
    static std::mutex mutex;
    static std::map<const sqlite3_io_methods*, sqlite3_io_methods> patched;
    const int status = real_vfs->xOpen(real_vfs, name, file, flags, out_flags);
    if (status != SQLITE_OK) return status;
    const std::lock_guard lock(mutex);
    if (patched.empty()) real_methods = *file->pMethods; // the variants differ only in their locking
    const auto [methods, is_new] = patched.emplace(file->pMethods, *file->pMethods);
    if (is_new) {
        methods->second.xWrite = on_write;
        methods->second.xFileControl = on_control;
        methods->second.xSync = on_flush;
    }
    file->pMethods = &methods->second;
    return SQLITE_OK;
}

// An error from this hook reaches the caller although the transaction has committed.
inline int after_commit(void* /*context*/, sqlite3* connection, const char* name, int pages) {
    if (pages >= 1000) sqlite3_wal_checkpoint(connection, name); // as the hook that this one replaces
    if (max_row_bytes > 0) sqlite3_limit(connection, SQLITE_LIMIT_LENGTH, max_row_bytes);
    const std::int64_t number = ++commits, nth = lose_every_nth_reply;
    return nth > 0 && number % nth == 0 ? SQLITE_IOERR : SQLITE_OK;
}

inline int on_row(sqlite3_stmt* row) {
    for (int column = 0; column < sqlite3_column_count(row); ++column) {
        if (sqlite3_column_type(row, column) == SQLITE_BLOB) read_bytes += sqlite3_column_bytes(row, column);
    }
    return 0;
}

inline int on_statement(unsigned event, void* /*context*/, void* statement, void* sql) {
    if (event == SQLITE_TRACE_ROW) return on_row(static_cast<sqlite3_stmt*>(statement));
    if (std::strstr(static_cast<const char*>(sql), "SELECT key, id, ") == nullptr) return 0;
    page_reads += 1;
    while (reads_hang) usleep(1000);
    return 0;
}

// The SQL function io_error(n) fails at every nth call.
inline void io_error(sqlite3_context* context, int /*count*/, sqlite3_value** arguments) {
    static Count calls{0};
    if (++calls % sqlite3_value_int(arguments[0]) != 0) return sqlite3_result_int(context, 1);
    sqlite3_result_error(context, "injected", -1);
    sqlite3_result_error_code(context, SQLITE_IOERR);
}

inline void on_change(void* /*context*/, int change, const char* /*database*/, const char* /*table*/, sqlite3_int64 /*row*/) {
    if (change == SQLITE_DELETE) deleted_rows += 1;
}

inline int on_connection(sqlite3* connection, char** /*error*/, const sqlite3_api_routines* /*api*/) {
    sqlite3_create_function(connection, "io_error", 1, SQLITE_UTF8, nullptr, io_error, nullptr, nullptr);
    if (is_observer) return SQLITE_OK;
    sqlite3_trace_v2(connection, SQLITE_TRACE_STMT | SQLITE_TRACE_ROW, on_statement, nullptr);
    sqlite3_progress_handler(connection, 100, [](void*) { return steps += 100, 0; }, nullptr);
    // SQLite sets its own hook after this function has run, so replace that one later.
    const auto before_commit = [](void* own) { return sqlite3_wal_hook(static_cast<sqlite3*>(own), after_commit, nullptr), 0; };
    sqlite3_commit_hook(connection, before_commit, connection);
    sqlite3_update_hook(connection, on_change, nullptr);
    return SQLITE_OK;
}

// Gives all connections that are opened from now on a healthy disk.
inline void reset() {
    if (real_vfs == nullptr) {
        real_vfs = sqlite3_vfs_find(nullptr);
        static sqlite3_vfs vfs = *real_vfs;
        vfs.zName = "test";
        vfs.xOpen = on_open;
        sqlite3_vfs_register(&vfs, 1);
        sqlite3_auto_extension(reinterpret_cast<void (*)()>(on_connection));
    }
    for (Count* count : {&flush_micros, &lose_every_nth_reply, &flushes, &hung_flushes, &commits, &page_reads, &deleted_rows, &steps}) {
        *count = 0;
    }
    free_bytes = INT64_MAX;
    flushes_hang = reads_hang = false;
    max_row_bytes = 0;
}

} // namespace disk

#endif
