// The rivals and queuecore take turns, and the median of their rounds counts. So a short disturbance does not decide the result.
#pragma once

#include <algorithm>
#include <vector>

inline double median(std::vector<double> values) {
    std::sort(values.begin(), values.end());
    return values[values.size() / 2];
}
