// A file next to the database that keeps a second broker away, and holds disk space in reserve.
#ifndef EXAMPLE_STORE_LOCK_FILE_HPP
#define EXAMPLE_STORE_LOCK_FILE_HPP

#include "errors.hpp"

#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <memory>
#include <string>
#include <sys/file.h>
#include <unistd.h>

/// SQLite needs room for its log even to delete, and gives that room up at every shutdown. The reserve lets a broker
/// start and drain its queues after something else has filled the disk.
class LockFile {
  public:
    static constexpr off_t reserve_bytes = 16 << 20;

    /// Starts without the reserve, so that the database can be opened. The lock ends with the process, even in a crash.
    explicit LockFile(const std::string& path) : file_(std::fopen((path + ".lock").c_str(), "ae"), std::fclose) {
        if (!file_ || flock(fileno(file_.get()), LOCK_EX | LOCK_NB) != 0) {
            const char* reason = errno == EWOULDBLOCK ? "another broker is using it" : std::strerror(errno);
            throw DatabaseError("cannot open " + path + ": " + reason);
        }
        release_reserve();
    }
    ~LockFile() { hold_reserve(); }

    /// Does nothing if the disk has no room for it.
    void hold_reserve() {
        if (posix_fallocate(fileno(file_.get()), 0, reserve_bytes) != 0) release_reserve();
    }

    void release_reserve() {
        if (ftruncate(fileno(file_.get()), 0) != 0) log_error("releasing the disk reserve", std::strerror(errno));
    }

  private:
    std::unique_ptr<std::FILE, int (*)(std::FILE*)> file_;
};

#endif
