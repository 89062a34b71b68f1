// Says in a few sentences how queuecore did against the original design and the proposed fix, whichever won.
#pragma once

#include "outcome.hpp"

std::string conclude_history(const Outcome& megabytes, const Outcome& pause_milliseconds);
// It names figures for the most threads, and each run that queuecore has not won. It claims nothing that a disturbance could explain.
std::string conclude_usage(const std::vector<CounterRates>& below_the_limit, const Outcome& at_the_limit);
std::string conclude_cursor(const CursorOutcomes& outcomes);
std::string conclude_group(double queues, const Drain& fix, const Drain& group);
