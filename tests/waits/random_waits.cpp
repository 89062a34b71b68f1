// Seeded brokers with one large request and a light queue, on a simulated clock. Fails if too many large requests starve that a
// FIFO semaphore serves, or too many light queues wait beside free memory.
#include "../harness/check.h"
#include "../harness/dice.hpp"
#include "../harness/seeds.hpp"
#include "semaphores.hpp"

#include <algorithm>
#include <iostream>
#include <vector>

namespace {

// The bounds in main() are for the brokers of this generator.
using Dice32 = BasicDice<std::mt19937>;

constexpr Bytes limit = 64 * MiB;
constexpr std::int64_t duration_ms = 200'000;

Flow large_request(Dice32& dice) {
    Flow flow;
    flow.size = limit / 100 * dice.one_of({3, 10, 30, 50});
    flow.next_send_ms = 3'000;
    return flow;
}

Flow heavy_queue(Dice32& dice) {
    Flow flow;
    flow.size = dice.one_of({16, 64, 512}) * KiB;
    flow.pause_ms = dice.pick({2, 20, 50, 200, 1'000});
    const Bytes per_second = dice.one_of({2, 10, 30}) * MiB;
    flow.batch = std::max<Count>(1, per_second * flow.pause_ms / 1'000 / flow.size);
    flow.max_held = dice.one_of({8, 24, 64}) * MiB / flow.size;
    return flow;
}

Flow light_queue() {
    Flow flow;
    flow.size = 8 * KiB;
    flow.send_gap_ms = 1;
    flow.batch = 100;
    flow.max_held = 4;
    return flow;
}

template <typename Semaphore>
void produce(Semaphore& semaphore, std::size_t queue, Flow& flow) {
    while (flow.wants_to_ask()) {
        flow.is_asking = true;
        semaphore.ask(queue, flow);
    }
}

template <typename Semaphore>
void consume(Semaphore& semaphore, std::size_t queue, Flow& flow) {
    // Consumers with the same pause work at different moments.
    const std::int64_t offset_ms = 7 * static_cast<std::int64_t>(queue);
    if ((simulated_ms + offset_ms) % flow.pause_ms != 0) return;
    for (Count left = std::min(flow.batch, flow.held); left > 0; --left) {
        flow.held -= 1;
        semaphore.release(queue, flow.size);
        produce(semaphore, queue, flow);
    }
}

struct Result {
    bool is_served = false;
    bool has_stopped_light_queue = false;
};

// The first flow is the large request, and the last one the light queue. `arguments` are for the semaphore's constructor.
template <typename Semaphore, typename... Arguments>
Result play(std::vector<Flow> flows, Arguments... arguments) {
    simulated_ms = 0;
    Semaphore semaphore(arguments...);
    Result result;
    std::int64_t stopped_ms = 0;
    for (; simulated_ms < duration_ms && !result.is_served; ++simulated_ms) {
        if (simulated_ms % 10 == 0) semaphore.tick();
        for (std::size_t queue = 0; queue < flows.size(); ++queue) {
            produce(semaphore, queue, flows[queue]);
            consume(semaphore, queue, flows[queue]);
        }
        const bool is_stopped = flows.back().is_asking && semaphore.has_free(2 * MiB);
        stopped_ms = is_stopped ? stopped_ms + 1 : 0;
        result.has_stopped_light_queue |= stopped_ms > 500;
        result.is_served = flows.front().held > 0;
    }
    return result;
}

void play_brokers(std::chrono::seconds stall_timeout, Count max_starved_percent, Count max_stopped_of_600) {
    Count fit = 0;
    Count starved = 0;
    Count stopped = 0;
    const auto all = seeds(60, 600);
    for (const std::uint64_t seed : all) {
        Dice32 dice(seed);
        const Bytes never_freed = limit / 100 * dice.one_of({0, 0, 30, 60});
        std::vector<Flow> flows{large_request(dice)};
        for (Count left = dice.one_of({1, 2, 4}); left > 0; --left) flows.push_back(heavy_queue(dice));
        flows.push_back(light_queue());

        const Result ours = play<Trackers>(flows, limit, never_freed, flows.size(), stall_timeout);
        const Result fifo = play<Fifo>(flows, limit - never_freed);
        if (fifo.is_served) fit += 1;
        if (fifo.is_served && !ours.is_served) starved += 1;
        if (ours.has_stopped_light_queue) stopped += 1;
    }
    std::cout << "stall timeout " << stall_timeout.count() << " s: " << starved << " of " << fit << " requests that fit starve; in "
              << stopped << " of " << all.size() << " brokers, the light queue waits over 0.5 s" << std::endl;
    CHECK_AT_MOST(starved, fit * max_starved_percent / 100);
    CHECK_AT_MOST(stopped, (max_stopped_of_600 * all.size() + 599) / 600);
}

} // namespace

int main() {
    play_brokers(std::chrono::seconds(0), /*max_starved_percent=*/0, /*max_stopped_of_600=*/15);
    play_brokers(std::chrono::seconds(2), /*max_starved_percent=*/0, /*max_stopped_of_600=*/49);
}
