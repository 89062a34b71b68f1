// Creates a tracker through the C API, which is all that the simulations use.
#ifndef QUEUECORE_TESTS_TRACE_TRACKERS_HPP
#define QUEUECORE_TESTS_TRACE_TRACKERS_HPP

#include "../harness/check.h"
#include <queuecore.h>

#include <cstdint>

inline qc_usage* new_tracker(std::uint64_t limit, qc_usage* parent) {
    qc_usage_options options{};
    options.struct_size = sizeof options;
    options.parent = parent;
    options.limit_bytes = limit;
    qc_usage* usage = nullptr;
    CHECK_EQUAL(qc_usage_create(&options, &usage), QC_OK);
    return usage;
}

#endif
