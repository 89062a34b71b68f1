// Holds the disk space of SQLite's log while the database is closed.
//
// Even a delete needs room in the log, but SQLite removes the log at every shutdown. If something else then filled the
// disk, the broker could neither start nor be drained. Keeping the log itself would corrupt a restored backup, whereas
// SQLite treats a file of zeros as an empty log.
#ifndef EXAMPLE_STORE_LOG_RESERVE_HPP
#define EXAMPLE_STORE_LOG_RESERVE_HPP

#include <fcntl.h>
#include <string>
#include <sys/stat.h>
#include <tuple>
#include <unistd.h>

namespace example {

/// Create it before the first connection, and destroy it after the last. The store also works without a reserve, so
/// errors are ignored.
class LogReserve {
  public:
    /// Turns the reserve into the log, unless a crash has left one. The space is never free for others to take.
    explicit LogReserve(const std::string& database) : database_(database), path_(database + ".reserve") {
        struct stat reserve{};
        if (stat(path_.c_str(), &reserve) != 0) return;
        if (reserve.st_size > step && truncate(path_.c_str(), reserve.st_size - step) == 0) {
            std::ignore = link(path_.c_str(), (database + "-wal").c_str()); // never replaces a log
        }
        unlink(path_.c_str());
    }

    /// Allocates as much as fits.
    ~LogReserve() {
        struct stat database{};
        if (stat(database_.c_str(), &database) != 0) return;
        const int file = open(path_.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, database.st_mode & 0777);
        if (file < 0) return;
        for (off_t size = 0; size < max_bytes && posix_fallocate(file, size, step) == 0;) size += step;
        close(file);
    }

  private:
    static constexpr off_t max_bytes = 16 << 20;
    static constexpr off_t step = 128 << 10; // one step is left free for SQLite's index of the log

    const std::string database_, path_;
};

} // namespace example

#endif
