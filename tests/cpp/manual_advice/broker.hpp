// A single-threaded broker in simulated time, on which the scenarios of manual_advice_test.cpp run.
#ifndef MANUAL_ADVICE_BROKER_HPP
#define MANUAL_ADVICE_BROKER_HPP

#include "../../harness/check.h"
#include <queuecore/owning.hpp>

#include <deque>
#include <map>
#include <set>

namespace manual_advice {

using queuecore::Reservation;
using queuecore::Usage;
using queuecore::owning::Write;
using Id = std::uint64_t; // a message's ID, which also serves as its body
using Sequence = std::uint64_t;
using Task = std::function<void()>;

constexpr std::int64_t ms = 1'000'000, second = 1000 * ms;
constexpr std::uint64_t kib = 1024, memory_limit = 1024 * kib, message_bytes = 16 * kib;
constexpr std::uint64_t messages_that_fit = memory_limit / message_bytes;

enum class Advice : std::uint8_t { ignored, followed };

struct Queue {
    void read(queuecore::owning::Page<Id>& page) const {
        for (auto row = rows.lower_bound(page.first()); row != rows.end(); ++row) {
            if (!page.add(row->first, message_bytes, row->second)) break;
        }
    }

    qc_queue_id id = 0;
    std::map<Sequence, Id> rows;
    Sequence last = 0;
    Task dispatch = [] {};
};

struct Broker {
    Broker() {
        every(10 * ms, [this] { group.tick(); });
    }
    // Releasing the group's memory must not grant the requests that still wait.
    ~Broker() {
        memory.stop();
        write_budget.stop();
    }

    void after(std::int64_t delay, Task task) { events.emplace(now + delay, std::move(task)); }
    void every(std::int64_t period, const Task& task) {
        // NOLINTNEXTLINE(clang-analyzer-cplusplus.NewDeleteLeaks): the analyzer loses track of the copied std::function
        after(period, [this, period, task] {
            task();
            every(period, task);
        });
    }
    void run(std::int64_t duration) {
        for (const std::int64_t end = now + duration;;) {
            while (const auto ready = group.next_ready()) ready.store->dispatch();
            peak_bytes = std::max(peak_bytes, memory.bytes() + write_budget.bytes());
            now = std::min(end, events.begin()->first);
            if (events.begin()->first > end) return;
            events.extract(events.begin()).mapped()();
        }
    }
    // Runs `granted` as a task, once the tracker counts the bytes.
    void admit(Usage& tracker, std::uint64_t bytes, const Task& granted) {
        // NOLINTNEXTLINE(clang-analyzer-cplusplus.NewDeleteLeaks): the analyzer loses track of the copied std::function
        tracker.admit_async(bytes, [this, granted](qc_status status) {
            if (status == QC_OK) after(0, granted);
        });
    }

    // Opens a queue whose store has `backlog` messages from before a restart.
    Queue& add_queue(std::uint64_t backlog = 0) {
        const auto queue = std::make_shared<Queue>();
        queue->id = group.add_queue(queue);
        while (queue->last < backlog) queue->rows[++queue->last] = 0;
        group.open(queue->id, 1, backlog);
        return *queue;
    }
    Sequence push_uncommitted(Queue& queue, Id id = 0) {
        group.push(queue.id, ++queue.last, message_bytes, id, Write::uncommitted);
        return queue.last;
    }
    void commit(Queue& queue, Sequence sequence, Id id = 0) {
        queue.rows[sequence] = id;
        group.committed(queue.id, sequence);
    }
    void store(Queue& queue, Id id = 0) { commit(queue, push_uncommitted(queue, id), id); }

    // The manual's default write path.
    void publish(Queue& queue, const Task& confirm) {
        admit(write_budget, message_bytes, [this, &queue, confirm] {
            after(ms, [this, &queue, confirm, sequence = push_uncommitted(queue)] {
                commit(queue, sequence);
                write_budget.decrease(message_bytes);
                confirm();
            });
        });
    }
    // The advanced path, on which producers share the memory limit with consumers.
    void publish_reserved(Queue& queue, const Task& confirm) {
        Usage& tracker = *group.usage(queue.id);
        admit(tracker, message_bytes, [this, &queue, &tracker, confirm] {
            group.push_reserved(queue.id, ++queue.last, tracker.adopt(message_bytes), Id{0}, Write::uncommitted);
            after(ms, [this, &queue, confirm, sequence = queue.last] {
                commit(queue, sequence);
                confirm();
            });
        });
    }

    void ack(Queue& queue, Sequence sequence) {
        group.ack(queue.id, sequence);
        queue.rows.erase(sequence);
    }
    // Attaches a consumer that acknowledges each message at once, and records it in `delivered`.
    void drain(Queue& queue) {
        queue.dispatch = [this, &queue] {
            group.pull(queue.id, 100, [&](const auto& message) {
                delivered.push_back(message.body);
                ack(queue, message.sequence);
            });
        };
        queue.dispatch();
    }

    Usage memory{memory_limit};
    Usage write_budget{memory_limit / 4};
    queuecore::owning::Group<Id, Queue> group{memory};
    std::multimap<std::int64_t, Task> events;
    std::vector<Id> delivered;
    std::int64_t now = 0, peak_bytes = 0;
};

using WritePath = void (Broker::*)(Queue&, const Task&);

} // namespace manual_advice

#endif
