// A program with today's headers, and a shared object with those of a release. Each has its own build of steps.cpp.
#ifndef QUEUECORE_TESTS_COMPAT_MIXED_STEPS_HPP
#define QUEUECORE_TESTS_COMPAT_MIXED_STEPS_HPP

#include <array>

// One object of each class.
struct Objects;

// The first step creates the objects, and the last one destroys them.
using Steps = std::array<void (*)(Objects*&), 6>;

extern "C" {
[[gnu::visibility("default")]] extern const Steps steps_of_release;
extern const Steps steps_of_today;
}

#endif
