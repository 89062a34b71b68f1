// The instructions of a message that is pushed into a group's backlog, read back, pulled and acknowledged, for compare.sh.
#include "../../tests/harness/check.h"
#include "count.hpp"
#include <queuecore.hpp>

#include <array>

namespace {

constexpr std::uint32_t message_bytes = 1024;

// A store that has a message for each multiple of `step`.
struct SpacedStore : queuecore::Store {
    std::size_t fetch(std::uint64_t first, std::uint64_t last, std::size_t max_messages, std::uint64_t /*max_bytes*/,
                      qc_message* out) override {
        std::size_t count = 0;
        for (std::uint64_t sequence = (first + step - 1) / step * step; sequence <= last && count < max_messages; sequence += step) {
            out[count++] = {sequence, 0, message_bytes, 0};
        }
        return count;
    }

    std::uint64_t step = 1;
};

void count(std::uint64_t backlog, std::uint64_t step) {
    constexpr std::int64_t messages = 40'000;
    SpacedStore store;
    store.step = step;
    queuecore::Group group{queuecore::Usage(1 << 30)};
    qc_queue_options options{};
    options.bypass_cache = 1;
    const qc_queue_id queue = group.add_queue(store, options);
    std::array<qc_message, 50> out{};
    std::uint64_t pushed = 0;
    count_instructions("backlogs of " + std::to_string(backlog) + (step > 1 ? ", with gaps" : ""), messages, [&] {
        group.push(queue, {++pushed * step, 0, message_bytes, 0});
        if (pushed % backlog != 0) return;
        while (const std::size_t pulled = group.pull(queue, out.data(), out.size())) {
            for (std::size_t i = 0; i < pulled; ++i) std::ignore = group.ack(queue, out[i].sequence);
        }
    });
    CHECK_EQUAL(group.stats().loaded, messages);
}

} // namespace

int main() {
    for (const std::uint64_t step : {1, 7}) {
        for (const std::uint64_t backlog : {1, 20, 2'000, 20'000}) count(backlog, step);
    }
}
