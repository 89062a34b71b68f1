// What the consumers of one broker have got, and what it has cost.
#ifndef QUEUECORE_TESTS_SEEDED_GROUPS_RESULT_HPP
#define QUEUECORE_TESTS_SEEDED_GROUPS_RESULT_HPP

#include "../harness/units.hpp"

#include <algorithm>
#include <vector>

struct Result {
    // A broker throttles if over a tenth of its consumers get under 90 % of what they would with unlimited memory.
    bool throttles() const {
        const Count throttled = std::count_if(shares.begin(), shares.end(), [](double share) { return share < 0.9; });
        return throttled > shares.size() / 10;
    }

    Count delivered = 0;
    Count reads = 0;
    Count peak_percent = 0;
    // For each consumer, what it has got as a part of what it would with unlimited memory.
    std::vector<double> shares;
};

#endif
