// A broker with the loop of docs/cursor.md, in simulated time.
#ifndef QUEUECORE_TESTS_LOADS_BROKER_HPP
#define QUEUECORE_TESTS_LOADS_BROKER_HPP

#include "queue.hpp"

#include <deque>

class Broker {
  public:
    Broker(std::uint64_t limit, std::size_t groups) : memory(limit) {
        for (std::size_t i = 0; i < groups; ++i) {
            queuecore::Group& group = groups_.emplace_back(memory);
            world.schedule.every(10 * millisecond, [&group] { group.tick(); });
        }
    }

    // Adds a queue with `stored` messages from before a restart. The numbers of the groups wrap around.
    Queue& add(const Messages& messages = {}, std::uint64_t stored = 0, std::size_t group = 0) {
        return queues_.emplace_back(world, groups_[group % groups_.size()], messages, stored);
    }

    void run(Nanoseconds time) {
        const Nanoseconds end = world.schedule.now() + time;
        do {
            while (dispatch_ready()) {}
        } while (world.schedule.advance(end));
    }

    // Runs, and returns what some queues have done meanwhile.
    Counts measure(const std::vector<Queue*>& queues, Nanoseconds time) {
        for (Queue* queue : queues) queue->counts = {};
        run(time);
        Counts sum;
        for (const Queue* queue : queues) {
            sum.reads += queue->counts.reads;
            sum.loaded += queue->counts.loaded;
            sum.acknowledged += queue->counts.acknowledged;
        }
        return sum;
    }

    World world;
    queuecore::Usage memory;

  private:
    // Returns whether any group had a ready queue.
    bool dispatch_ready() {
        bool was_any_ready = false;
        for (queuecore::Group& group : groups_) {
            if (const auto ready = group.next_ready()) {
                static_cast<Queue*>(ready.store)->dispatch();
                was_any_ready = true;
            }
        }
        return was_any_ready;
    }

    std::deque<Queue> queues_; // they outlive the groups
    std::deque<queuecore::Group> groups_;
};

#endif
