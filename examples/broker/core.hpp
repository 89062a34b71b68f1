// What all parts of the broker share. Only the event loop uses it.
#ifndef EXAMPLE_BROKER_CORE_HPP
#define EXAMPLE_BROKER_CORE_HPP

#include "../event_loop.hpp"
#include "../store/writer.hpp"
#include "disk_quota.hpp"
#include "options.hpp"
#include "pending_deletes.hpp"
#include "queue.hpp"

namespace example {

struct Core {
    /// Returns null if the queue was deleted.
    std::shared_ptr<Queue> find(qc_queue_id id) const { return group.contains(id) ? group.store(id) : nullptr; }

    /// Confirms once the current event has ended, so that a client's callback never finds the broker halfway through a
    /// change, and never recurses.
    void answer(Confirm confirm, Outcome outcome) {
        if (confirm) answers.emplace_back(std::move(confirm), outcome);
    }

    /// A queue reaches the store only with its first message, so unused temporary queues cost no writes.
    void store_name(Queue& queue) {
        if (std::exchange(queue.is_stored, true)) return;
        writer.submit(NameQueue{queue.number, queue.name, queue.first_sequence}, [](const NameQueue&, Outcome) {});
    }

    MessageStore& store;
    const Options options;
    const std::function<void(EventLoop::Task)> post;     ///< Any thread may call it.
    owning::Group<Body, Queue> group;                    // its parent tracker limits cached and unacknowledged messages
    Writer writer;                                       // a thread that commits batches of changes
    queuecore::Usage write_budget{options.write_budget}; // limits unfinished writes; it has no parent
    DiskQuota disk{options.disk_quota, store.capacity()};
    PendingDeletes pending_deletes{options.max_pending_deletes};
    owning::ReadPool pool{MessageStore::readers, options.read_timeout, [this](std::size_t worker) {
                              store.interrupt(worker); // cancels an overdue query
                          }};
    std::uint64_t last_sequence = 0; ///< The highest that any queue has ever used.
    bool is_stopping = false;        ///< Nothing more is submitted to the writer, or delivered.
    std::vector<std::pair<Confirm, Outcome>> answers{};
};

} // namespace example

#endif
