// Caps the memory of the program that includes it, so that a runaway simulation fails instead of exhausting the machine.
#ifndef QUEUECORE_TESTS_HARNESS_MEMORY_CAP_HPP
#define QUEUECORE_TESTS_HARNESS_MEMORY_CAP_HPP

#include "check.h"

#include <algorithm>
#include <new>
#include <sys/resource.h>

#ifndef __SANITIZE_ADDRESS__ // whose shadow memory would count too
inline const rlim_t memory_cap = [] {
    rlimit limit{};
    CHECK_EQUAL(getrlimit(RLIMIT_DATA, &limit), 0);
    limit.rlim_cur = std::min(limit.rlim_cur, rlim_t{2} << 30);
    CHECK_EQUAL(setrlimit(RLIMIT_DATA, &limit), 0);
    std::set_new_handler([] {
        fputs("The simulation has reached its memory cap.\n", stderr);
        abort();
    });
    return limit.rlim_cur;
}();
#endif

#endif
