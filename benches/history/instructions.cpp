// Workloads for compare.sh, in which Callgrind counts the instructions of each row.
#include "../instructions/count.hpp"
#include "engines.hpp"

namespace {

// Each message is acknowledged at once, and its key expires after `keys` more messages.
void count(std::int64_t keys) {
    Queuecore history(keys);
    std::int64_t now = 0;
    const auto row = [&](const std::string& phase, std::int64_t messages) {
        count_instructions(std::to_string(keys) + " keys, " + phase, messages, [&] {
            qc_key key{};
            std::memcpy(&key, &now, sizeof now);
            history.erase(history.insert(key, now), now);
            ++now;
        });
    };
    row("growing", keys);
    row("steady", 100'000);
}

} // namespace

int main() {
    for (const std::int64_t keys : {100, 10'000, 1'000'000}) count(keys);
}
