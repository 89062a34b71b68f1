// Replaces the clock of the process, so that a program gives the same result in each run.
#ifndef QUEUECORE_TESTS_HARNESS_SIMULATED_CLOCK_HPP
#define QUEUECORE_TESTS_HARNESS_SIMULATED_CLOCK_HPP

#include <cstdint>
#include <ctime>

inline std::int64_t simulated_ms = 0;

// It is weak, so that several files of one program can include this header.
// NOLINTNEXTLINE(misc-definitions-in-headers,readability-inconsistent-declaration-parameter-name)
extern "C" [[gnu::weak]] int clock_gettime(clockid_t /*clock*/, timespec* time) noexcept {
    *time = {1'000 + simulated_ms / 1'000, simulated_ms % 1'000 * 1'000'000};
    return 0;
}

#endif
