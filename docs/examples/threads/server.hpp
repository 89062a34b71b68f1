// Persistent queues for a multi-threaded server. Any thread may call the server, except from one of its callbacks.
// broker/queue.hpp adds deduplication, purging and the removal of queues.
//
// Invariants:
// 1. The group's lock guards the queues and their consumers. Nothing blocks under it.
// 2. A message gets its sequence, is pushed and is submitted to the writer under one lock, so all three orders agree.
// 3. The write budget counts only unfinished writes, so producers wait for the store, but never for a consumer's memory.
// 4. Deletes have their own writer, so they can free a full store while an insert is being retried.
// 5. A message counts against its queue's prefetch until it is deleted from the store, which bounds pending deletes.
// 6. A message in flight may have no body in memory, so its row stays in the store until it is acknowledged.
#ifndef EXAMPLE_THREADS_SERVER_HPP
#define EXAMPLE_THREADS_SERVER_HPP

#include "../store/message_store.hpp"
#include "../store/writer.hpp"
#include <queuecore/read_pool.hpp>
#include <queuecore/shared_group.hpp>

namespace owning = queuecore::owning;

/// One subscription of a connection. Create a new one for each call of subscribe(), and then leave it to the server.
struct Consumer {
    std::size_t credit; ///< Initially the prefetch window, which must be finite.
    /// Runs under the group's lock, so it only hands the message to the connection's thread. It must not throw.
    std::function<void(std::uint64_t sequence, const Body& body)> send;
    qc_queue_id queue = 0;
};

class Server {
  public:
    /// Recovers the queues in the store. Unfinished writes use up to `write_budget` bytes in addition to `memory`.
    /// Once `release_percent` of the memory limit is in use, the bodies of sent messages are released.
    // [create]
    Server(MessageStore& store, const queuecore::Usage& memory, std::size_t write_budget,
           std::chrono::milliseconds read_timeout, int release_percent = 50)
        : store_(store), release_percent_(release_percent), write_budget_(write_budget),
          reads_(MessageStore::readers, read_timeout, [&store](std::size_t worker) { store.interrupt(worker); }),
          shared_(memory, serve, [this] { loop_.post([this] { shared_.poll(); }); }) {
        shared_.with([](Group& group) { group.set_max_reads(4 * MessageStore::readers); });
        for (const auto& stored : store.last_sequences()) {
            shared_.with([&](Group& group) { open(group, stored.first, stored.second); });
        }
        loop_.start_timer([this] {
            if (!shared_.tick().empty()) log_error("dispatch", "unexpected exception");
        });
    }
    // [create]

    /// To shut down, call this, join the threads that call the server, and destroy it. Every publish gets its outcome.
    void unblock_producers() { write_budget_.stop(); }
    ~Server() {
        shared_.with([this](Group& group) { // the remaining writes and deletes must not cause deliveries
            for (const auto& queue : queues_) group.store(queue.second)->consumer = nullptr;
        });
        loop_.stop();
    }

    /// Blocks while the write budget is full, so read the client's acknowledgements on another thread. An event loop
    /// uses admit_async instead, as in broker/queue.hpp. `confirm` runs on any thread, and must not block or throw.
    // [publish]
    void publish(const std::string& name, const Body& body, const Confirm& confirm) {
        if (write_budget_.admit(size_of(body)) != QC_OK) return confirm(Outcome::unknown);
        const auto admitted = std::make_shared<queuecore::Reservation>(write_budget_.adopt(size_of(body)));
        shared_.with([&](Group& group) {
            const qc_queue_id id = open(group, name);
            const std::uint64_t sequence = ++group.store(id)->last_sequence;
            group.push(id, sequence, size_of(body), body, owning::Write::uncommitted);
            const auto insert = [this, name, sequence, body] { store_.insert(name, sequence, body); };
            inserts_.submit(insert, [this, id, sequence, admitted, confirm](Outcome outcome) {
                shared_.with([&](Group& locked) {
                    if (outcome == Outcome::stored) locked.committed(id, sequence);
                    else locked.aborted(id, sequence);
                });
                admitted->release();
                confirm(outcome);
            });
        });
    }
    // [publish]

