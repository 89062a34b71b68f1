// Measures one row of the memory tracker's results in several rounds, and repeats the rounds that were disturbed.
#pragma once

#include "../outcome.hpp"
#include "disturbance.hpp"

#include <functional>

inline constexpr int rounds_per_row = 5;
inline constexpr int max_attempts_per_round = 3;

struct RowResult {
    std::vector<double> medians; // of each figure that a round returns
    // The disturbance of the median round. Most rounds were disturbed no more than this, and each median lies among
    // their results.
    Disturbance disturbance;
    std::vector<Disturbance> repeats; // for each round that was repeated, the disturbance of its first attempt

    // The first three figures are the throughputs of the original design, the proposed fix and queuecore.
    Outcome throughputs() const { return {medians.at(0), medians.at(1), medians.at(2), disturbance.ratio_error()}; }
};

// `run_round` measures every contender once, and gets the number of its round. Of a round's attempts, the least disturbed one
// counts. That choice never looks at the figures, so it cannot favour a contender.
RowResult measure_row(const std::function<std::vector<double>(int)>& run_round, const std::function<ProcessorTimes()>& read_times);

// Like the overload above, but reads this machine's CPU times.
RowResult measure_row(const std::function<std::vector<double>(int)>& run_round);
