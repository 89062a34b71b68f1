// Loads for against.sh: Callgrind counts the instructions of each row.
#include "engines.hpp"

#include <string>
#include <valgrind/callgrind.h>

namespace {

// Each message is acknowledged at once, and its key expires after `keys` more messages.
void count(std::int64_t keys) {
    Queuecore history(keys);
    std::int64_t now = 0;
    const auto row = [&](const std::string& phase, std::int64_t messages) {
        const std::string name = std::to_string(keys) + " keys, " + phase + "\t" + std::to_string(messages);
        CALLGRIND_ZERO_STATS;
        for (const std::int64_t end = now + messages; now < end; ++now) {
            qc_key key{};
            std::memcpy(&key, &now, sizeof now);
            history.erase(history.insert(key, now), now);
        }
        CALLGRIND_DUMP_STATS_AT(name.c_str());
    };
    row("growing", keys);
    row("steady", 100'000);
}

} // namespace

int main() {
    for (const std::int64_t keys : {100, 10'000, 1'000'000}) count(keys);
}
