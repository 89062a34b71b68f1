// The measurements that the summary and the conclusions evaluate.
#pragma once

#include "output/text.hpp"
#include "report.hpp"

// One measurement of a run, for each contender.
struct Outcome {
    double incident, fix, queuecore;
    double ratio_error = 1; // the factor by which a disturbance may have changed the ratio of any two
};

// Extracts one column of a table whose last row is queuecore's.
inline Outcome outcome_of(const Table& table, std::size_t column, std::size_t incident_row = 0, std::size_t fix_row = 1) {
    const auto value = [&](const Row& row) { return row.values[column].value_or(0); };
    return {value(table.rows[incident_row]), value(table.rows[fix_row]), value(table.rows.back())};
}

struct CounterRates {
    int threads;
    Outcome millions_per_second;
};

// How sentences refer to the tracker's rows.
inline std::string with_threads(int threads) { return "with " + count_of(threads, "thread"); }
inline constexpr const char* at_the_memory_limit = "at the memory limit";

inline bool has_fewer_threads(const CounterRates& first, const CounterRates& second) { return first.threads < second.threads; }

struct CursorOutcomes {
    Outcome reads, most_percent, messages_per_second, delivered_beside_idle_queue, reads_beside_idle_queue;
};

// The cost of delivering the backlogs of many queues.
struct Drain {
    double reads, round_trips;
};
