// The simulated broker with the manual's write paths, for the scenarios of advice.cpp.
#ifndef QUEUECORE_TESTS_LOADS_ADVICE_BROKER_HPP
#define QUEUECORE_TESTS_LOADS_ADVICE_BROKER_HPP

#include "../owning_group.hpp"

namespace advice {

using queuecore::Reservation;
using queuecore::Usage;
using Id = std::uint64_t; // of a message
using Queue = OwningQueue;
using Task = Schedule::Event;

constexpr Bytes memory_limit = MiB, message_bytes = 16 * KiB;
constexpr Count messages_that_fit = memory_limit / message_bytes;

enum class Advice : std::uint8_t { ignored, followed };

struct Broker : OwningBroker {
    Broker() : OwningBroker(memory_limit, 1) {}
    // Releasing the group's memory must not grant the requests that still wait.
    ~Broker() {
        memory.stop();
        write_budget.stop();
    }

    std::int64_t now() const { return static_cast<std::int64_t>(world.schedule.now()); }
    void after(Nanoseconds delay, const Task& task) { world.schedule.after(delay, task); }
    void every(Nanoseconds period, const Task& task) { world.schedule.every(period, task); }

    // Runs `granted` as a task, once the tracker counts the bytes.
    void admit(Usage& tracker, Bytes bytes, const Task& granted) {
        // NOLINTNEXTLINE(clang-analyzer-cplusplus.NewDeleteLeaks): the analyzer loses track of the copied std::function
        tracker.admit_async(bytes, [this, granted](qc_status status) {
            if (status == QC_OK) after(0, granted);
        });
    }

    Queue& add_queue(Count backlog = 0) { return add({message_bytes}, backlog); }

    // The manual's default write path.
    void publish(Queue& queue, const Task& confirm) {
        admit(write_budget, message_bytes, [this, &queue, confirm] {
            queue.write(millisecond);
            after(millisecond, [this, confirm] {
                write_budget.decrease(message_bytes);
                confirm();
            });
        });
    }

    // The advanced path, on which producers share the memory limit with consumers.
    void publish_reserved(Queue& queue, const Task& confirm) {
        admit(queue.usage(), message_bytes, [this, &queue, confirm] {
            queue.write_reserved(millisecond);
            after(millisecond, confirm);
        });
    }

    // Attaches a consumer that acknowledges each message at once, and records it in `delivered`.
    void drain(Queue& queue) {
        queue.attach(SIZE_MAX, [this, &queue](Sequence sequence) {
            delivered.push_back(sequence);
            queue.acknowledge(sequence);
        });
    }

    Usage write_budget{memory_limit / 4};
    std::vector<Sequence> delivered;
};

using WritePath = void (Broker::*)(Queue&, const Task&);

} // namespace advice

#endif
