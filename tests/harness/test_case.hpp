// doctest's TEST_CASE, with the assertions of check.h. Link the program with doctest_main.cpp.
//
// The tests assert on other threads, in forked children and inside the library's callbacks. doctest's CHECK would let
// them continue after a failure, and its REQUIRE throws an exception that the code under test may catch. The assertions
// of check.h abort the process instead, so doctest's own short macro names are turned off.
#ifndef QUEUECORE_TESTS_HARNESS_TEST_CASE_HPP
#define QUEUECORE_TESTS_HARNESS_TEST_CASE_HPP

#define DOCTEST_CONFIG_NO_SHORT_MACRO_NAMES
// An uncaught exception also aborts. If doctest caught it in a forked child, that child would run the remaining tests.
#define DOCTEST_CONFIG_NO_EXCEPTIONS
// The sanitizers' signal handlers print better reports.
#define DOCTEST_CONFIG_NO_POSIX_SIGNALS

#include "check.h"

#include <doctest/doctest.h>
#include <string>
#include <unistd.h>

#define TEST_CASE(name) DOCTEST_TEST_CASE(name)
// A mistyped --subcase filter would skip all subcases and pass. Write separate tests instead.
#undef DOCTEST_SUBCASE

// Returns the number in an environment variable.
inline int setting(const char* name, int otherwise) {
    const char* text = getenv(name);
    return text != nullptr ? std::stoi(text) : otherwise;
}

// Gives the current test its whole timeout again. A test whose length is configurable calls this once per seed or round.
void restart_timeout();

#endif
