// Judges a single workload. It is separate from case.hpp so that the benchmarks compile without doctest.
#ifndef QUEUECORE_TESTS_LOADS_EXPECT_HPP
#define QUEUECORE_TESTS_LOADS_EXPECT_HPP

#include "../harness/test_case.hpp"
#include "case.hpp"

// A figure above its bound fails the program, but the other workloads still run, to show all that a change affects.
inline void expect(const Result& result) {
    std::cout << "    " << result.got << ' ' << result.unit << ", at most " << result.max << '\n';
    DOCTEST_CHECK_LE(result.got, result.max);
}

#endif
