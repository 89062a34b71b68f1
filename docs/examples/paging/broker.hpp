// The broker that docs/cursor.md builds step by step: durable queues on one event loop, each with one consumer.
// broker/queue.hpp adds purging and deduplication.
//
// Invariants:
// 1. Only tasks passed to post(), and the timer, use the group and the queues. Both end by serving the ready queues.
// 2. One task numbers a message, pushes it and submits its write, so all three orders agree.
// 3. The write budget counts a message from its admission until its write has an outcome.
// 4. A message counts against its queue's prefetch until it is deleted from the store, which bounds the pending deletes.
// 5. A message in flight may have no body in memory, so its row stays until it is acknowledged or removed.
#ifndef EXAMPLE_PAGING_BROKER_HPP
#define EXAMPLE_PAGING_BROKER_HPP

#include "../store/message_store.hpp"
#include "../store/writer.hpp"
#include <queuecore/read_pool.hpp>

#include <set>

namespace owning = queuecore::owning;

// [queue]
using Consumer = std::function<void(const owning::Delivery<Body>&)>; // must not block, throw or call the broker

struct Queue {
    void read(owning::Page<Body>& page) {
        reader.submit(page, [&store = store, name = name](owning::Page<Body>& rows, std::size_t worker) {
            store.read(worker, name, rows); // runs on a thread of the pool
        });
    }

    std::string name;
    MessageStore& store;
    owning::ReadPool::Reader reader;
    Consumer consumer{};
    std::size_t prefetch = 0;
    std::set<std::uint64_t> unacknowledged{};
    std::size_t pending_deletes = 0;
};
// [queue]

class Broker {
  public:
    Broker(MessageStore& messages, std::size_t memory_limit, std::size_t write_budget_bytes, int release_at = 50)
        : store(messages), memory(memory_limit), release_percent(release_at), write_budget(write_budget_bytes) {
        recover();
        start();
    }

    // [shutdown]
    ~Broker() { // other threads of your broker no longer post events
        loop.call([this] {
            is_stopping = true;
            write_budget.stop(); // waiting producers get Outcome::unknown
        });
        loop.call([] {}); // lets admitted messages reach the writer
        inserts.stop();   // waits for the submitted writes
        loop.call([] {}); // sends their confirms
        deletes.stop();
        loop.stop();
        pool.stop(); // cancels the running queries, and waits until they return
    }
    // [shutdown]

    // [loop]
    // Any thread may call post(). All other methods run on the loop, inside an event.
    void post(const EventLoop::Task& event) {
        loop.post([this, event] {
            event();
            serve_ready_queues();
        });
    }
    // [loop]

    // [open]
    // Returns the queue with this name, and creates it if necessary.
    qc_queue_id open_queue(const std::string& name, std::uint64_t last_stored = 0) {
        if (const auto found = queues.find(name); found != queues.end()) return found->second;
        const auto queue = std::make_shared<Queue>(Queue{name, store, owning::ReadPool::Reader(pool)});
        const qc_queue_id id = group.add_queue(queue);
        group.open(id, 1, last_stored); // the range of stored messages; 0 means that there are none
        last_sequence = std::max(last_sequence, last_stored);
        return queues[name] = id;
    }
    // [open]

    // [publish]
    // The connection holds back this producer's next message until `resume` is called.
    void publish(qc_queue_id id, const Body& body, const Confirm& confirm, const EventLoop::Task& resume) {
        if (is_stopping) return confirm(Outcome::unknown);
        write_budget.admit_async(size_of(body), [this, id, body, confirm, resume](qc_status status) {
            post([this, id, body, confirm, resume, status] {
                if (status != QC_OK) return confirm(Outcome::unknown); // the broker is shutting down
                accept(id, body, confirm);
                resume();
            });
        });
    }
    // [publish]

    // [serve]
    void subscribe(qc_queue_id id, std::size_t prefetch, Consumer consumer) {
        if (!group.contains(id)) return;
        Queue& queue = *group.store(id);
        if (queue.consumer) unsubscribe(id);
        queue.consumer = std::move(consumer);
        queue.prefetch = prefetch;
        serve(id, queue);
    }
    // [serve]

    // [sent]
    // The connection posts this when a message's socket write has completed. A late call is harmless.
    void on_sent(qc_queue_id id, std::uint64_t sequence) {
        if (!group.contains(id)) return;
        if (group.usage(id)->is_under_pressure(release_percent)) group.release_body(id, sequence);
    }
    // [sent]

    // [acknowledge]
    void acknowledge(qc_queue_id id, std::uint64_t sequence) {
        if (!group.contains(id)) return;
        Queue& queue = *group.store(id);
        if (queue.unacknowledged.erase(sequence) == 0) return; // repeated or late
        group.ack(id, sequence);
        queue.pending_deletes += 1;
        const auto erase = [this, name = queue.name, sequence] { store.erase(name, sequence, sequence); };
        deletes.submit(erase, [this, id](Outcome) {
            post([this, id] {
                if (!group.contains(id)) return;
                group.store(id)->pending_deletes -= 1;
                serve(id, *group.store(id));
            });
        });
    }

