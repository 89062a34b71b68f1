#include "progress.hpp"

#include <cstdio>
#include <utility>

#include <unistd.h>

namespace {

// On a terminal, one line is updated in place. In a log, a new line is appended periodically.
const bool is_terminal = isatty(STDERR_FILENO) != 0;
const std::chrono::milliseconds interval(is_terminal ? 250 : 3000);
constexpr const char* erase_line = "\r\033[K";

} // namespace

Progress::Progress(std::string label) : label_(std::move(label)), next_(std::chrono::steady_clock::now() + interval) {}

Progress::~Progress() {
    if (is_terminal) std::fputs(erase_line, stderr);
}

void Progress::update(double done) {
    const auto now = std::chrono::steady_clock::now();
    if (now < next_) return;
    next_ = now + interval;
    std::fprintf(stderr, "%s%s: %.0f %%%s", is_terminal ? erase_line : "", label_.c_str(), 100 * done, is_terminal ? "" : "\n");
}
