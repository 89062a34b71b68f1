// Prints the results of one seed as a line. runs.py reads such lines.
#ifndef QUEUECORE_TESTS_HARNESS_RUNS_HPP
#define QUEUECORE_TESTS_HARNESS_RUNS_HPP

#include "field.hpp"

#include <initializer_list>
#include <iostream>

inline void print_run(std::uint64_t seed, std::initializer_list<Field> fields) {
    std::cout << Field("seed", seed);
    for (const Field& field : fields) std::cout << ' ' << field;
    std::cout << '\n';
}

#endif
