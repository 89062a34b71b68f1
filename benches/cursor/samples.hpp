// The results of several rounds.
#pragma once

#include <algorithm>
#include <vector>

struct Samples {
    std::vector<double> values;
    double at(double part) {
        std::sort(values.begin(), values.end());
        return values[static_cast<std::size_t>(part * static_cast<double>(values.size() - 1))];
    }
    double median() { return at(0.5); }
};
