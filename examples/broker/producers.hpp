// Takes messages from producers: applies backpressure, filters duplicates, stores the messages and confirms them.
//
// Invariants:
// 1. A producer's messages are accepted in the order in which it sent them, and only the oldest one waits for anything.
// 2. One call numbers a durable message, pushes it and submits its write, so all three orders agree.
// 3. The write budget counts a message until its write has an outcome, and the disk quota until it is deleted. The
//    budget also counts a publish that needs no write while its confirm has to wait, so that those are bounded too.
// 4. A duplicate is confirmed only after its original has been stored, but does not hold back later messages.
#ifndef EXAMPLE_BROKER_PRODUCERS_HPP
#define EXAMPLE_BROKER_PRODUCERS_HPP

#include "deduplication.hpp"
#include "ticket.hpp"
#include "transients.hpp"

namespace example {

/// It is never reused, so a late event from a closed connection cannot affect another producer.
using ProducerId = std::uint64_t;

class Producers {
  public:
    Producers(Core& core, Deduplication& deduplication, Transients& transients, Deduplication& transient_ids)
        : core_(core), deduplication_(deduplication), transients_(transients), transient_ids_(transient_ids) {}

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
    /// runs, so close the connections from Options::on_failure.
    ///
    /// A transient message is `stored` as soon as it is in its queue, and is gone after a restart; see transients.hpp.
    bool publish(ProducerId id, qc_queue_id queue_id, Body body, Confirm confirm, Durability durability = Durability::durable) {
        const auto producer = producers_.find(id);
        if (producer == producers_.end()) { // it was removed, so no client depends on the order
            core_.answer(std::move(confirm), Outcome::unknown);
            return false;
        }
        std::deque<Publish>& held = producer->second.held;
        const bool is_transient = durability == Durability::transient;
        Publish& publish = held.emplace_back(Publish{queue_id, std::move(body), {producer->second.line, std::move(confirm)}, is_transient});
        if (core_.is_stopping) {
            drop_held(producer->second);
            return false;
        }
        const auto queue = core_.find(queue_id);
        if (queue) publish.key = ids_of(publish).key_of(*queue, publish.body->id);
        if (!queue || disk_size_of(publish.body) > core_.store.limits.max_message_bytes) {
            // The original may have been stored before the limit was lowered.
            if (original_of(publish) == Original::stored) decide_as_duplicate(publish);
            else decide(publish, Outcome::rejected);
        }
        if (held.size() == 1 && advance(id, producer->second)) return true;
        // The wait could outlast the deduplication window.
        if (original_of(publish) == Original::stored) decide_as_duplicate(publish);
        else if (publish.key) publish.is_copy_stored = ids_of(publish).watch(*publish.key);
        return false;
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

    void stop() {
        for (auto& producer : producers_) drop_held(producer.second);
    }

  private:
    using Original = Deduplication::Original;

    struct Publish {
        qc_queue_id queue;
        Body body; // null once it has an outcome
        Ticket ticket;
        bool is_transient;
        std::optional<qc_key> key{};
        std::optional<Outcome> outcome{}; // set if it needs no write
        queuecore::Reservation disk{}, disk_mirror{}, budget{};
        std::shared_ptr<const bool> is_copy_stored{}; // set if it has a key and has had to wait
    };

    struct Producer {
        EventLoop::Task resume;
        Role role;
        std::deque<Publish> held{};
        std::shared_ptr<Ticket::Line> line = std::make_shared<Ticket::Line>();
        queuecore::Usage* tracker = nullptr; // at which the oldest message has made `request`
        std::optional<queuecore::Usage::Request> request{};
        std::uint64_t spill_wait = 0; // for transient messages
    };

    static constexpr std::uint64_t budget_for_confirm = 256; // its ticket and its callbacks
    static std::uint64_t budget_for(const Body& body) { return size_of(body) + sizeof(Change); }

    static void decide(Publish& publish, Outcome outcome) {
        publish.outcome = outcome;
        publish.body = nullptr;
        publish.key.reset();
        publish.is_copy_stored = nullptr;
    }

    void decide_as_duplicate(Publish& publish) const {
        ids_of(publish).count_duplicate();
        decide(publish, Outcome::stored);
    }

    // With a shared history, a transient message could stand in for a durable one and then be lost, and a burst of them
    // could push out the durable IDs.
    Deduplication& ids_of(const Publish& publish) const { return publish.is_transient ? transient_ids_ : deduplication_; }

    Original original_of(const Publish& publish) const {
        if (publish.is_copy_stored && *publish.is_copy_stored) return Original::stored;
        return ids_of(publish).original_of(publish.key);
    }

    void drop_held(Producer& producer) {
        if (producer.request) producer.tracker->cancel(*producer.request); // if it is too late, admit() cleans up
        producer.request.reset();
        if (!producer.held.empty()) transients_.cancel_wait(producer.held.front().queue, producer.spill_wait);
        for (const Publish& publish : producer.held) publish.ticket.answer(core_, publish.outcome.value_or(Outcome::unknown));
        producer.held.clear();
    }

    // Handles the producer's messages in order. Returns false if one has to wait.
    bool advance(ProducerId id, Producer& producer) {
        for (; !producer.held.empty(); producer.held.pop_front()) {
            Publish& next = producer.held.front();
            const auto queue = core_.find(next.queue);
            const Original original = original_of(next); // again after every wait
            if (!queue && !next.outcome) decide(next, Outcome::rejected);
            else if (original == Original::stored) decide_as_duplicate(next);

            const bool is_new = !next.outcome && original == Original::none;
            if (is_new && next.is_transient && !accept_transient(id, producer, *queue)) return false;
            const bool needs_write = is_new && !next.is_transient;
            if (!(needs_write ? admit_write(id, producer) : admit_confirm(id, producer))) return false;
            if (needs_write) accept(*queue, next);
            else confirm_without_write(next);
        }
        return true;
    }

    // The quota comes first, so that a full disk does not tie up the budget.
    bool admit_write(ProducerId id, Producer& producer) {
        return admit_to_disk(id, producer) &&
               admit(id, producer, core_.write_budget, budget_for(producer.held.front().body), &Publish::budget);
    }

    bool admit_to_disk(ProducerId id, Producer& producer) {
        Publish& next = producer.held.front();
        if (!next.disk) next.budget.release(); // from admit_confirm(), if its original has failed since then
        if (!admit(id, producer, core_.disk.gate(producer.role), disk_size_of(next.body), &Publish::disk)) return false;
        if (!next.disk_mirror) next.disk_mirror = core_.disk.mirror(producer.role, next.disk.bytes());
        return true;
    }

    // Returns false if the oldest message has to wait. Otherwise it is in its queue, and only its confirm remains. It
    // counts against the disk quota from now on, so that a spill finds room.
    bool accept_transient(ProducerId id, Producer& producer, Queue& queue) {
        if (!admit_to_disk(id, producer)) return false;
        producer.spill_wait = transients_.admit(queue, [this, id] {
            if (producers_.count(id) != 0 && !core_.is_stopping) continue_with(id);
        });
        if (producer.spill_wait != 0) return false;
        Publish& next = producer.held.front();
        next.disk.detach();
        next.disk_mirror.detach();
        transients_.push(queue, next.body);
        if (next.key) transient_ids_.end_write(*next.key, transient_ids_.begin_write(*next.key), Outcome::stored);
        decide(next, Outcome::stored);
        return true;
    }

    bool admit_confirm(ProducerId id, Producer& producer) {
        Publish& next = producer.held.front();
        next.disk.release();
        next.disk_mirror.release();
        const bool is_confirmed_at_once = next.outcome && next.ticket.is_next();
        return is_confirmed_at_once || admit(id, producer, core_.write_budget, budget_for_confirm, &Publish::budget);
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

    // A duplicate of a pending write gets the outcome of that write. Only its confirm waits, so the producer's later
    // messages can still join the same commit.
    void confirm_without_write(Publish& publish) {
        publish.budget.shrink_to(budget_for_confirm);
        publish.ticket.keep(std::move(publish.budget));
        if (publish.outcome) return publish.ticket.answer(core_, *publish.outcome);
        deduplication_.count_duplicate();
        deduplication_.follow(*publish.key, [this, id = publish.queue, ticket = publish.ticket](Outcome outcome) {
            ticket.answer(core_, outcome == Outcome::stored && !core_.find(id) ? Outcome::rejected : outcome);
        });
    }

    void accept(Queue& queue, Publish& publish) {
        const std::uint64_t sequence = ++queue.last_sequence;
        core_.last_sequence = std::max(core_.last_sequence, sequence);
        core_.group.push(queue.id, sequence, size_of(publish.body), publish.body, owning::Write::uncommitted);
        const qc_entry entry = publish.key ? deduplication_.begin_write(*publish.key) : 0;
        // The bytes stay counted, until finish() or the message's delete releases them.
        for (auto* admitted : {&publish.disk, &publish.disk_mirror, &publish.budget}) admitted->detach();
        core_.store_name(queue);
        auto on_done = [this, id = queue.id, entry, ticket = std::move(publish.ticket)](const Insert& insert, Outcome outcome) {
            ticket.answer(core_, finish(id, insert, entry, outcome)); // the publisher confirm
        };
        core_.writer.submit(Insert{queue.number, sequence, std::move(publish.body), publish.key}, std::move(on_done));
    }

    Outcome finish(qc_queue_id id, const Insert& insert, qc_entry entry, Outcome outcome) {
        core_.write_budget.decrease(budget_for(insert.body));
        if (outcome != Outcome::stored) core_.disk.release(disk_size_of(insert.body));
        if (insert.key) deduplication_.end_write(*insert.key, entry, outcome);
        const auto queue = core_.find(id);
        if (!queue) return outcome == Outcome::stored ? Outcome::rejected : outcome; // it is deleted with its queue
        queue->last_committed = insert.sequence;
        if (outcome == Outcome::stored) core_.group.committed(id, insert.sequence);
        else core_.group.aborted(id, insert.sequence);
        return outcome;
    }

    Core& core_;
    Deduplication& deduplication_;
    Transients& transients_;
    Deduplication& transient_ids_;
    std::map<ProducerId, Producer> producers_;
    ProducerId last_id_ = 0;
};

} // namespace example

#endif
