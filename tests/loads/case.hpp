// Helpers for single workloads, each of which measures one figure that has an upper bound.
#ifndef QUEUECORE_TESTS_LOADS_CASE_HPP
#define QUEUECORE_TESTS_LOADS_CASE_HPP

#include "broker.hpp"
#include "producer.hpp"

#include <iostream>

constexpr Nanoseconds hour = 3'600 * second;

struct [[nodiscard]] Result { // a test that forgets `expect` must not compile
    std::uint64_t got;
    std::uint64_t max;
    const char* unit;
};

// Makes one request, and runs the broker for twice the time that it may take.
inline Result wait_of(Broker& broker, queuecore::Usage& usage, Call call, std::uint64_t amount, Nanoseconds max) {
    const Producer producer(broker.world, usage, {call, amount, hour});
    CHECK_EQUAL(producer.grants(), 0);
    broker.run(2 * max);
    return {producer.longest_wait() / millisecond, max / millisecond, "ms of waiting"};
}

// The number of seeds for a seeded case, which the environment variable LOADS overrides.
inline Count seed_count(Count by_default) {
    const char* const seeds = std::getenv("LOADS");
    return seeds != nullptr ? std::stoul(seeds) : by_default;
}

// The first seed of a seeded case, which the environment variable FIRST_SEED overrides.
inline std::uint64_t first_seed(std::uint64_t by_default) {
    const char* const seed = std::getenv("FIRST_SEED");
    return seed != nullptr ? std::stoull(seed) : by_default;
}

#endif