    /// Replaces the queue's consumer. Unacknowledged messages are redelivered.
    // [takeover]
    void subscribe(const std::string& name, const std::shared_ptr<Consumer>& consumer) {
        shared_.with([&](Group& group) {
            const qc_queue_id id = consumer->queue = open(group, name);
            group.store(id)->consumer = consumer;
            group.requeue_all(id);
            serve(group, id, *group.store(id));
        });
    }
    // [takeover]

    void unsubscribe(const Consumer& consumer) {
        shared_.with([&](Group& group) {
            if (!is_subscribed(group, consumer)) return;
            group.consumers_left(consumer.queue);
            group.store(consumer.queue)->consumer = nullptr;
        });
    }

    /// Call it when a message's socket write has completed, so that a consumer that hangs holds little memory. A late
    /// call is harmless.
    void on_sent(const Consumer& consumer, std::uint64_t sequence) {
        shared_.with([&](Group& group) {
            if (!is_subscribed(group, consumer)) return;
            const qc_queue_id id = consumer.queue;
            if (group.usage(id)->is_under_pressure(release_percent_)) group.release_body(id, sequence);
        });
    }

    /// If the server crashes before the delete, the message is redelivered after the restart.
    // [acknowledge]
    void acknowledge(const Consumer& consumer, std::uint64_t sequence) {
        shared_.with([&](Group& group) {
            if (!is_subscribed(group, consumer) || group.ack(consumer.queue, sequence) != owning::Settled::done) return;
            Queue& queue = *group.store(consumer.queue);
            queue.consumer->credit += 1;
            queue.pending_deletes += 1; // serve() withholds this much credit
            const auto erase = [this, name = queue.name, sequence] { store_.erase(name, sequence, sequence); };
            deletes_.submit(erase, [this, id = consumer.queue](Outcome) {
                shared_.with([&](Group& locked) {
                    locked.store(id)->pending_deletes -= 1;
                    serve(locked, id, *locked.store(id));
                });
            });
        });
    }
    // [acknowledge]

  private:
    struct Queue {
        void read(owning::Page<Body>& page) {
            reader.submit(page, [&store = store, name = name](auto& rows, std::size_t worker) {
                store.read(worker, name, rows);
            });
        }

        std::string name;
        std::uint64_t last_sequence;
        MessageStore& store;
        owning::ReadPool::Reader reader;
        std::shared_ptr<Consumer> consumer{};
        std::size_t pending_deletes = 0; // including those of earlier consumers
    };
    using Group = owning::Group<Body, Queue>;

    static void serve(Group& group, qc_queue_id id, Queue& queue) {
        if (!queue.consumer || queue.consumer->credit <= queue.pending_deletes) return;
        try {
            group.pull(id, queue.consumer->credit - queue.pending_deletes, [&](const owning::Delivery<Body>& message) {
                queue.consumer->send(message.sequence, message.body);
                queue.consumer->credit -= 1;
            });
        } catch (const std::exception& error) { // a DatabaseError, QC_ERR_TIMEOUT or QC_ERR_STORE
            log_error("read", error.what());    // no message is lost, and the group reads the page again
        }
    }

    // Creates the queue if it does not exist.
    qc_queue_id open(Group& group, const std::string& name, std::uint64_t last_stored = 0) {
        if (const auto found = queues_.find(name); found != queues_.end()) return found->second;
        const auto queue = std::make_shared<Queue>(Queue{name, last_stored, store_, owning::ReadPool::Reader(reads_)});
        const qc_queue_id id = group.add_queue(queue);
        group.open(id, 1, last_stored);
        return queues_[name] = id;
    }

    // A consumer that has lost its queue is ignored, because its successor may have the same message in flight.
    // [takeover]
    static bool is_subscribed(const Group& group, const Consumer& consumer) {
        return group.contains(consumer.queue) && group.store(consumer.queue)->consumer.get() == &consumer;
    }
    // [takeover]

    // Members are destroyed from the bottom up: the inserts finish, then the deletes, and then the reads are cancelled.
    MessageStore& store_;
    const int release_percent_;
    std::map<std::string, qc_queue_id> queues_;
    queuecore::Usage write_budget_; // not a child of the memory tracker
    EventLoop loop_;
    owning::ReadPool reads_;
    owning::SharedGroup<Body, Queue> shared_;
    Writer deletes_, inserts_;
};

#endif
