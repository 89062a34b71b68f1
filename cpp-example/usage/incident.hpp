// Replays https://github.com/apache/activemq/pull/2671. Each message in an ActiveMQ broker took the lock of one memory
// counter several times, and 60 threads contended for that lock although the usage was far below the limit.
//
// This repeats the benchmark of that pull request, whose loop is in message_pattern.hpp. The baselines are in activemq_counters.hpp.
#pragma once

#include "../report.hpp"

#include <vector>

struct UsageSettings {
    std::vector<int> threads{1, 8, 32, 64};
};

Report replay_usage(const UsageSettings& settings);
