// Trackers through the C functions, so that the program runs with the library of any release since 0.2.3.
#ifndef QUEUECORE_TESTS_TRACE_TRACKERS_HPP
#define QUEUECORE_TESTS_TRACE_TRACKERS_HPP

#include "../check.h"
#include "events.hpp"
#include <queuecore.h>

inline qc_usage* new_tracker(std::uint64_t limit, qc_usage* parent) {
    qc_usage_options options{};
    options.struct_size = sizeof options;
    options.parent = parent;
    options.limit_bytes = limit;
    qc_usage* usage = nullptr;
    CHECK(qc_usage_create(&options, &usage) == QC_OK);
    return usage;
}

inline void show_tracker(Events& events, std::string_view name, qc_usage* usage) {
    qc_usage_stats stats{};
    stats.struct_size = sizeof stats;
    CHECK(qc_usage_get_stats(usage, &stats) == QC_OK);
    events.add(name, {{"bytes", stats.bytes},
                      {"borrowed_bytes", stats.borrowed_bytes},
                      {"percent", stats.percent},
                      {"is_full", stats.is_full},
                      {"held_bytes", stats.held_bytes},
                      {"waiting", stats.waiting},
                      {"waits", stats.waits},
                      {"waited_ns", stats.waited_ns},
                      {"oldest_bytes", stats.oldest_bytes},
                      {"oldest_age_ns", stats.oldest_age_ns},
                      {"refusals", stats.refusals}});
}

#endif
