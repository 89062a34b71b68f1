// Helpers for single workloads, each of which measures one figure that has an upper bound.
#ifndef QUEUECORE_TESTS_LOADS_CASE_HPP
#define QUEUECORE_TESTS_LOADS_CASE_HPP

#include "../harness/seeds.hpp"
#include "../harness/test_case.hpp"
#include "broker.hpp"
#include "producer.hpp"

#include <iostream>

struct [[nodiscard]] Result { // a test that forgets `expect` must not compile
    std::uint64_t got;
    std::uint64_t max;
    const char* unit;
};

inline void expect(const Result& result) {
    std::cout << "    " << result.got << ' ' << result.unit << ", at most " << result.max << '\n';
    CHECK_AT_MOST(result.got, result.max);
}

// For a bound that is close to what today's policy achieves, which the mutants need. The promise is twice that bound.
inline void expect_near(const Result& result) {
    expect({result.got, 2 * result.max, result.unit});
    RULE(CHECK_AT_MOST(result.got, result.max));
}

// Checks that enough messages were acknowledged, and that they took at most one read for every `messages`.
inline void expect_one_read_per(Count messages, const Counts& counts, Count min_acknowledged) {
    CHECK_AT_MOST(min_acknowledged, counts.acknowledged);
    expect({counts.reads + counts.failed_reads, counts.acknowledged / messages, "reads"});
}

// Makes one request, and runs the broker until it is granted, or has waited three times as long as it may.
inline Result wait_of(Broker& broker, queuecore::Usage& usage, Call call, std::uint64_t amount, Nanoseconds max) {
    const Producer producer(broker.world, usage, {call, amount, hour});
    RULE(CHECK(producer.grants() == 0)); // another policy may leave enough memory free
    broker.run_until([&] { return producer.grants() > 0; }, 3 * max);
    broker.run(millisecond); // its write ends, so the broker can continue without the producer
    return {producer.longest_wait() / millisecond, max / millisecond, "ms of waiting"};
}

#endif
