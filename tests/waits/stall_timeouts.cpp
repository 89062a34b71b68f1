// Checks both sides of the default stall timeout, on a simulated clock. Large reservations must not starve beside healthy
// consumers, and must not block the other producers for long beside a hung one.
#include "../harness/dice.hpp"
#include "../harness/seeds.hpp"
#include "flow.hpp"
#include <queuecore.hpp>

#include <algorithm>
#include <cmath>
#include <deque>
#include <optional>
#include <print>
#include <vector>

namespace {

using Milliseconds = std::int64_t;

constexpr Bytes percent = 10'000;
constexpr Bytes limit = 100 * percent;
constexpr Milliseconds second_ms = 1'000;
constexpr Milliseconds minute_ms = 60 * second_ms;
constexpr Milliseconds never = INT64_MAX / 2;

struct Queue : Flow {
    Milliseconds next_release_ms = 0;
    Milliseconds jitter_ms = 0;      // each pause of the consumer is up to this much shorter
    Milliseconds hangs_at = never;   // the consumer releases nothing from then on
    Milliseconds timeout_ms = never; // the producer cancels and repeats a request that has waited this long
    Milliseconds asked_at = 0;
    Count grants = 0;
    std::optional<queuecore::Usage::Request> request;
};

// A backlog and a busy queue share a tracker with the producers of large messages, and perhaps with other queues.
struct Plan {
    Milliseconds tick_ms = 10;
    bool has_child_trackers = false;
    Queue backlog;
    Queue busy;
    std::vector<Queue> large;
    std::vector<Queue> others;
};

class Broker {
  public:
    Broker(const Plan& plan, std::uint64_t seed) : plan_(plan), dice_(seed) {
        simulated_ms = 0;
        queues_ = {plan.backlog, plan.busy};
        queues_.append_range(plan.large);
        queues_.append_range(plan.others);
        while (plan.has_child_trackers && children_.size() < queues_.size()) children_.emplace_back(0, &root_);
    }

    void step() {
        ++simulated_ms;
        for (std::size_t index = 0; index < queues_.size(); ++index) {
            consume(queues_[index], tracker(index));
            produce(queues_[index], tracker(index));
        }
        if (simulated_ms % plan_.tick_ms == 0) root_.tick();
    }

    bool has_served_all_large() const {
        const auto first = queues_.begin() + 2;
        return std::all_of(first, first + std::ssize(plan_.large), [](const Queue& queue) { return queue.grants > 0; });
    }

    // Whether the busy queue's producer waits although its message fits.
    bool blocks_busy_queue() const { return queues_[1].is_asking && root_.bytes() + queues_[1].size <= limit; }

  private:
    queuecore::Usage& tracker(std::size_t index) { return children_.empty() ? root_ : children_[index]; }

    void consume(Queue& queue, queuecore::Usage& memory) {
        if (simulated_ms < queue.next_release_ms || simulated_ms >= queue.hangs_at) return;
        queue.next_release_ms = simulated_ms + queue.pause_ms - static_cast<Milliseconds>(dice_.below(queue.jitter_ms + 1));
        for (Count left = std::min(queue.batch, queue.held); left > 0; --left) {
            queue.held -= 1;
            memory.decrease(queue.size);
        }
    }

    static void produce(Queue& queue, queuecore::Usage& memory) {
        if (queue.request && simulated_ms - queue.asked_at >= queue.timeout_ms && memory.cancel(*queue.request)) queue.is_asking = false;
        while (queue.wants_to_ask()) {
            queue.is_asking = true;
            queue.asked_at = simulated_ms;
            queue.request = memory.reserve_async(queue.size, [&queue](qc_status status) {
                if (status != QC_OK) return;
                queue.grant();
                queue.grants += 1;
            });
        }
    }

