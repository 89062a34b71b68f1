// A place for the database of a demo or a test. It is deleted afterwards, together with SQLite's journal.
#ifndef EXAMPLE_STORE_TEMPORARY_FILE_HPP
#define EXAMPLE_STORE_TEMPORARY_FILE_HPP

#include <cstdlib>
#include <filesystem>
#include <unistd.h>

namespace example {

class TemporaryFile {
  public:
    TemporaryFile() {
        if (mkdtemp(directory_.data()) == nullptr) throw std::runtime_error("cannot create " + directory_);
    }
    TemporaryFile(const TemporaryFile&) = delete;
    TemporaryFile& operator=(const TemporaryFile&) = delete;
    ~TemporaryFile() { std::filesystem::remove_all(directory_); }

    std::string path() const { return directory_ + "/messages.db"; }

  private:
    std::string directory_ = std::filesystem::temp_directory_path() / "queuecore-XXXXXX";
};

} // namespace example

#endif
