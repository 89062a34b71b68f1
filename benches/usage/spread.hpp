// Prints the results of several runs.
#ifndef BENCH_SPREAD_HPP
#define BENCH_SPREAD_HPP

#include "../../tests/harness/median.hpp"

#include <cstdio>
#include <vector>

// The median, and the lowest and highest value.
inline void print_spread(const std::vector<double>& runs) {
    std::printf(" %6.2f (%5.2f to %5.2f)", median(runs), quantile(runs, 0), quantile(runs, 1));
}

#endif
