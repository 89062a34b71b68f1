// Says in a few sentences how queuecore did against the incident and the report's fix, whoever has won.
#pragma once

#include "report.hpp"

#include <string>
#include <vector>

// One figure of a run.
struct Outcome {
    double incident, fix, queuecore;
};

// From a table whose last row is queuecore's.
Outcome outcome_of(const Table& table, std::size_t column, std::size_t incident_row = 0, std::size_t fix_row = 1);

struct CounterRates {
    int threads;
    Outcome millions_per_second;
};

// What it took to deliver the backlogs of many queues.
struct Drain {
    double reads, round_trips;
};

std::string conclude_history(const Outcome& megabytes, const Outcome& pause_milliseconds);
// It names figures for the most threads, and each run that queuecore has not won. After a disturbance it compares nothing.
std::string conclude_usage(const std::vector<CounterRates>& below_the_limit, const Outcome& at_the_limit, bool is_disturbed);
std::string conclude_cursor(const Outcome& reads, const Outcome& most_percent, const Outcome& messages_per_second,
                            const Outcome& delivered_beside_idle_queue);
std::string conclude_group(double queues, const Drain& fix, const Drain& group);