    Plan plan_;
    Dice dice_;
    std::vector<Queue> queues_; // the backlog, the busy queue, the large producers, and the others
    queuecore::Usage root_{limit};
    std::deque<queuecore::Usage> children_;
};

Queue queue_of(Bytes size, Count max_held, Count batch, Milliseconds pause_ms) {
    Queue queue;
    queue.size = size;
    queue.max_held = max_held;
    queue.batch = batch;
    queue.pause_ms = pause_ms;
    queue.next_release_ms = pause_ms;
    return queue;
}

Queue large_producer(Bytes size, Milliseconds start_ms) {
    Queue queue = queue_of(size, 1, 1, 50);
    queue.next_send_ms = start_ms;
    queue.send_gap_ms = never;
    return queue;
}

Milliseconds between(Dice& dice, Milliseconds low, Milliseconds high) {
    return low + static_cast<Milliseconds>(dice.below(high - low + 1));
}

// No large request fits beside the backlog, whose consumer pauses for a time in the given range.
Plan random_plan(Dice& dice, Milliseconds shortest_pause, Milliseconds longest_pause) {
    Plan plan;
    plan.tick_ms = dice.pick<Milliseconds>({10, 100, between(dice, 10, 100)});
    plan.has_child_trackers = dice.chance(70);

    const Count backlog = between(dice, 50, 75);
    const Count batch = between(dice, 2, 25);
    plan.backlog = queue_of(percent, backlog, batch, between(dice, shortest_pause, longest_pause));
    plan.backlog.next_release_ms = between(dice, 1, plan.backlog.pause_ms);
    plan.backlog.jitter_ms = dice.one_in(2) ? plan.backlog.pause_ms / 2 : 0;

    // Its consumer releases all that it holds within 60 ms.
    const Count busy = between(dice, 5, 18);
    const Milliseconds busy_pause = between(dice, 2, 20);
    plan.busy = queue_of(percent, busy, busy * busy_pause / 40 + 1, busy_pause);

    // These queues are small enough to take bytes that are set aside, and so can cause a second timeout.
    const Count small_queues = plan.has_child_trackers ? dice.one_of({0, 1, 8}) : 0;
    while (plan.others.size() < small_queues) {
        Queue& small = plan.others.emplace_back(queue_of(limit / 300, 1, 1, between(dice, 2, 20)));
        small.send_gap_ms = between(dice, 20, 2 * second_ms);
    }

    for (Count left = dice.one_of({1, 1, 2, 3}); left > 0; --left) {
        const Bytes missing = dice.one_in(4) ? between(dice, 1, percent / 2) : between(dice, percent, 25 * percent);
        plan.large.push_back(large_producer(limit - backlog * percent + missing, between(dice, second_ms, 10 * second_ms)));
    }
    return plan;
}

// Every large request has ten minutes.
bool starves(const Plan& plan, std::uint64_t seed) {
    Broker broker(plan, seed);
    const Milliseconds end = 10 * minute_ms * std::ssize(plan.large);
    while (simulated_ms < end && !broker.has_served_all_large()) broker.step();
    return !broker.has_served_all_large();
}

// What the busy queue's producer suffers once the backlog's consumer has hung.
struct Blocking {
    Milliseconds longest_pause = 0;
    Count long_pauses = 0; // of more than a second
    double percent_of_time = 0;
};

Blocking blocking_after_hang(const Plan& plan, std::uint64_t seed) {
    constexpr Milliseconds duration = 15 * minute_ms;
    Broker broker(plan, seed);
    while (simulated_ms < plan.backlog.hangs_at) broker.step();
    Blocking blocking;
    Milliseconds pause = 0;
    for (Milliseconds left = duration; left > 0; --left) {
        broker.step();
        pause = broker.blocks_busy_queue() ? pause + 1 : 0;
        blocking.longest_pause = std::max(blocking.longest_pause, pause);
        if (pause == second_ms + 1) blocking.long_pauses += 1;
        if (pause > 0) blocking.percent_of_time += 100.0 / duration;
    }
    return blocking;
}

// The large producers keep sending, so that one of them is likely to be waiting when the consumer hangs.
Plan plan_with_hang(Dice& dice, Milliseconds shortest_pause, Milliseconds longest_pause) {
    Plan plan = random_plan(dice, shortest_pause, longest_pause);
    plan.backlog.hangs_at = between(dice, 10 * second_ms, 3 * minute_ms);
    for (Queue& large : plan.large) {
        large.send_gap_ms = dice.pick<Milliseconds>({100, 5 * second_ms});
        large.timeout_ms = dice.one_in(3) ? between(dice, 2 * second_ms, minute_ms) : never;
    }
    return plan;
}

bool has_failed = false;

void expect_at_most(double value, double max, const char* measure) {
    if (value <= max) return;
    std::println("FAILED: {} is {}, more than {}", measure, value, max);
    has_failed = true;
}

// A busy queue holds 20 % of the limit and a backlog 70 %, and a producer asks for half of it.
void large_reservations_do_not_starve_in_regular_brokers() {
    Count starved = 0;
    Count starved_beside_short_pauses = 0;
    for (const Milliseconds pause : {100, 500, 1'000, 2'000, 5'000}) {
        for (const Count batch : {2, 10, 25}) {
            for (const Milliseconds phase : {3, 337, 771}) {
                Plan plan;
                plan.backlog = queue_of(percent, 70, batch, pause);
                plan.busy = queue_of(percent, 20, 1, 1);
                plan.large = {large_producer(limit / 2, second_ms + phase)};
                if (!starves(plan, 0)) continue;
                starved += 1;
                if (pause <= second_ms) starved_beside_short_pauses += 1;
            }
        }
    }
    std::println("regular brokers: {} of 45 starve", starved);
    expect_at_most(static_cast<double>(starved), 2, "the number of regular brokers that starve");
    expect_at_most(static_cast<double>(starved_beside_short_pauses), 0, "the number that starve beside pauses of up to a second");
}

void large_reservations_do_not_starve(Milliseconds shortest_pause, Milliseconds longest_pause, double max_percent) {
    double starved = 0;
    double brokers = 0;
    for (const std::uint64_t seed : seeds(5, 50)) {
        Dice dice(seed);
        brokers += 1;
        if (starves(random_plan(dice, shortest_pause, longest_pause), seed)) starved += 1;
    }
    std::println("healthy, pauses of {} to {} ms: {} of {} brokers starve", shortest_pause, longest_pause, starved, brokers);
    expect_at_most(starved, std::ceil(brokers * max_percent / 100), "the number of brokers that starve");
}

template <typename MakePlan>
void a_hung_consumer_does_not_block_other_producers(const char* name, Blocking max, const MakePlan& make_plan) {
    Blocking worst;
    Count brokers_with_long_pause = 0;
    for (const std::uint64_t seed : seeds(5, 50)) {
        Dice dice(seed);
        const Blocking blocking = blocking_after_hang(make_plan(dice), seed);
        worst.longest_pause = std::max(worst.longest_pause, blocking.longest_pause);
        worst.long_pauses = std::max(worst.long_pauses, blocking.long_pauses);
        worst.percent_of_time = std::max(worst.percent_of_time, blocking.percent_of_time);
        if (blocking.long_pauses > 0) brokers_with_long_pause += 1;
    }
    std::println("{}: blocked for up to {:.1f} % of the time and {} ms at once; {} brokers pause for over a second, up to {} times", name,
                 worst.percent_of_time, worst.longest_pause, brokers_with_long_pause, worst.long_pauses);
    expect_at_most(static_cast<double>(worst.longest_pause), static_cast<double>(max.longest_pause), "the longest pause");
    expect_at_most(static_cast<double>(worst.long_pauses), static_cast<double>(max.long_pauses), "the number of long pauses");
    expect_at_most(worst.percent_of_time, max.percent_of_time, "the blocked percentage");
    expect_at_most(1, static_cast<double>(worst.longest_pause), "the least pause that shows that bytes were set aside");
}

} // namespace

int main() {
    large_reservations_do_not_starve_in_regular_brokers();
    large_reservations_do_not_starve(20, second_ms, 0);
    large_reservations_do_not_starve(second_ms, 2 * second_ms, 1);
    large_reservations_do_not_starve(2 * second_ms, 5 * second_ms, 5);

    constexpr Blocking brief{.longest_pause = second_ms, .long_pauses = 0, .percent_of_time = 6};
    a_hung_consumer_does_not_block_other_producers("hung from the start", brief, [](Dice& dice) {
        Plan plan = plan_with_hang(dice, 20, 100);
        plan.backlog.hangs_at = 0;
        return plan;
    });
    a_hung_consumer_does_not_block_other_producers("hung after pauses of up to 100 ms", brief,
                                                   [](Dice& dice) { return plan_with_hang(dice, 20, 100); });
    // The tracker has learned to wait for this consumer, and needs up to two attempts to find out that it has hung.
    constexpr Blocking learned{.longest_pause = 21 * second_ms, .long_pauses = 2, .percent_of_time = 6};
    a_hung_consumer_does_not_block_other_producers("hung after pauses of up to 1 s", learned,
                                                   [](Dice& dice) { return plan_with_hang(dice, 100, second_ms); });
    a_hung_consumer_does_not_block_other_producers("hung after pauses of up to 5 s", learned,
                                                   [](Dice& dice) { return plan_with_hang(dice, second_ms, 5 * second_ms); });
    // Bytes stay set aside while the healthy consumer keeps releasing, because the tracker cannot know that it holds too few.
    constexpr Blocking draining{.longest_pause = 13 * second_ms, .long_pauses = UINT32_MAX, .percent_of_time = 6};
    a_hung_consumer_does_not_block_other_producers("hung beside a slow consumer", draining, [](Dice& dice) {
        Plan plan = plan_with_hang(dice, 20, 100);
        plan.backlog.hangs_at = 0;
        const Count batch = between(dice, 1, 4);
        plan.others.push_back(queue_of(percent, 4, batch, between(dice, 100, second_ms)));
        return plan;
    });
    return has_failed ? 1 : 0;
}
