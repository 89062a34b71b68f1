// What all parts of a broker with groups share.
#ifndef QUEUECORE_TESTS_TRACE_WORLD_HPP
#define QUEUECORE_TESTS_TRACE_WORLD_HPP

#include "../harness/dice.hpp"
#include "events.hpp"

struct World {
    Dice dice;
    Events& events;
    std::uint64_t tick = 0;
    // Events name things by these numbers. The library's IDs depend on the brokers that have run before.
    int next_number = 0;
};

#endif
