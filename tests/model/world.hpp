// What all parts of a broker with groups share.
#ifndef QUEUECORE_TESTS_TRACE_WORLD_HPP
#define QUEUECORE_TESTS_TRACE_WORLD_HPP

#include "../harness/dice.hpp"
#include "events.hpp"

// Each range of seeds adds calls to those of the range below it. The lower ranges draw no random numbers for them, so their
// digests stay the same.
constexpr std::uint64_t first_tuned_seed = 1'000'000;      // a read limit, released bodies and read-ahead
constexpr std::uint64_t first_reclaiming_seed = 3'000'000; // most groups reclaim memory

struct World {
    bool has_tuning_calls() const { return seed >= first_tuned_seed; }
    bool has_reclaiming_groups() const { return seed >= first_reclaiming_seed; }

    std::uint64_t seed;
    Events& events;
    Dice dice{seed};
    std::uint64_t tick = 0;
    // Events name things by these numbers. The library's IDs depend on the brokers that have run before.
    int next_number = 0;
};

#endif
