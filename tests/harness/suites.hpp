// The main function of a program with the arguments SUITE FIRST_SEED COUNT.
#ifndef QUEUECORE_TESTS_HARNESS_SUITES_HPP
#define QUEUECORE_TESTS_HARNESS_SUITES_HPP

#include "seeds.hpp"

#include <functional>
#include <map>
#include <string>

using Suite = std::function<void(std::uint64_t seed)>;

// Returns the program's exit status.
inline int run_suite(const std::map<std::string, Suite>& suites, int count, char** arguments) {
    if (count != 4 || suites.count(arguments[1]) == 0) {
        std::cerr << "usage: " << arguments[0] << " SUITE FIRST_SEED COUNT\nThe suites:";
        for (const auto& suite : suites) std::cerr << ' ' << suite.first;
        std::cerr << '\n';
        return 2;
    }
    for_each_seed(arguments[2], arguments[3], suites.at(arguments[1]));
    return 0;
}

#endif
