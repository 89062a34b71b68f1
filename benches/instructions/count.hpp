#pragma once

#include <cstdint>
#include <string>

#include <valgrind/callgrind.h>

// Lets Callgrind count the instructions of one row. compare.sh divides them by the number of steps.
template <typename Step>
void count_instructions(const std::string& row, std::int64_t steps, Step step) {
    const std::string label = row + "\t" + std::to_string(steps);
    CALLGRIND_ZERO_STATS;
    for (std::int64_t done = 0; done < steps; ++done) step();
    CALLGRIND_DUMP_STATS_AT(label.c_str());
}
