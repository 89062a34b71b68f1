#pragma once

#include <string>

// The throughput relative to the proposed fix, as the lower of the medians for the two sizes.
struct FullBroker {
    double cursor;
    double group;
};

// Prints how fast one queue drains a backlog while its consumer keeps the broker full. `file` is a name for the store.
FullBroker measure_full_broker(const std::string& file);
