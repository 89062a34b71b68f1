// Runs seeded brokers with random calls, on one thread and a simulated clock. For each broker, it prints a digest of
// everything that the broker can observe: results, reads, discards, callbacks in their order, and statistics. Two
// libraries with the same rules print the same digests.
#ifndef QUEUECORE_TESTS_TRACE_PROGRAM_HPP
#define QUEUECORE_TESTS_TRACE_PROGRAM_HPP

#include "../harness/seeds.hpp"
#include "events.hpp"

#include <iomanip>
#include <vector>

template <typename Broker>
int run_trace(int count, char** words) {
    const std::vector<std::string_view> arguments(words + 1, words + count);
    if (arguments.size() == 2 && arguments[0] == "events") {
        Events events(/*prints=*/true);
        Broker(parse_number(arguments[1]), events).run();
        return 0;
    }
    if (arguments.size() == 3 && arguments[0] == "digests") {
        for_each_seed(arguments[1], arguments[2], [](std::uint64_t seed) {
            Events events(/*prints=*/false);
            Broker(seed, events).run();
            std::cout << std::dec << seed << ' ' << std::hex << std::setw(16) << std::setfill('0') << events.digest() << std::endl;
        });
        return 0;
    }
    std::cerr << "usage: " << words[0] << " digests FIRST_SEED COUNT\n       " << words[0] << " events SEED\n";
    return 2;
}

#endif
