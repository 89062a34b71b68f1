// Brokers that use every call and option, and follow none of the manual's advice.
#pragma once

#include "broker.hpp"

// Messages of equal size often meet a threshold exactly.
inline Bytes equal_size(Dice& /*dice*/, Bytes usual_size) { return usual_size; }

// Most sizes are near the usual one, and a few are up to 30 times as large.
inline Bytes varied_size(Dice& dice, Bytes usual_size) {
    return dice.one_in(40) ? usual_size * (1 + dice.below(30)) : 1 + usual_size / 2 + dice.below(usual_size);
}

// `share` is the broker's limit divided by the number of its queues.
inline QueueHabits random_queue(Dice& dice, const Plan& plan, Bytes share) {
    QueueHabits habits;
    habits.options = random_options(dice, share);
    habits.options.hard_limit = dice.chance(plan.hard_limit_percent);
    habits.store = {.background_percent = dice.one_of({0, 0, 75}),
                    .read_steps = dice.one_of({1, 1, 2, 6}),
                    .failure_percent = 7,
                    .is_unreliable = dice.one_in(6),
                    .deletes_late = dice.one_in(4)};
    habits.writer = random_writer(dice);
    habits.consumers = {random_consumer(dice)};
    const bool has_requests = habits.options.limit_bytes > 0 ? !dice.one_in(3) : dice.one_in(12);
    for (Count left = has_requests ? dice.one_of({1, 1, 2}) : 0; left > 0; --left) habits.requests.push_back(random_requests(dice));
    habits.usual_size = 1 + share / dice.one_of({1'000, 200, 100, 60, 30, 10, 4});
    habits.size = dice.pick({equal_size, varied_size});
    habits.first_messages = dice.one_of({0, 3, 40, 150, 400});
    habits.is_restart = dice.one_in(2);
    habits.keeps_redeliveries = dice.one_in(3);
    return habits;
}

template <typename Actor>
void add_chances(std::vector<Chance<Actor>>& chances, Steps steps_between, std::initializer_list<void (Actor::*)()> actions) {
    for (const auto action : actions) chances.emplace_back(action, 1, steps_between * actions.size());
}

inline void add_queue_chances(std::vector<Chance<Queue>>& chances, Steps steps_between) {
    add_chances(chances, steps_between,
                {&Queue::change_consumer, &Queue::change_consumer, &Queue::change_writer, &Queue::change_limit, &Queue::add_requester,
                 &Queue::leave, &Queue::pull, &Queue::acknowledge_all, &Queue::expire_any_row, &Queue::purge, &Queue::flood});
}

// A bare cursor has few timers, so it gets many more random calls than a group.
inline void add_bare_chances(std::vector<Chance<Queue>>& chances) {
    add_queue_chances(chances, 10);
    add_chances(chances, 1, {&Queue::pull, &Queue::pull, &Queue::acknowledge_all});
    add_chances(chances, 3,
                {&Queue::leave, &Queue::pull_without_credit, &Queue::evict, &Queue::evict, &Queue::expire_next, &Queue::expire_in_flight,
                 &Queue::time_out, &Queue::requeue_while_deferring, &Queue::replace_on_ready, &Queue::configure});
}

// The outline of a broker with groups, which the plans below change before they fill it in.
struct Outline {
    explicit Outline(Dice& random) : dice(random) {
        const bool is_long = dice.one_in(4);
        plan.busy_steps = is_long ? dice.one_of({1'300, 1'300, 2'200}) : dice.one_of({60, 150, 320});
        queues = is_long ? dice.one_of({1, 2, 4, 8}) : dice.one_of({1, 3, 6, 12, 30});
        steps_between_changes = plan.busy_steps / dice.one_of({2, 10, 60});
        plan.limit = dice.one_of({2'000, 100'000, 1'000'000, 16 * MiB, 200 * MiB});
        plan.tick_ms = dice.pick({10, 10, 100});
        plan.has_stall_timeout = dice.one_in(4);
        plan.tenants = dice.one_of({0, 0, 0, 1, 3});
        plan.other_percent = dice.one_of({0, 0, 0, 0, 30, 60, 80, 93, 100, 100});
        plan.hard_limit_percent = dice.one_in(5) ? 100 : 0;
        for (Count left = dice.one_of({0, 1, 1, 2, 4}); left > 0; --left) plan.requests.push_back(random_requests(dice));
    }

    Plan fill_in() {
        for (Count left = groups; left > 0; --left) {
            LoopHabits& loop = plan.loops.emplace_back();
            loop.serving = dice.pick({Serving::eager, Serving::batched, Serving::batched, Serving::late});
            if (!is_tuned) continue;
            loop.max_reads = dice.one_of({0, 1, 1, 2, 4, 16});
            loop.bodies = dice.pick({Bodies::sent, Bodies::released_under_pressure});
            loop.reclaim_percent = dice.pick({0, 20, 50, 50, 50, 90});
        }
        for (Count left = queues; left > 0; --left) {
            plan.queues.push_back(random_queue(dice, plan, plan.limit / queues));
            plan.queues.back().reads_ahead = is_tuned && dice.one_in(2);
        }
        add_queue_chances(plan.queue_chances, steps_between_changes);
        add_chances(plan.broker_chances, steps_between_changes,
                    {&Broker::add_queue, &Broker::remove_queue, &Broker::replace_signal, &Broker::change_limit,
                     &Broker::replace_oldest_loop, &Broker::replace_oldest_requester, &Broker::replace_oldest_requester,
                     &Broker::change_other_usage, &Broker::change_other_usage});
        if (!is_tuned) return std::move(plan);
        add_chances(plan.queue_chances, steps_between_changes, {&Queue::change_read_ahead, &Queue::put_back, &Queue::requeue_all});
        add_chances(plan.broker_chances, 4 * steps_between_changes, {&Broker::change_max_reads});
        return std::move(plan);
    }

    Dice& dice;
    Plan plan;
    Count queues;
    Steps steps_between_changes;
    Count groups = dice.one_of({1, 1, 2, 3});
    bool is_tuned = dice.chance(40); // it has a read limit and read-ahead, and gives up bodies
};

inline Plan groups_plan(World& world) { return Outline(world.dice).fill_in(); }

inline Plan bare_neighbour_plan(World& world) {
    Plan plan = groups_plan(world);
    plan.neighbour = random_queue(world.dice, plan, plan.limit / 2);
    add_bare_chances(plan.neighbour_chances);
    return plan;
}

inline Plan bare_cursors_plan(World& world) {
    Dice& dice = world.dice;
    Plan plan = Outline(dice).plan;
    plan.busy_steps = 300;
    plan.limit = dice.one_of({20'000, 100'000, 1'000'000});
    plan.hard_limit_percent = dice.one_of({0, 0, 0, 0, 0, 0, 90, 100});
    const bool ticks = plan.hard_limit_percent > 0 || dice.one_in(2);
    for (Count left = 1 + plan.tenants; left > 0; --left) {
        plan.loops.push_back({.is_bare = true, .ticks = ticks, .serving = dice.pick({Serving::eager, Serving::batched, Serving::late})});
    }
    const Count queues = dice.one_of({1, 2, 4, 12, 40});
    for (Count left = queues; left > 0; --left) plan.queues.push_back(random_queue(dice, plan, plan.limit / dice.one_of({2, queues})));
    add_bare_chances(plan.queue_chances);
    add_chances(plan.broker_chances, 15,
                {&Broker::add_queue, &Broker::remove_queue, &Broker::change_limit, &Broker::stop_and_start, &Broker::change_other_usage,
                 &Broker::change_other_usage, &Broker::replace_oldest_requester});
    return plan;
}

// At a full broker, half of the consumers borrow and stay away for long. The others need much of the reserve pool for
// each message.
inline Plan short_pool_plan(World& world) {
    Dice& dice = world.dice;
    Outline outline(dice);
    outline.queues = dice.one_of({6, 12, 20});
    outline.plan.other_percent = 100;
    outline.plan.hard_limit_percent = dice.one_of({0, 100});
    Plan plan = outline.fill_in();
    for (QueueHabits& queue : plan.queues) {
        ConsumerHabits& consumer = queue.consumers.front();
        consumer.pulls = Pulls::when_ready_and_at_visits;
        if (dice.one_in(2)) {
            consumer.kind = dice.pick({Kind::polling, Kind::crashing});
            consumer.period = dice.one_of({40, 150, 1'001});
        } else {
            consumer.kind = dice.pick({Kind::steady, Kind::batch});
            queue.usual_size = plan.limit / dice.one_of({12, 25, 60});
        }
    }
    return plan;
}

// One early low-watermark notification, after which the broker is calm. Some queues have a large cache for it to evict.
// The others read in most ticks, and so show when its effect ends.
inline Plan single_notification_plan(World& world) {
    Outline outline(world.dice);
    outline.queues = 4;
    outline.steps_between_changes = outline.plan.busy_steps = 1'050;
    outline.plan.limit = 1'000'000;
    outline.plan.tenants = outline.plan.other_percent = 0;
    outline.plan.requests = {{.asks = Asks::notify_below, .percent = 30, .first_step = 6, .patience = 3, .pause = 1'050}};
    Plan plan = outline.fill_in();
    for (QueueHabits& queue : plan.queues) {
        const bool hoards = world.dice.one_in(2);
        queue.options.limit_bytes = queue.options.page_bytes = 0;
        queue.options.page_messages = 20;
        queue.options.bypass_cache = !hoards;
        queue.usual_size = plan.limit / 100;
        queue.first_messages = 50;
        queue.is_restart = false;
        queue.writer = {.burst = hoards ? 0U : 16U};
        queue.consumers = {{.kind = hoards ? Kind::hung : Kind::batch, .pulls = Pulls::when_ready_and_at_visits, .prefetch = 8}};
        queue.consumers.front().socket->reports_late = true;
    }
    return plan;
}

// A crowd is a group with more queues than the 1,024 that one call looks at. They all need the same work at the same time.
inline Plan crowd_plan(World& world) {
    enum class Crowd { idle_caches, hung_caches, debtors, own_limits };
    constexpr Bytes share = 10'000;
    const auto crowd = static_cast<Crowd>(world.seed % 4);
    Outline outline(world.dice);
    outline.queues = 1'500;
    outline.groups = 1;
    outline.steps_between_changes = 40;
    outline.plan.busy_steps = 110;
    outline.plan.limit = outline.queues * share;
    outline.plan.tenants = 0;
    outline.plan.other_percent = crowd == Crowd::debtors ? 100 : 0;
    outline.plan.requests.clear();
    Plan plan = outline.fill_in();
    for (QueueHabits& queue : plan.queues) {
        queue.options.limit_bytes = crowd == Crowd::own_limits ? share : 0;
        queue.options.high_percent = queue.options.lazy_dispatch = queue.options.bypass_cache = 0;
        queue.usual_size = share / (crowd == Crowd::debtors ? 50 : 10);
        queue.first_messages = 5;
        queue.is_restart = crowd == Crowd::debtors;
        queue.writer.burst = queue.writer.uncommitted_percent = 0;
        ConsumerHabits& consumer = queue.consumers.front();
        consumer.kind = crowd == Crowd::hung_caches || crowd == Crowd::own_limits ? Kind::hung : Kind::polling;
        consumer.pulls = Pulls::when_ready_and_at_visits;
        consumer.prefetch = 1;
        consumer.period = 105;
        queue.requests.assign(crowd == Crowd::own_limits ? 1 : 0, {.percent = 80, .patience = 5, .pause = 100});
    }

    // After ten steps, something demands nearly all debts or caches at once.
    if (crowd == Crowd::debtors) {
        QueueHabits& large = plan.queues.back();
        large.added_at = 10;
        large.options.hard_limit = 1;
        large.usual_size = plan.limit * 99 / 1'000;
        large.consumers.front().kind = Kind::steady;
        large.consumers.front().period = 1;
        plan.hard_limit_percent = std::max<Count>(plan.hard_limit_percent, 1);
    } else if (world.seed % 3 == 0) {
        plan.fills_at = 10;
    } else {
        const Asks asks = world.seed % 3 == 1 ? Asks::reserve : Asks::notify_below;
        plan.requests = {{.asks = asks, .percent = asks == Asks::reserve ? 97U : 2U, .first_step = 11, .patience = 10, .pause = 50}};
    }
    return plan;
}
