// Earlier versions of the C++ broker spilled transient messages to a second database, which a crash left behind. A broker
// that has never run such a version does not need this file.
#ifndef EXAMPLE_STORE_OLD_SPILL_FILES_HPP
#define EXAMPLE_STORE_OLD_SPILL_FILES_HPP

#include "errors.hpp"

#include <filesystem>
#include <unistd.h>

namespace example {

/// Call it while you hold the lock of the durable `database`. A failure is only logged, because it merely wastes space.
inline void delete_old_spill_files(const std::string& database) {
    const std::string directory = database + ".spill";
    try {
        for (const char* suffix : {"", "-wal", "-shm", "-journal", ".lock", ".reserve"}) {
            std::filesystem::remove(directory + "/transient-messages.db" + suffix);
        }
    } catch (const std::filesystem::filesystem_error& error) {
        log_error("deleting old transient messages", error.what());
    }
    rmdir(directory.c_str()); // it stays if it is an operator's link or mount point, or has other files
}

} // namespace example

#endif
