// What a seed decides about a broker with groups as a whole.
#ifndef QUEUECORE_TESTS_TRACE_GROUP_PLAN_HPP
#define QUEUECORE_TESTS_TRACE_GROUP_PLAN_HPP

#include "habits.hpp"

// A crowd is a group with more queues than the 1,024 that one call looks at. They all need the same job at the same time.
enum class Crowd { none, idle_caches, stalled_caches, debtors, own_limits };

struct GroupPlan {
    GroupPlan(std::uint64_t seed, Dice& dice) {
        const bool is_long = dice.one_in(4);
        ticks = is_long ? dice.one_of({1'300, 1'300, 2'200}) : dice.one_of({60, 150, 320});
        queues = is_long ? dice.one_of({1, 2, 4, 8}) : dice.one_of({1, 3, 6, 12, 30});
        groups = dice.one_of({1, 1, 2, 3});
        tenants = dice.one_of({0, 0, 0, 1, 3});
        requesters = dice.one_of({0, 1, 1, 2, 4});
        limit = dice.one_of({2'000, 100'000, 1'000'000, 16 << 20, 200 << 20});
        other_percent = dice.one_of({0, 0, 0, 0, 30, 60, 80, 93, 100, 100});
        ticks_between_changes = ticks / dice.one_of({2, 10, 60});
        has_hard_limit = dice.one_in(5);
        has_bare_neighbour = dice.one_in(8);
        if (seed % 10 == 3) make_pool_short(dice);
        if (seed % 100 == 17) make_single_notice();
        if (seed % 50 == 49) make_crowd(seed / 50);
    }

    QueueHabits new_habits(Dice& dice) const {
        QueueHabits habits(dice, limit / queues);
        habits.options.hard_limit = has_hard_limit;
        if (crowd != Crowd::none) {
            join_crowd(habits);
        } else if (has_single_notice) {
            hoard_or_read(habits, dice);
        } else if (has_short_pool_) {
            compete_for_pool(habits, dice);
        }
        return habits;
    }

    Crowd crowd = Crowd::none;
    std::uint64_t ticks;
    std::uint64_t queues;
    std::uint64_t groups;
    std::uint64_t tenants;
    std::uint64_t requesters; // at the broker and its tenants
    std::uint64_t limit;
    std::uint64_t other_percent;         // of the limit: the memory that is not of queues, at the start
    std::uint64_t ticks_between_changes; // on average
    bool has_hard_limit;
    bool has_bare_neighbour;
    bool has_single_notice = false; // an early one, after which the broker is calm

  private:
    static constexpr std::uint64_t crowd_share = 10'000;

    void make_pool_short(Dice& dice) {
        has_short_pool_ = true;
        other_percent = 100;
        queues = dice.one_of({6, 12, 20});
        has_hard_limit = dice.one_in(2);
    }

    // Half of the consumers borrow and stay away for long. The others need much of the pool for each message.
    void compete_for_pool(QueueHabits& habits, Dice& dice) const {
        if (dice.one_in(2)) {
            habits.consumer.kind = dice.pick({Consumer::polling, Consumer::crashing});
            habits.consumer.period_ticks = dice.one_of({40, 150, 1'001});
        } else {
            habits.usual_size = limit / dice.one_of({12, 25, 60});
            habits.consumer.kind = dice.pick({Consumer::steady, Consumer::batch});
        }
    }

    void make_single_notice() {
        has_single_notice = true;
        ticks = 1'050;
        queues = 4;
        tenants = 0;
        requesters = 0;
        limit = 1'000'000;
        other_percent = 0;
        ticks_between_changes = ticks;
    }

    // Some queues have a large cache for the notification to evict. The others read in most ticks, and so show when the
    // quotas end.
    void hoard_or_read(QueueHabits& habits, Dice& dice) const {
        const bool hoards = dice.one_in(2);
        habits.options.limit_bytes = 0;
        habits.options.page_bytes = 0;
        habits.options.page_messages = 20;
        habits.options.bypass_cache = !hoards;
        habits.usual_size = limit / 100;
        habits.first_messages = 50;
        habits.is_restart = false;
        habits.writer.burst = hoards ? 0 : 20;
        habits.writer.period_ticks = 1;
        habits.writer.uncommitted_percent = 0;
        habits.consumer.kind = hoards ? Consumer::stalled : Consumer::batch;
        habits.consumer.credit = 8;
        habits.consumer.period_ticks = 1;
    }

    void make_crowd(std::uint64_t index) {
        constexpr Crowd crowds[] = {Crowd::idle_caches, Crowd::stalled_caches, Crowd::debtors, Crowd::own_limits};
        crowd = crowds[index % std::size(crowds)];
        ticks = 110;
        queues = 1'500;
        groups = 1;
        tenants = 0;
        requesters = 0;
        limit = queues * crowd_share;
        other_percent = crowd == Crowd::debtors ? 100 : 0;
        ticks_between_changes = 40;
    }

    void join_crowd(QueueHabits& habits) const {
        habits.options.limit_bytes = crowd == Crowd::own_limits ? crowd_share : 0;
        habits.options.high_percent = 0;
        habits.options.lazy_dispatch = 0;
        habits.options.bypass_cache = 0;
        habits.usual_size = crowd_share / (crowd == Crowd::debtors ? 50 : 10);
        habits.first_messages = 5;
        habits.is_restart = crowd == Crowd::debtors;
        habits.writer.burst = 0;
        habits.writer.uncommitted_percent = 0;
        const bool stalls = crowd == Crowd::stalled_caches || crowd == Crowd::own_limits;
        habits.consumer.kind = stalls ? Consumer::stalled : Consumer::polling;
        habits.consumer.credit = 1;
        habits.consumer.period_ticks = 105;
        habits.requests.asks = crowd == Crowd::own_limits ? Asks::reserve : Asks::never;
        habits.requests.percent_of_limit = 80;
        habits.requests.varies_size = false;
        habits.requests.patience_ticks = 5;
        habits.requests.hold_ticks = 0;
        habits.requests.pause_ticks = 100;
    }

    bool has_short_pool_ = false;
};

#endif