    void reject(qc_queue_id id, std::uint64_t sequence) {
        if (!group.contains(id)) return;
        Queue& queue = *group.store(id);
        if (queue.unacknowledged.erase(sequence) == 0) return;
        group.requeue(id, sequence);
        serve(id, queue);
    }
    // [acknowledge]

    // [unsubscribe]
    void unsubscribe(qc_queue_id id) {
        if (!group.contains(id)) return;
        Queue& queue = *group.store(id);
        queue.consumer = nullptr;
        queue.unacknowledged.clear();
        group.consumers_left(id); // requeues all messages in flight
    }
    // [unsubscribe]

    // [expire]
    // The message's write must have completed.
    void expire(qc_queue_id id, std::uint64_t sequence) {
        if (!group.contains(id)) return;
        const auto erase = [this, name = group.store(id)->name, sequence] { store.erase(name, sequence, sequence); };
        deletes.submit(erase, [this, id, sequence](Outcome outcome) {
            post([this, id, sequence, is_erased = outcome == Outcome::stored] {
                if (is_erased && group.contains(id)) group.remove_message(id, sequence);
            });
        });
    }

    // Until the outcome is `stored`, a restart can bring the queue back.
    void delete_queue(const std::string& name, const Confirm& confirm) {
        if (const auto queue = queues.extract(name)) group.remove_queue(queue.mapped()); // no further reads start
        const auto erase = [this, name, last = last_sequence] { store.erase(name, 1, last); };
        deletes.submit(erase); // can free a full store
        // Erase again behind the queue's unfinished writes.
        inserts.submit(erase, [this, confirm](Outcome outcome) { post([confirm, outcome] { confirm(outcome); }); });
    }
    // [expire]

  private:
    // [open]
    void recover() { // before the loop starts
        for (const auto& [name, last_stored] : store.last_sequences()) open_queue(name, last_stored);
    }
    // [open]

    // [loop]
    void start() {
        group.set_max_reads(4 * MessageStore::readers); // further queues wait without reserving memory
        group.on_signal([this] { post([] {}); });       // the wake-up callback
        loop.start_timer([this] {                       // every 10 ms
            group.tick();
            serve_ready_queues();
        });
    }

    void serve_ready_queues() {
        while (const auto ready = group.next_ready()) serve(ready.queue, *ready.store);
    }
    // [loop]

    // [accept]
    void accept(qc_queue_id id, const Body& body, const Confirm& confirm) {
        // The reservation releases the admitted bytes on every path, including exceptions.
        const auto admitted = std::make_shared<queuecore::Reservation>(write_budget.adopt(size_of(body)));
        if (!group.contains(id)) return confirm(Outcome::rejected); // the queue was deleted while the producer waited
        const std::string name = group.store(id)->name;
        const std::uint64_t sequence = ++last_sequence;
        group.push(id, sequence, size_of(body), body, owning::Write::uncommitted);

        const auto insert = [this, name, sequence, body] { store.insert(name, sequence, body); };
        inserts.submit(insert, [this, id, sequence, admitted, confirm](Outcome outcome) {
            post([this, id, sequence, admitted, confirm, outcome] {
                admitted->release();
                if (!group.contains(id)) return confirm(Outcome::rejected); // delete_queue() erases the message
                if (outcome == Outcome::stored) group.committed(id, sequence);
                else group.aborted(id, sequence);
                confirm(outcome); // the publisher confirm
            });
        });
    }
    // [accept]

    // [serve]
    void serve(qc_queue_id id, Queue& queue) {
        const std::size_t used = queue.unacknowledged.size() + queue.pending_deletes;
        if (!queue.consumer || is_stopping || used >= queue.prefetch) return;
        const std::size_t credit = queue.prefetch - used;
        try {
            group.pull(id, credit, [&](const owning::Delivery<Body>& message) {
                queue.unacknowledged.insert(message.sequence);
                queue.consumer(message);
            });
        } catch (const std::exception& error) { // a store read has failed, and the group will retry it
            log_error("read", error.what());
        }
    }
    // [serve]

    // [members]
    MessageStore& store;
    EventLoop loop;                // outlives the members below, which post to it
    queuecore::Usage memory;       // limits cached and unacknowledged messages
    const int release_percent;     // on_sent() releases bodies once this percentage of `memory` is in use
    queuecore::Usage write_budget; // limits unfinished writes; it is not a child of `memory`
    owning::ReadPool pool{MessageStore::readers, std::chrono::seconds(10),          // workers, query timeout
                          [this](std::size_t worker) { store.interrupt(worker); }}; // cancels an overdue query
    owning::Group<Body, Queue> group{memory};
    std::map<std::string, qc_queue_id> queues;
    std::uint64_t last_sequence = 0; // of all queues, so that a late delete cannot hit a recreated queue
    bool is_stopping = false;
    Writer deletes, inserts; // a thread each
    // [members]
};

#endif
