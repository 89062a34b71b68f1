// A producer with one request at a time, and a consumer that frees a batch after each pause. random_waits.cpp runs them.
#ifndef QUEUECORE_TESTS_WAITS_FLOW_HPP
#define QUEUECORE_TESTS_WAITS_FLOW_HPP

#include "../harness/memory_cap.hpp"
#include "../harness/simulated_clock.hpp"
#include "../harness/units.hpp"

struct Flow {
    bool wants_to_ask() const { return !is_asking && next_send_ms <= simulated_ms && held < max_held; }

    void grant() {
        held += 1;
        is_asking = false;
        next_send_ms = simulated_ms + send_gap_ms;
    }

    Bytes size = 0;
    std::int64_t send_gap_ms = 0;
    std::int64_t pause_ms = 1;
    Count batch = 0; // 0: nothing is ever freed
    Count max_held = 1;

    std::int64_t next_send_ms = 0;
    Count held = 0;
    bool is_asking = false;
};

#endif
