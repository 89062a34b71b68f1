// The seeded workload of groups.cpp: a broker, its queues and their consumers.
#ifndef QUEUECORE_TESTS_LOADS_GROUPS_PLAN_HPP
#define QUEUECORE_TESTS_LOADS_GROUPS_PLAN_HPP

#include "../harness/dice.hpp"
#include "../harness/units.hpp"

#include <algorithm>
#include <vector>

// What a host does beyond the plain calls.
enum class Variant { plain, asynchronous, reserved_writes, hard_limit, changed_limit, two_threads };

// A round is one round trip: each consumer acknowledges what it had when the round began, and gets a message for each.
constexpr Count rounds = 20;
constexpr Count never = 1000;
constexpr Count backlog_messages = 2500;

struct QueuePlan {
    Bytes message_size = 0;
    Count window = 0;  // the most messages that its consumer holds
    Count batch = 1;   // it acknowledges so many together
    Count arrives = 0; // in this round
    Count leaves = never;
    Count new_messages = 0;  // in each round
    bool is_stalled = false; // it never acknowledges
    bool has_backlog = false;
};

struct Plan {
    Plan(Count seed, Variant kind) : variant(kind) {
        Dice dice(seed);
        limit = dice.one_of({8, 32, 64, 256}) * MiB;
        queues.resize(dice.one_of({10, 100, 300, 1000}));
        const Bytes size = dice.one_of({300, 1400, 4500, 20000});
        const Count window = dice.one_of({5, 20, 100});
        const Count offline_percent = dice.one_of({0, 0, 50, 90});
        const Count backlog_percent = dice.one_of({5, 50, 100});
        const Count stalled_percent = dice.one_of({0, 0, 5});
        const Count batch_percent = dice.one_of({0, 0, 20});
        const Count churn_percent = dice.one_of({0, 0, 30});
        others_percent = dice.one_of({0, 0, 0, 50, 90});
        is_restart = dice.pick({false, true});
        const bool is_mixed = dice.pick({false, true});

        for (QueuePlan& queue : queues) {
            queue.message_size = is_mixed ? size * dice.one_of({1, 2, 4, 16}) / 4 : size;
            queue.window = is_mixed ? std::min<Count>(100, window * dice.one_of({1, 2, 4}) / 2) : window;
            if (dice.chance(offline_percent)) queue.arrives = never;
            else if (dice.chance(churn_percent)) queue.arrives = dice.below(10);
            if (dice.chance(churn_percent)) queue.leaves = queue.arrives + 1 + dice.below(10);
            queue.is_stalled = dice.chance(stalled_percent);
            if (dice.chance(batch_percent)) queue.batch = std::min<Count>(queue.window, 10);
            queue.new_messages = dice.one_of({0, 1, queue.window / 2});
            queue.has_backlog = dice.chance(backlog_percent);
        }
    }

    // With a changed limit, it is halved for the middle third of the rounds.
    Bytes limit_in(Count round) const {
        return variant == Variant::changed_limit && round >= rounds / 3 && round < 2 * rounds / 3 ? limit / 2 : limit;
    }

    // What the consumers' windows and the rest of the broker take together, in percent of the lowest limit.
    Count demand_percent() const {
        Bytes windows = 0;
        for (const QueuePlan& queue : queues) windows += queue.arrives < never ? queue.window * queue.message_size : 0;
        const Bytes lowest_limit = limit_in(rounds / 2);
        return windows * 100 / lowest_limit + others_percent * limit / lowest_limit;
    }

    Variant variant;
    Bytes limit = 0;
    Count others_percent = 0; // of the limit: memory that is not of these queues
    bool is_restart = false;  // backlogs are opened, and not pushed
    std::vector<QueuePlan> queues;
};

#endif
