// Plays seeded brokers with random calls, on one thread and a played clock. For each, it prints a digest of all that a host
// can see: results, reads, discards, callbacks in their order, and statistics. Two libraries with the same rules print the
// same. scripts/trace.sh runs it.
#include "broker.hpp"

#include <iomanip>
#include <string>

namespace {

constexpr int steps_per_broker = 3'000;

std::uint64_t play(std::uint64_t seed, bool prints_events) {
    Events events(prints_events);
    {
        Broker broker(seed, events);
        for (int step = 0; step < steps_per_broker; ++step) broker.step();
    }
    return events.digest();
}

} // namespace

int main(int count, char** words) {
    const std::vector<std::string> arguments(words + 1, words + count);
    if (arguments.size() == 2 && arguments[0] == "events") {
        play(std::stoull(arguments[1]), true);
        return 0;
    }
    if (arguments.size() == 3 && arguments[0] == "digests") {
        const std::uint64_t first = std::stoull(arguments[1]), end = first + std::stoull(arguments[2]);
        for (std::uint64_t seed = first; seed < end; ++seed) {
            const std::uint64_t digest = play(seed, false);
            std::cout << std::dec << seed << ' ' << std::hex << std::setw(16) << std::setfill('0') << digest << std::endl;
        }
        return 0;
    }
    std::cerr << "usage: trace digests FIRST_SEED COUNT\n       trace events SEED\n";
    return 2;
}
