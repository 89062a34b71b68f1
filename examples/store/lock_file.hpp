// Keeps a second broker away from a database.
#ifndef EXAMPLE_STORE_LOCK_FILE_HPP
#define EXAMPLE_STORE_LOCK_FILE_HPP

#include "errors.hpp"

#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <memory>
#include <string>
#include <sys/file.h>

namespace example {

/// The system releases the lock when the process ends, even in a crash.
class LockFile {
  public:
    explicit LockFile(const std::string& path) : file_(open_private(path + ".lock"), std::fclose) {
        if (file_ && flock(fileno(file_.get()), LOCK_EX | LOCK_NB) == 0) return;
        const char* reason = errno == EWOULDBLOCK ? "another broker is using it" : std::strerror(errno);
        throw DatabaseError("cannot open " + path + ": " + reason);
    }

  private:
    static std::FILE* open_private(const std::string& path) {
        const int file = open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
        return file < 0 ? nullptr : fdopen(file, "w");
    }

    std::unique_ptr<std::FILE, int (*)(std::FILE*)> file_;
};

} // namespace example

#endif
