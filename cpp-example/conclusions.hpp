// Summarizes in a few sentences how queuecore compares with the original design and the proposed fix, whichever wins.
#pragma once

#include "outcome.hpp"

std::string conclude_history(const Outcome& megabytes, const Outcome& pause_milliseconds);
// Reports the results for the highest thread count, and every run that queuecore did not win. It makes no claim that a
// disturbance could explain.
std::string conclude_usage(const std::vector<CounterRates>& below_the_limit, const Outcome& at_the_limit);
std::string conclude_cursor(const CursorOutcomes& outcomes);
std::string conclude_group(double queues, const Drain& fix, const Drain& group);
