// Reads the environment variable THREADS, which applies to all benchmarks of the memory tracker.
#pragma once

#include <cstdio>
#include <cstdlib>
#include <sstream>
#include <string>
#include <vector>

// Parses a list such as THREADS=1,8,32,64, and exits if a number is invalid.
inline std::vector<int> thread_counts(const char* if_unset) {
    const char* given = std::getenv("THREADS");
    std::istringstream list(std::string(given != nullptr && *given != '\0' ? given : if_unset) + ",");
    std::vector<int> counts;
    for (std::string item; std::getline(list, item, ',');) {
        std::istringstream words(item);
        int count = 0;
        if (std::string rest; !(words >> count) || count < 1 || words >> rest) {
            std::fprintf(stderr, "THREADS has \"%s\"; it must be a list of positive numbers, like 1,8,32,64\n", item.c_str());
            std::exit(2);
        }
        counts.push_back(count);
    }
    return counts;
}
