// Observes the library's membarrier calls, which are the only outward sign that a tracker had an owner. It replaces the
// C library's syscall(), so include it in one file only.
#ifndef QUEUECORE_TESTS_HARNESS_BARRIERS_HPP
#define QUEUECORE_TESTS_HARNESS_BARRIERS_HPP

#include "check.h"
#include <queuecore.hpp>

#include <array>
#include <atomic>
#include <cstdarg>
#include <dlfcn.h>
#include <linux/membarrier.h>
#include <sys/syscall.h>
#include <unistd.h>

// The barriers that the library has requested, whether or not the kernel allowed them. Its registration is not counted.
inline std::atomic<int> barriers{0};
// If set, this runs after each barrier, before the library regains control.
inline void (*after_barrier)() = nullptr;

// NOLINTNEXTLINE(misc-definitions-in-headers)
extern "C" long syscall(long number, ...) noexcept {
    // A static variable with an initializer would have a guard, which can itself call syscall().
    static constinit std::atomic<long (*)(long, ...)> original{nullptr};
    if (original == nullptr) original = reinterpret_cast<long (*)(long, ...)>(dlsym(RTLD_NEXT, "syscall"));

    std::array<long, 6> arguments{};
    va_list list;
    va_start(list, number);
    for (long& argument : arguments) argument = va_arg(list, long);
    va_end(list);

    const long result = original.load()(number, arguments[0], arguments[1], arguments[2], arguments[3], arguments[4], arguments[5]);
    if (number == SYS_membarrier && static_cast<int>(arguments[0]) == MEMBARRIER_CMD_PRIVATE_EXPEDITED) {
        ++barriers;
        if (after_barrier != nullptr) after_barrier();
    }
    return result;
}

// Whether trackers should get owners in this process. It does not ask the library, whose faults must not skip a test.
inline bool expects_owners() {
    const long commands = syscall(SYS_membarrier, MEMBARRIER_CMD_QUERY, 0, 0);
    const bool has_thread_sanitizer = dlsym(RTLD_DEFAULT, "__tsan_release") != nullptr;
    return commands > 0 && (commands & MEMBARRIER_CMD_PRIVATE_EXPEDITED) != 0 && !has_thread_sanitizer;
}

// A thread becomes the owner of a new tracker after about 7,700 changes.
constexpr int changes_to_own = 8'000;

// Adds `changes_to_own` bytes, one at a time.
inline void count_until_owner(queuecore::Usage& tracker) {
    for (int change = 0; change < changes_to_own; ++change) CHECK_EQUAL(qc_usage_increase(tracker.c_ptr(), 1), QC_OK);
}

#endif
