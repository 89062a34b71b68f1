// Replays https://github.com/bloomberg/blazingmq/pull/498. A broker remembers message IDs to reject duplicates. After
// its dispatcher stalls briefly, the cleanup of expired IDs never catches up again.
//
//   producers -- 100,000 messages per second --> [ FIFO ] --> dispatcher, one thread, equally fast
//
// BlazingMQ's cleanup was an event in the same FIFO: it removed up to 1,000 old IDs, and went to the end of the FIFO again if
// more were left. With 10,000 messages waiting there, the broker added 10 times as many IDs as it removed.
#pragma once

#include "../report.hpp"

#include <cstdint>

// Times are in seconds.
struct HistorySettings {
    std::int64_t rate = 100'000;
    double stall = 0.1;
    double duration = 70;
    double window = 20; // The report does not name its own.

    // The original design may retain nearly all IDs.
    double most_bytes() const { return static_cast<double>(rate) * duration * 100; }
};

Report replay_history(const HistorySettings& settings);
