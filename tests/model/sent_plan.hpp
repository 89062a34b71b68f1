// Brokers that follow the manual's checklist, beside hung consumers and frozen sockets. Each limit is just large enough
// for the guarantee of progress.
#pragma once

#include "plan.hpp"

enum class SentMode {
    sent,
    control,  // never calls `sent`
    strict,   // removes some sent messages instead of acknowledging them
    oversize, // has messages of 0.55 to 1.5 times the limit, in queues without frozen sockets
    overload, // has a limit that is far too small for the guarantee, and oversized messages in a third of the seeds
};

inline bool is_frozen(const ConsumerHabits& consumer) { return consumer.socket->writes_left != unlimited; }

// The sum of "Allow for congested sockets" in docs/tuning.md.
inline Bytes unreclaimable_bytes(std::span<const QueueHabits> queues) {
    Bytes sum = 0;
    std::map<const Socket*, Bytes> largest_of_frozen;
    for (const QueueHabits& queue : queues) {
        sum += queue.usual_size;
        for (const ConsumerHabits& consumer : queue.consumers) {
            sum += QC_MESSAGE_OVERHEAD_BYTES * consumer.prefetch;
            if (!is_frozen(consumer)) continue;
            Bytes& largest = largest_of_frozen[consumer.socket.get()];
            largest = std::max(largest, queue.usual_size);
        }
    }
    for (const auto& [socket, largest] : largest_of_frozen) sum += 2 * (largest + socket->max_unsent);
    return sum;
}

// A client has one socket, and subscribes to several queues.
inline void add_client(Dice& dice, Plan& plan, Bytes size, bool must_batch, SentMode mode) {
    enum class Client { healthy, batch, rejecting, leaving, hung, frozen };
    using enum Client;
    const Client client = must_batch ? batch : dice.pick({healthy, batch, rejecting, leaving, hung, hung, hung, frozen});
    ConsumerHabits habits;
    *habits.socket = {.max_unsent = size * dice.one_of({1, 4, 16}), .latency = dice.one_of({0, 1, 4})};
    habits.arrives_at = dice.one_in(2) ? 0 : dice.below(plan.busy_steps);
    habits.removed_percent = mode == SentMode::strict ? 5 : 0;
    if (client == batch) habits.kind = Kind::batch;
    if (client == rejecting) habits.rejected_percent = 25;
    if (client == hung || client == frozen) habits.kind = Kind::hung;
    if (client == frozen) habits.socket->writes_left = dice.one_of({0, 5, 80});
    if (client == leaving) {
        habits.kind = Kind::leaving;
        habits.period = 30;
        habits.work_steps = 1 + dice.below(120);
        habits.break_steps = dice.one_of({1, 20, 250});
    }
    for (Count left = dice.one_of({1, 2, 6}); left > 0; --left) {
        habits.prefetch = dice.one_of({1, 20, 100, 300});
        plan.queues[dice.below(plan.queues.size())].consumers.push_back(habits);
    }
}

inline Plan sent_plan(World& world, SentMode mode, std::int32_t reclaim_percent) {
    Dice& dice = world.dice;
    Plan plan;
    plan.busy_steps = 600;
    world.excuses_rereads = mode == SentMode::overload;
    plan.may_hang = mode == SentMode::control || mode == SentMode::overload;
    plan.protects_batches = !plan.may_hang;
    plan.queue_chances = {{&Queue::expire_next, 1, 10}, {&Queue::time_out, 1, 3}, {&Queue::expire_in_flight, 1, 6}};
    for (int left = 2; left > 0; --left) {
        plan.loops.push_back({.max_reads = dice.one_of({0, 2, 8})});
        if (mode == SentMode::control) continue;
        plan.loops.back().bodies = Bodies::sent;
        plan.loops.back().reclaim_percent = reclaim_percent;
    }

    plan.queues.resize(dice.one_of({1, 3, 10, 30}));
    const Bytes size = dice.one_of({300, 2'000, 16'000, 100'000});
    for (QueueHabits& queue : plan.queues) queue.usual_size = size / dice.one_of({1, 1, 4});
    for (Count left = 3 + dice.below(plan.queues.size() + 4); left > 0; --left) add_client(dice, plan, size, left == 1, mode);
    plan.limit = 2 * unreclaimable_bytes(plan.queues) * dice.one_of({101, 101, 130, 300}) / 100;
    if (mode == SentMode::overload) plan.limit = plan.limit / dice.one_of({8, 30, 100}) + 1'000;

    for (QueueHabits& queue : plan.queues) {
        if (dice.one_in(4)) queue.options.limit_bytes = unreclaimable_bytes({&queue, 1}) * dice.one_of({2, 5}) + 2;
        queue.options.page_messages = dice.pick({0U, 0U, 16U});
        queue.options.lazy_dispatch = dice.one_in(8);
        queue.reads_ahead = queue.options.lazy_dispatch == 0 && dice.one_in(4);
        queue.store = {.read_steps = 2, .failure_percent = 1};
        queue.writer = {.burst = 13, .active_percent = 1 + 50 / plan.queues.size(), .uncommitted_percent = 100, .aborted_percent = 0};
        queue.first_messages = dice.one_of({0, 300, 900});
        queue.gap_percent = 25;
        queue.max_gap = 2;
        const bool has_frozen = std::ranges::any_of(queue.consumers, is_frozen);
        const bool may_be_huge = mode == SentMode::overload ? world.seed % 3 == 0 : mode == SentMode::oversize && !has_frozen;
        queue.size = [may_be_huge, rarity = world.seed % 4 == 0 ? 10 : 200, limit = plan.limit](Dice& random, Bytes usual) {
            if (may_be_huge && random.one_in(rarity)) return limit * random.one_of({55, 90, 150}) / 100;
            return random.one_in(2) ? usual : QC_MESSAGE_OVERHEAD_BYTES + random.below(usual - QC_MESSAGE_OVERHEAD_BYTES);
        };
    }
    return plan;
}
