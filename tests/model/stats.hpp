// Statistics as events.
#ifndef QUEUECORE_TESTS_TRACE_STATS_HPP
#define QUEUECORE_TESTS_TRACE_STATS_HPP

#include "../harness/check.h"
#include "events.hpp"
#include <queuecore.h>

inline void show_tracker(Events& events, std::string_view name, qc_usage* usage) {
    qc_usage_stats stats{};
    stats.struct_size = sizeof stats;
    CHECK_EQUAL(qc_usage_get_stats(usage, &stats), QC_OK);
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

inline void show_cursor(Events& events, int queue, const qc_cursor_stats& stats) {
    events.add("cursor", {{"queue", queue},
                          {"in_memory", stats.in_memory},
                          {"held", stats.held},
                          {"bytes", stats.bytes},
                          {"not_kept", stats.not_kept},
                          {"loaded", stats.loaded},
                          {"fetches", stats.fetches},
                          {"failed_fetches", stats.failed_fetches},
                          {"evicted", stats.evicted},
                          {"first_stored", stats.first_stored},
                          {"last_stored", stats.last_stored},
                          {"pending_read", stats.pending_read},
                          {"oldest_open_write", stats.oldest_open_write},
                          {"last_wait", stats.last_wait}});
}

#endif
