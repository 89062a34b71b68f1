// Brokers for the check of missing rows. They roll back, requeue, purge, and report expired rows late, all of which
// leaves gaps that the queue must tell from those of a faulty store.
#pragma once

#include "plan.hpp"

// The seed's digits choose these, so that any few hundred seeds have every combination.
inline bool has_gaps(std::uint64_t seed) { return (seed & 1) != 0; }
inline bool expires(std::uint64_t seed) { return (seed & 2) != 0; }
inline bool purges(std::uint64_t seed) { return seed % 5 == 0; }

enum class Vanishing { never, by_hand, by_own_ttl };

struct SkippedRows {
    Fault fault = Fault::none;
    Vanishing vanishing = Vanishing::never; // rows are permanently deleted, and nobody tells the queue
    bool is_counted = true;
    bool removes_ranges = false; // it also calls remove_through
};

inline Plan skipped_rows_plan(World& world, const SkippedRows& rows) {
    Dice& dice = world.dice;
    const std::uint64_t seed = world.seed;
    const Count queues = 1 + dice.below(4);
    Plan plan;
    plan.limit = dice.chance(75) ? 20'000 + dice.below(200'000) : 1'024 * MiB;
    plan.busy_steps = 1'500 / queues;
    plan.steps_per_tick = 10 / queues;
    plan.may_lose_messages = plan.asks_about_missing = true;
    plan.loops = {{.bodies = Bodies::sent, .max_reads = 3, .reclaim_percent = 50}};
    plan.queue_chances = {{&Queue::leave, queues, 300}};
    if (expires(seed))
        plan.queue_chances.emplace_back((seed & 16) != 0 ? &Queue::expire_oldest_row : &Queue::expire_any_row, 6 * queues, 100);
    if (rows.removes_ranges) plan.queue_chances.emplace_back(&Queue::expire_through, 2 * queues, 100);
    if (purges(seed)) plan.queue_chances.emplace_back(&Queue::purge, queues, 900);
    if (rows.vanishing != Vanishing::never) plan.queue_chances.emplace_back(&Queue::lose_any_row, queues, 100);

    plan.queues.resize(queues);
    for (QueueHabits& queue : plan.queues) {
        queue.options.page_messages = dice.one_in(2) ? 200 : 1 + dice.below(30);
        queue.options.store_expires_rows = rows.vanishing == Vanishing::by_own_ttl;
        queue.reads_ahead = (seed & 8) != 0;
        queue.store = {.background_percent = seed % 3 == 0 ? 0U : 100U,
                       .read_steps = 2,
                       .failure_percent = 8,
                       .shows_uncommitted = false,
                       .deletes_late = (seed & 4) != 0,
                       .fault = rows.fault};
        queue.writer = {.burst = seed % 7 == 0 ? 0U : 1U, .active_percent = 45, .uncommitted_percent = 100, .commit_steps = 2};
        queue.consumers = {{.kind = Kind::fitful,
                            .pulls = Pulls::only_at_visits,
                            .prefetch = 20,
                            .max_acks = 4,
                            .shuffled_percent = 100,
                            .rejected_percent = 10,
                            .work_steps = 1 + dice.below(600 / queues),
                            .break_steps = 300 / queues}};
        queue.consumers.front().socket->reports_late = true;
        queue.usual_size = 1'000;
        queue.size = [](Dice& random, Bytes /*usual*/) { return random.one_in(97) ? 9'000 : 300 + random.below(1'500); };
        queue.gap_percent = has_gaps(seed) ? 100 : 0;
        queue.max_gap = 900;
        queue.reports_expiry_late = true;
        queue.first_messages = 5 + dice.below(dice.one_of({40, 600}));
        queue.first_sequence = 1 + (dice.one_in(2) ? 0 : dice.below(1'200));
        queue.is_counted = rows.is_counted;
    }
    return plan;
}
