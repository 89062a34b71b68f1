// Takes messages from producers: applies backpressure, filters duplicates, stores the messages and confirms them.
//
// Invariants:
// 1. A producer's messages are accepted in the order in which it sent them, and only the oldest one waits for anything.
// 2. One call numbers a message, pushes it and submits its write, so all three orders agree.
// 3. The write budget counts a message until its write has an outcome, and the disk quota until it is deleted. The
//    budget also counts a publish that needs no write while its confirm has to wait, so that those are bounded too.
// 4. A publish gets its outcome only from the deduplicator's answer, and each call that can produce answers is followed by
//    send_answers(). A duplicate of a pending write thus waits for that write, but does not hold back later messages.
#ifndef EXAMPLE_BROKER_PRODUCERS_HPP
#define EXAMPLE_BROKER_PRODUCERS_HPP

#include "deduplication.hpp"
#include "delivered_body.hpp"
#include "ticket.hpp"

namespace example {

/// It is never reused, so a late event from a closed connection cannot affect another producer.
using ProducerId = std::uint64_t;

class Producers {
  public:
    Producers(Core& core, Deduplication& deduplication) : core_(core), deduplication_(deduplication) {}

    /// Registers a connection. `resume` runs as an event of its own when the connection may publish again.
    /// Returns 0 if the broker has stopped; publishes then get the outcome `unknown`.
    ProducerId add(EventLoop::Task resume, Role role = Role::producer) {
        if (core_.is_stopping) return 0;
        producers_.emplace(++last_id_, Producer{std::move(resume), role});
        return last_id_;
    }

    /// `confirm` runs exactly once, on the loop, after those of the producer's earlier publishes. It may call the
    /// broker, and must not throw.
    ///
    /// If this returns false, stop reading publishes from the connection until `resume` runs. You may still pass on those
    /// that you have already read, and must keep reading its acknowledgements. Once the broker has stopped, `resume` never
    /// runs.
    ///
    /// The `Body` of a delivery is never a duplicate, so a consumer can pass it on to a retry or dead-letter queue, and
    /// back. Any other body is a duplicate if its queue has stored the same ID within the window.
    bool publish(ProducerId id, qc_queue_id queue_id, Body body, Confirm confirm) {
        const auto producer = producers_.find(id);
        if (producer == producers_.end()) { // it was removed, so no client depends on the order
            core_.answer(std::move(confirm), Outcome::unknown);
            return false;
        }
        const auto queue = core_.find(queue_id);
        const Ticket ticket(producer->second.line, std::move(confirm));
        const bool has_key = !body->id.empty() && !was_delivered(body);
        const qc_key key = queue && has_key ? deduplication_.key_of(*queue, body->id) : qc_key{};
        const qc_dedup_publish handle = deduplication_.arrive(key, id, {ticket, queue_id});
        std::deque<Publish>& held = producer->second.held;
        Publish& publish = held.emplace_back(Publish{queue_id, std::move(body), ticket, handle, has_key});
        if (core_.is_stopping) {
            drop_held(producer->second);
            return false;
        }
        if (!handle.needs_backpressure) publish.body = nullptr;
        else if (!queue || disk_size_of(publish.body) > core_.store.limits.max_message_bytes) reject(publish, Outcome::rejected);
        send_answers(Outcome::unknown);
        return held.size() == 1 && advance(id, producer->second);
    }

    /// Call it when the connection closes. Its waiting messages are dropped, and their outcome is `unknown`.
    void remove(ProducerId id) {
        if (auto removed = producers_.extract(id)) drop_held(removed.mapped());
    }

    // ---- The other parts of the broker call these.

    /// Rejects the messages that wait for a deleted queue. Only a wait for the disk quota might not end by itself.
    void after_deletion(qc_queue_id queue) {
        if (!core_.disk.for_producers.is_full()) return;
        for (auto& [id, producer] : producers_) {
            const bool is_affected = producer.request && producer.held.front().queue == queue;
            if (is_affected && producer.tracker->cancel(*producer.request)) continue_with(id);
        }
    }

