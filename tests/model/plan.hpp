// What a seed decides about a broker before it runs.
#pragma once

#include "queue.hpp"

class Broker;

// An action that happens in `times` of `steps` steps, on average.
template <typename Actor>
struct Chance {
    void (Actor::*action)();
    Count times;
    Steps steps;
};

// When a loop serves its ready queues.
enum class Serving {
    eager,   // after each event
    batched, // before and after each tick, and after a wake-up
    late,    // only after some ticks
};

struct LoopHabits {
    bool is_bare = false; // its queues are bare cursors, and not a group
    bool ticks = true;    // only bare cursors can do without
    Serving serving = Serving::batched;
    Bodies bodies = Bodies::kept;
    std::optional<Count> max_reads{};
    std::optional<std::int32_t> reclaim_percent{};
};

struct Plan {
    Bytes limit = 0;
    Steps busy_steps = 0; // after these, the broker drains its queues
    Steps steps_per_tick = 1;
    std::int64_t tick_ms = 10;
    bool has_stall_timeout = false;
    Count tenants = 0;
    Count other_percent = 0;    // of the limit: the memory that is not of queues, at the start
    Steps fills_at = unlimited; // when that memory takes the whole limit

    std::vector<LoopHabits> loops;
    std::vector<QueueHabits> queues;      // each joins a random loop
    std::optional<QueueHabits> neighbour; // a bare cursor beside the groups
    std::vector<RequestHabits> requests;  // at the broker and its tenants
    std::vector<Chance<Queue>> queue_chances, neighbour_chances;
    std::vector<Chance<Broker>> broker_chances;

    Count hard_limit_percent = 0;      // of the queues
    bool protects_batches = false;     // it meets the conditions of "Progress beside hung consumers"
    bool may_hang = false;             // it has batches or competing consumers, but does not meet these conditions
    bool may_lose_messages = false;    // the test judges the losses
    bool asks_about_missing = false;   // it reads the gauge of missing messages
    bool probes_sleeping_loops = true; // to find ready queues for which no wake-up has come
};
