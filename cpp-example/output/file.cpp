#include "file.hpp"

#include <cerrno>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <optional>
#include <system_error>

namespace {

class DeferSignals {
  public:
    DeferSignals() {
        sigset_t all;
        sigfillset(&all);
        sigprocmask(SIG_BLOCK, &all, &before_);
    }
    DeferSignals(const DeferSignals&) = delete;
    DeferSignals& operator=(const DeferSignals&) = delete;
    ~DeferSignals() { sigprocmask(SIG_SETMASK, &before_, nullptr); }

  private:
    sigset_t before_{};
};

// Write in place, because the path may be a link or /dev/stdout, which a rename would replace.
void write(const std::string& path, const std::string& text, std::ios::openmode mode) {
    std::ofstream file(path, mode);
    if (!(file << text << std::flush)) throw std::system_error(errno, std::generic_category(), "cannot write " + path);
}

} // namespace

bool is_same_file(const std::string& first, const std::string& second) {
    std::error_code ignored;
    const auto resolved = [&](const std::string& path) {
        return std::filesystem::weakly_canonical(std::filesystem::absolute(path, ignored), ignored);
    };
    return !resolved(first).empty() && resolved(first) == resolved(second);
}

void require_writable(const std::string& path) {
    std::error_code ignored;
    const bool is_new = !std::filesystem::exists(std::filesystem::symlink_status(path, ignored));
    write(path, "", std::ios::app);
    if (is_new) std::filesystem::remove(path);
}

void write_file(const std::string& path, const std::string& text) {
    std::optional<DeferSignals> deferred;
    if (!std::filesystem::is_other(path)) deferred.emplace(); // a pipe may block for ever
    write(path, text, std::ios::trunc);
}
