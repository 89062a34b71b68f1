// Prints the results of several runs.
#ifndef BENCH_SPREAD_HPP
#define BENCH_SPREAD_HPP

#include <algorithm>
#include <cstdio>
#include <vector>

// The median, and the lowest and highest value.
inline void print_spread(std::vector<double> runs) {
    std::sort(runs.begin(), runs.end());
    std::printf(" %6.2f (%5.2f to %5.2f)", runs[runs.size() / 2], runs.front(), runs.back());
}

#endif