    /// Resumes the producers that wait at max_ids. Call it after the deduplicator has ticked.
    void on_timer() {
        for (const ProducerId id : std::exchange(waiting_for_ids_, {})) {
            if (producers_.contains(id) && !core_.is_stopping) continue_with(id);
        }
    }

    void stop() {
        for (auto& producer : producers_) drop_held(producer.second);
    }

  private:
    struct Publish {
        qc_queue_id queue;
        Body body; // null once only its confirm remains
        Ticket ticket;
        qc_dedup_publish handle;
        bool has_key;
        queuecore::Reservation disk{}, disk_mirror{}, budget{};
    };

    struct Producer {
        EventLoop::Task resume;
        Role role;
        std::deque<Publish> held{};
        std::shared_ptr<Ticket::Line> line = std::make_shared<Ticket::Line>();
        queuecore::Usage* tracker = nullptr; // at which the oldest message has made `request`
        std::optional<queuecore::Usage::Request> request{};
    };

    static constexpr std::uint64_t budget_for_confirm = 256; // its ticket and its callbacks
    static std::uint64_t budget_for(const Body& body) { return size_of(body) + sizeof(Change); }

    // `failure` is the outcome of any publish that the last call has rejected.
    void send_answers(Outcome failure) {
        while (const auto answer = deduplication_.next_answer()) {
            const auto& [ticket, queue] = answer->reply;
            if (!answer->is_stored) ticket.answer(core_, answer->is_refused ? Outcome::unknown : failure);
            else ticket.answer(core_, core_.group.contains(queue) ? Outcome::stored : Outcome::rejected); // or deleted with its queue
        }
    }

    // Returns false if the message needs no write, because it is a duplicate.
    bool write(Queue& queue, Publish& publish) {
        bool is_submitted = false;
        deduplication_.begin_write(publish.handle, [&](const qc_dedup_write& pending) {
            accept(queue, publish, pending);
            is_submitted = true;
        });
        publish.body = nullptr;
        send_answers(Outcome::unknown);
        return is_submitted;
    }

    // A publish that already has an outcome keeps it.
    void reject(Publish& publish, Outcome outcome) {
        deduplication_.reject(publish.handle);
        publish.body = nullptr;
        send_answers(outcome);
    }

    void drop_held(Producer& producer) {
        if (producer.request) producer.tracker->cancel(*producer.request); // if it is too late, admit() cleans up
        producer.request.reset();
        for (Publish& publish : producer.held) reject(publish, Outcome::unknown);
        producer.held.clear();
    }

    // Handles the producer's messages in order. Returns false if one has to wait, and starts again with it afterwards.
    bool advance(ProducerId id, Producer& producer) {
        for (; !producer.held.empty(); producer.held.pop_front()) {
            Publish& next = producer.held.front();
            const auto queue = core_.find(next.queue);
            if (!queue) reject(next, Outcome::rejected);
            if (next.ticket.has_outcome()) next.body = nullptr; // another copy has been stored during a wait

            if (next.body && !(admit_id(id, next) && admit_write(id, producer))) return false;
            const bool is_submitted = next.body && write(*queue, next);
            if (!is_submitted && !admit_confirm(id, producer)) return false;
        }
        return true;
    }

    // At max_ids, a new ID waits for an old one to expire. That can take a whole window, so it holds no bytes meanwhile.
    bool admit_id(ProducerId id, Publish& publish) {
        if (!publish.has_key || deduplication_.stats().room > 0) return true;
        for (auto* admitted : {&publish.disk, &publish.disk_mirror, &publish.budget}) admitted->release();
        waiting_for_ids_.push_back(id);
        return false;
    }

    // The quota comes first, so that a full disk does not tie up the budget.
    bool admit_write(ProducerId id, Producer& producer) {
        Publish& next = producer.held.front();
        if (!admit(id, producer, core_.disk.gate(producer.role), disk_size_of(next.body), &Publish::disk)) return false;
        if (!next.disk_mirror) next.disk_mirror = core_.disk.mirror(producer.role, next.disk.bytes());
        return admit(id, producer, core_.write_budget, budget_for(next.body), &Publish::budget);
    }

