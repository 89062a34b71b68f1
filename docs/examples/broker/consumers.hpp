// Delivers messages to competing consumers, and deletes those that they acknowledge.
//
// Invariants:
// 1. Every message in flight is in the `unacknowledged` of exactly one consumer. It may have no body in memory, so its
//    row stays in the store until it is acknowledged or expires.
// 2. A queue's `turns` has exactly its consumers with credit, and its `credit` is their total.
// 3. Nothing is delivered at `max_pending_deletes`, so the pending deletes never exceed that plus all prefetch windows.
#ifndef EXAMPLE_BROKER_CONSUMERS_HPP
#define EXAMPLE_BROKER_CONSUMERS_HPP

#include "core.hpp"

namespace example {

/// Calls for a consumer that has left, or for a message that it does not hold, are ignored.
class Consumers {
  public:
    static constexpr std::size_t default_prefetch = 100, max_prefetch = 65'535;

    explicit Consumers(Core& core) : core_(core) {}

    /// The consumer has at most `prefetch` unacknowledged messages; 0 selects the default. Returns 0 if the queue was
    /// deleted.
    ConsumerId subscribe(qc_queue_id queue_id, std::size_t prefetch, Deliver deliver) {
        const auto queue = core_.find(queue_id);
        if (!queue) return 0;
        prefetch = prefetch == 0 ? default_prefetch : std::min(prefetch, max_prefetch);
        const auto consumer = std::make_shared<Consumer>(Consumer{++last_id_, queue_id, prefetch, std::move(deliver)});
        consumers_[consumer->id] = queue->consumers[consumer->id] = consumer;
        queue->turns.push_back(consumer);
        queue->credit += prefetch;
        make_due(*queue);
        return consumer->id;
    }

    void unsubscribe(ConsumerId id) {
        const auto removed = consumers_.extract(id);
        const auto queue = removed ? core_.find(removed.mapped()->queue) : nullptr;
        if (!queue) return;
        const std::shared_ptr<Consumer>& consumer = removed.mapped();
        queue->consumers.erase(id);
        queue->turns.erase(std::remove(queue->turns.begin(), queue->turns.end(), consumer), queue->turns.end());
        queue->credit -= consumer->credit();
        if (queue->consumers.empty()) return core_.group.consumers_left(queue->id); // requeues all messages in flight
        for (const auto& message : consumer->unacknowledged) core_.group.requeue(queue->id, message.first);
        make_due(*queue);
    }

    /// Call it when a message's socket write has completed, so that a consumer that hangs holds little memory.
    // [sent]
    void on_sent(ConsumerId id, std::uint64_t sequence) {
        const auto consumer = consumers_.find(id);
        if (consumer == consumers_.end() || consumer->second->unacknowledged.count(sequence) == 0) return;
        const qc_queue_id queue = consumer->second->queue;
        if (core_.group.usage(queue)->is_under_pressure(core_.options.release_percent)) {
            core_.group.release_body(queue, sequence);
        }
    }
    // [sent]

    // [acknowledge]
    void acknowledge(ConsumerId id, std::uint64_t sequence) {
        const auto [queue, disk_bytes] = return_credit(id, sequence);
        if (!queue || core_.group.ack(queue->id, sequence) != owning::Settled::done) return; // it may have expired
        if (core_.is_stopping) return; // it is redelivered after the restart
        pending_deletes_ += 1;
        const auto on_done = [this](const auto& erase, Outcome outcome) {
            pending_deletes_ -= 1;
            if (outcome == Outcome::stored) core_.disk.release(erase.disk_bytes);
        };
        // An expiry may be deleting the same row. Only the store can then tell whether this delete has freed anything.
        if (queue->removals == 0) core_.writer.submit(Erase{queue->number, sequence, disk_bytes}, on_done);
        else core_.writer.submit(EraseSlice{queue->number, sequence, sequence}, on_done);
    }

    void reject(ConsumerId id, std::uint64_t sequence) {
        if (const auto queue = return_credit(id, sequence).first) core_.group.requeue(queue->id, sequence);
    }
    // [acknowledge]

    std::size_t pending_deletes() const { return pending_deletes_; }

    // ---- The other parts of the broker call these.

    // [serve]
    /// Serves one queue. Returns false if there is nothing to do, which also arms the group's wake-up callback.
    bool serve_next() {
        while (const auto ready = core_.group.next_ready()) make_due(*ready.store);
        if (due_.empty() || core_.is_stopping || pending_deletes_ >= core_.options.max_pending_deletes) return false;
        const auto queue = core_.find(due_.front());
        due_.pop_front();
        if (!queue) return true;
        queue->is_due = false;
        try {
            core_.group.pull(queue->id, queue->credit, [&](const auto& message) { return deliver(*queue, message); });
        } catch (const std::exception& error) { // a store read has failed, and the group will retry it
            log_error("read", error.what());
        }
        return true;
    }
    // [serve]

    /// Call it when the queue is deleted.
    void forget(Queue& queue) {
        for (const auto& consumer : std::exchange(queue.consumers, {})) consumers_.erase(consumer.first);
        queue.turns.clear();
    }

  private:
    // [serve]
    owning::Flow deliver(Queue& queue, const owning::Delivery<Body>& message) {
        const std::shared_ptr<Consumer> consumer = std::move(queue.turns.front());
        queue.turns.pop_front();
        queue.credit -= 1;
        consumer->unacknowledged.emplace(message.sequence, disk_size_of(message.body));
        if (consumer->credit() > 0) queue.turns.push_back(consumer);
        try {
            consumer->deliver(message);
        } catch (const std::exception& error) {
            log_error("delivery", error.what());
            unsubscribe(consumer->id);
        }
        return queue.turns.empty() ? owning::Flow::stop : owning::Flow::go_on;
    }
    // [serve]

    // Returns the queue and the message's size on disk, or no queue if the consumer does not hold the message.
    std::pair<std::shared_ptr<Queue>, std::uint64_t> return_credit(ConsumerId id, std::uint64_t sequence) {
        const auto found = consumers_.find(id);
        if (found == consumers_.end()) return {};
        const std::shared_ptr<Consumer>& consumer = found->second;
        const auto message = consumer->unacknowledged.extract(sequence);
        if (!message) return {};
        auto queue = core_.group.store(consumer->queue);
        if (consumer->credit() == 1) queue->turns.push_back(consumer);
        queue->credit += 1;
        make_due(*queue);
        return {std::move(queue), message.mapped()};
    }

    // The pull follows when the event has ended, so that many acknowledgements share one.
    void make_due(Queue& queue) {
        if (queue.credit > 0 && !std::exchange(queue.is_due, true)) due_.push_back(queue.id);
    }

    Core& core_;
    std::map<ConsumerId, std::shared_ptr<Consumer>> consumers_;
    std::deque<qc_queue_id> due_;
    std::size_t pending_deletes_ = 0;
    ConsumerId last_id_ = 0;
};

} // namespace example

#endif
