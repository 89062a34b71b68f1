// The state of one queue and its consumers. The group calls this object the queue's store.
#ifndef EXAMPLE_BROKER_QUEUE_HPP
#define EXAMPLE_BROKER_QUEUE_HPP

#include "../store/message_store.hpp"
#include <queuecore/read_pool.hpp>

#include <deque>
#include <map>

namespace example {

namespace owning = queuecore::owning;

/// Never 0 and never reused, so a late event from a closed connection cannot affect another consumer.
using ConsumerId = std::uint64_t;

/// Hands a message to the consumer's connection, without blocking. It may call the broker, and if it throws a
/// std::exception, the consumer is unsubscribed. A socket write that completes later must copy the `Body` pointer.
using Deliver = std::function<void(const owning::Delivery<Body>&)>;

struct Consumer {
    std::size_t credit() const { return prefetch - unacknowledged.size(); }

    ConsumerId id;
    qc_queue_id queue;
    std::size_t prefetch;
    Deliver deliver;
    /// The size on disk of each message by its sequence number, since a released message has no body to measure.
    std::map<std::uint64_t, std::uint64_t> unacknowledged{};
};

struct Queue {
    // [read]
    void read(owning::Page<Body>& page) {
        reader.submit(page, [&store = store, number = number](owning::Page<Body>& rows, std::size_t worker) {
            store.read(worker, number, rows); // runs on a thread of the pool
        });
    }
    // [read]

    MessageStore& store;
    owning::ReadPool::Reader reader;
    const std::string name;
    const QueueNumber number;
    const std::uint64_t first_sequence; ///< Distinguishes it from earlier queues with the same number.
    std::uint64_t last_sequence;        ///< Its messages are numbered consecutively, so the store can delete ranges.
    std::uint64_t last_committed;       ///< Writes finish in order, so exactly the later messages are uncommitted.
    bool is_stored = false;             ///< Its name is in the store, or on the way there.
    qc_queue_id id = 0;

    std::map<ConsumerId, std::shared_ptr<Consumer>> consumers{};
    std::deque<std::shared_ptr<Consumer>> turns{}; ///< The consumers that have credit, in round-robin order.
    std::size_t credit = 0;                        ///< Their total.
    bool is_due = false;                           ///< It is waiting for its turn to be served.
    std::size_t removals = 0;                      ///< Unfinished purges and expiries.
};

} // namespace example

#endif
