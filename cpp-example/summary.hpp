// Chooses each incident's rows of the summary, and judges them against the proposed fix.
#pragma once

#include "outcome.hpp"

std::vector<Finding> summarize_history(const Outcome& megabytes, const Outcome& pause_milliseconds);

// Includes rows for the lowest and highest thread counts, for every other run that queuecore lost, and for the run at
// the limit. A row's verdict is "unclear" if its own disturbance could have changed it.
std::vector<Finding> summarize_usage(const std::vector<CounterRates>& below_the_limit, const Outcome& at_the_limit);

std::vector<Finding> summarize_cursor(const CursorOutcomes& outcomes);
