// The demo and the benchmarks report the median of several rounds, so that a short disturbance does not decide a result.
#pragma once

#include <algorithm>
#include <vector>

/// Returns the value at `fraction` of the sorted order, from 0 for the lowest to 1 for the highest, without
/// interpolating. `values` must not be empty.
inline double quantile(std::vector<double> values, double fraction) {
    std::sort(values.begin(), values.end());
    const auto rank = static_cast<std::size_t>(fraction * static_cast<double>(values.size()));
    return values[std::min(rank, values.size() - 1)];
}

/// Returns the middle value, or the higher of the two if the count is even. `values` must not be empty.
inline double median(const std::vector<double>& values) { return quantile(values, 0.5); }
