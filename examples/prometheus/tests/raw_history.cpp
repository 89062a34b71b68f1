// Exports a raw history, which main.cpp does not have, and prints its metrics for promtool to parse.
#include "../exporter.hpp"
#include "../../../tests/harness/check.h"

#include <iostream>

using namespace example;
using Clock = std::chrono::steady_clock;

struct Broker {
    queuecore::ChronoHistory<> history{std::chrono::hours(1)};
    LiveIdWatch live_ids;

    // Call it every 10 to 100 ms. A single gc() per tick would take many windows to free the IDs of a burst.
    void on_timer() {
        const auto now = Clock::now();
        const auto deadline = now + std::chrono::milliseconds(3);
        while (history.gc(now, 1'000) && Clock::now() < deadline) {}
        live_ids.tick(history);
    }

    // Any thread, while the broker exists.
    void scrape(std::ostream& out) const {
        write_histories(out, {{"orders", history.stats()}});
        write_oldest_live_ids(out, {{"orders", live_ids.seconds()}});
    }
};

int main() {
    Broker broker;
    CHECK(broker.history.insert(qc_key{{42}}, 0, Clock::now()).added);
    broker.on_timer();
    broker.scrape(std::cout);
}