    // For a publish that needs no write. Only its confirm may have to wait, so the producer's later messages can still
    // join the same commit as its original.
    bool admit_confirm(ProducerId id, Producer& producer) {
        Publish& next = producer.held.front();
        next.disk.release();
        next.disk_mirror.release();
        if (!next.ticket.is_confirmed() && !admit(id, producer, core_.write_budget, budget_for_confirm, &Publish::budget)) return false;
        next.budget.shrink_to(budget_for_confirm);
        next.ticket.keep(std::move(next.budget));
        return true;
    }

    // Returns true once the oldest message's `slot` holds the bytes. Otherwise, continue_with() runs when it does.
    bool admit(ProducerId id, Producer& producer, queuecore::Usage& tracker, std::uint64_t bytes, queuecore::Reservation Publish::* slot) {
        queuecore::Reservation& admitted = producer.held.front().*slot;
        if (!admitted && tracker.try_admit(bytes)) admitted = tracker.adopt(bytes);
        if (admitted) return true;
        producer.tracker = &tracker;
        producer.request = tracker.admit_async(bytes, [this, id, &tracker, bytes, slot](qc_status status) {
            if (status != QC_OK) return; // only a stopped tracker fails, and this broker cancels its requests instead
            core_.post([this, id, &tracker, bytes, slot] {
                queuecore::Reservation granted = tracker.adopt(bytes);
                const auto waiting = producers_.find(id);
                if (waiting == producers_.end() || core_.is_stopping) return; // releases the bytes
                waiting->second.held.front().*slot = std::move(granted);
                continue_with(id);
            });
        });
        return false;
    }

    void continue_with(ProducerId id) {
        Producer& producer = producers_.at(id);
        producer.request.reset();
        if (!advance(id, producer)) return;
        core_.post([this, id] {
            const auto found = producers_.find(id);
            if (found == producers_.end() || !found->second.held.empty() || core_.is_stopping) return;
            const EventLoop::Task resume = found->second.resume; // a copy, because it may remove the producer
            if (resume) resume();
        });
    }

    void accept(Queue& queue, Publish& publish, const qc_dedup_write& pending) {
        const std::uint64_t sequence = ++queue.last_sequence;
        core_.last_sequence = std::max(core_.last_sequence, sequence);
        core_.group.push(queue.id, sequence, size_of(publish.body), publish.body, owning::Write::uncommitted);
        // The bytes stay counted, until finish() or the message's delete releases them.
        for (auto* admitted : {&publish.disk, &publish.disk_mirror, &publish.budget}) admitted->detach();
        core_.store_name(queue);
        const auto key = publish.has_key ? std::optional(pending.key) : std::nullopt;
        auto on_done = [this, id = queue.id, pending](const Insert& insert, Outcome outcome) { finish(id, insert, pending, outcome); };
        core_.writer.submit(Insert{queue.number, sequence, std::move(publish.body), key}, std::move(on_done));
    }

    void finish(qc_queue_id id, const Insert& insert, const qc_dedup_write& pending, Outcome outcome) {
        core_.write_budget.decrease(budget_for(insert.body));
        if (outcome != Outcome::stored) core_.disk.release(disk_size_of(insert.body));
        if (const auto queue = core_.find(id)) {
            queue->last_committed = insert.sequence;
            if (outcome == Outcome::stored) core_.group.committed(id, insert.sequence);
            else core_.group.aborted(id, insert.sequence);
        }
        // After `unknown`, the message may be in the store. But the broker has then stopped, and accepts no retry.
        if (outcome == Outcome::stored) deduplication_.stored(pending);
        else deduplication_.reject(pending);
        send_answers(outcome); // the publisher confirms
    }

    Core& core_;
    Deduplication& deduplication_;
    std::map<ProducerId, Producer> producers_;
    std::vector<ProducerId> waiting_for_ids_;
    ProducerId last_id_ = 0;
};

} // namespace example

#endif
