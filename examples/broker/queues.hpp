// Creates, recovers, purges and deletes queues, expires their messages, and skips those that the store has lost.
//
// Invariants:
// 1. A queue continues above every sequence number that the broker has ever used, both after a restart and when it is
//    created. So clients never see a number twice, and a late delete cannot hit a recreated queue.
// 2. A queue's name is stored before its first message, and cleared behind its last one.
// 3. A queue's number is reused only after its name has been cleared and its messages are gone.
#ifndef EXAMPLE_BROKER_QUEUES_HPP
#define EXAMPLE_BROKER_QUEUES_HPP

#include "../prometheus/stall_watch.hpp"
#include "consumers.hpp"
#include "producers.hpp"
#include "sweeper.hpp"

#include <set>

namespace example {

/// Each `confirm` runs exactly once, on the loop. `stored` means that the removal is durable. These calls apply no
/// backpressure, so let a connection wait for each confirm before it makes another one.
class Queues {
  public:
    Queues(Core& core, Producers& producers, Consumers& consumers, StallWatch& stalls)
        : core_(core), producers_(producers), consumers_(consumers), stalls_(stalls) {}

    /// Returns the queue with this name, and creates it if necessary. If that is impossible, it logs the reason and
    /// returns 0, which all calls treat like a deleted queue. A queue survives a restart only once it has had a message.
    qc_queue_id open(const std::string& name) {
        if (const auto found = by_name_.find(name); found != by_name_.end()) return found->second;
        if (const std::string obstacle = obstacle_to_creating(name); !obstacle.empty()) {
            log_error("creating a queue", obstacle.c_str());
            return 0;
        }
        const QueueNumber number = free_numbers_.empty() ? ++last_number_ : free_numbers_.back();
        if (!free_numbers_.empty()) free_numbers_.pop_back();
        return add({number, name, core_.last_sequence + 1, 0, 0}).id;
    }

    /// Deletes all confirmed messages, except those in flight. These survive as in AMQP, and can still be requeued.
    void purge(qc_queue_id id, const Confirm& confirm) {
        const auto queue = core_.find(id);
        if (!queue || core_.is_stopping) return refuse(confirm);
        std::vector<std::uint64_t> in_flight;
        for (const auto& consumer : queue->consumers) {
            consumer.second->window->for_each([&](std::uint64_t sequence) { in_flight.push_back(sequence); });
        }
        std::sort(in_flight.begin(), in_flight.end());
        std::vector<Sweeper::Range> ranges{{queue->first_sequence, queue->last_committed}};
        for (const std::uint64_t kept : in_flight) { // splits the last range around it
            ranges.back().last = kept - 1;
            ranges.push_back({kept + 1, queue->last_committed});
        }
        core_.group.clear(id);
        remove_ranges(queue, ranges, confirm);
    }

    /// Deletes the confirmed messages from `first` to `last`, including those in flight.
    void expire(qc_queue_id id, std::uint64_t first, std::uint64_t last, const Confirm& confirm) {
        const auto queue = core_.find(id);
        if (!queue || core_.is_stopping) return refuse(confirm);
        remove_ranges(queue, {{std::max(first, queue->first_sequence), std::min(last, queue->last_committed)}}, confirm);
    }

    /// For an operator: gives up the messages at which the queue has stopped, because its reads leave them out. It then
    /// releases the disk quota of all lost rows, even if no message was missing, so repeat it unless the outcome is
    /// `stored`. That takes a scan of the store, during which no write completes.
    void skip_missing(qc_queue_id id, const Confirm& confirm) {
        const auto queue = core_.find(id);
        if (!queue || core_.is_stopping) return refuse(confirm);
        const std::uint64_t missing = core_.group.queue_missing_messages(id);
        core_.group.skip_missing(id);
        log_warning("queue " + for_log(queue->name) + ": skipping " + std::to_string(missing) + " missing messages");
        core_.writer.submit(Recount{}, [this, confirm](const Recount& done, Outcome outcome) {
            if (outcome == Outcome::stored) core_.disk.correct(done.old_bytes, done.new_bytes);
            core_.answer(confirm, outcome);
        });
    }

    /// Deletes a queue, and ends its subscriptions. Its name can be reused at once.
    void remove(const std::string& name, const Confirm& confirm) {
        const auto queue = core_.find(open(name)); // so that a missing queue needs no special case
        if (!queue || core_.is_stopping) return refuse(confirm);
        by_name_.erase(name);
        consumers_.forget(*queue);
        core_.group.remove_queue(queue->id);
        queue->reader.discard_waiting();
        producers_.after_deletion(queue->id);
        // The retry of an unfinished deletion goes through the writer too, so that it is not confirmed too early.
        if (queue->is_stored || unfinished_deletions_.count(name) > 0) remove_from_store(*queue, confirm);
        else retire(queue->number, {1, 0}, confirm); // an empty range
    }

    // ---- The broker calls these.

    void recover(const Recovered& state) {
        core_.last_sequence = state.last_sequence;
        core_.disk.recover(state.disk_bytes);
        for (const Recovered::Queue& stored : state.queues) {
            while (++last_number_ < stored.number) free_numbers_.push_back(last_number_);
            if (!stored.name.empty()) add(stored).is_stored = true;
        }
    }

    /// Continues the deletions that a restart has interrupted.
    void resume_deletions(const Recovered& state) {
        for (const Recovered::Queue& stored : state.queues) {
            const Sweeper::Range rest{std::max<std::uint64_t>(stored.oldest_stored, 1), stored.newest_stored};
            if (stored.name.empty()) retire(stored.number, rest, [](Outcome) {});
        }
    }

    void stop() { sweeper_.submit_slices(); }

  private:
    std::string obstacle_to_creating(const std::string& name) const {
        const std::size_t longest = core_.store.limits.max_name_bytes;
        if (core_.is_stopping) return "the broker has stopped";
        if (name.empty() || name.size() > longest) return "its name must have 1 to " + std::to_string(longest) + " bytes";
        if (free_numbers_.empty() && last_number_ == MessageStore::max_queues) return "there are too many queues";
        return "";
    }

    Queue& add(const Recovered::Queue& stored) {
        const std::uint64_t last = std::max(core_.last_sequence, stored.first_sequence - 1);
        const auto queue = std::make_shared<Queue>(
            Queue{core_.store, owning::ReadPool::Reader(core_.pool), stored.name, stored.number, stored.first_sequence, last, last});
        qc_queue_options options{};
        options.page_bytes = core_.options.page_bytes;
        options.page_messages = core_.options.page_messages;
        queue->id = core_.group.add_queue(queue, options);
        core_.group.open(queue->id, stored.oldest_stored, stored.newest_stored); // a last of 0 means that it is empty
        queue->last_recovered = stored.newest_stored;
        stalls_.add(core_.group, queue->id, stored.name);
        by_name_[stored.name] = queue->id;
        return *queue;
    }

    void remove_ranges(const std::shared_ptr<Queue>& queue, const std::vector<Sweeper::Range>& ranges, const Confirm& confirm) {
        queue->removals += 1;
        sweeper_.sweep(queue->id, queue->number, ranges, [this, queue, confirm](Outcome outcome) {
            queue->removals -= 1;
            core_.answer(confirm, outcome);
        });
    }

    // Starts at once, since that can free a full store, and sweeps again behind the queue's unfinished writes.
    void remove_from_store(const Queue& queue, const Confirm& confirm) {
        sweeper_.sweep(0, queue.number, {{queue.first_sequence, queue.last_committed}}, [](Outcome) {});
        const Sweeper::Range all{queue.first_sequence, queue.last_sequence};
        const auto deletion = unfinished_deletions_.insert(queue.name);
        const auto on_done = [this, all, deletion, confirm](const NameQueue& change, Outcome outcome) {
            unfinished_deletions_.erase(deletion);
            if (outcome == Outcome::stored) retire(change.queue, all, confirm);
            else core_.answer(confirm, outcome);
        };
        core_.writer.submit(NameQueue{queue.number, "", 0}, on_done);
    }

    // Deletes the messages of a queue that has no name in the store, and frees its number.
    void retire(QueueNumber number, Sweeper::Range messages, const Confirm& confirm) {
        sweeper_.sweep(0, number, {messages}, [this, number, confirm](Outcome outcome) {
            if (outcome == Outcome::stored) free_numbers_.push_back(number);
            core_.answer(confirm, outcome);
        });
    }

    void refuse(const Confirm& confirm) { core_.answer(confirm, core_.is_stopping ? Outcome::unknown : Outcome::rejected); }

    Core& core_;
    Producers& producers_;
    Consumers& consumers_;
    StallWatch& stalls_;
    Sweeper sweeper_{core_};
    std::map<std::string, qc_queue_id> by_name_;
    std::multiset<std::string> unfinished_deletions_; // the names that are not yet cleared in the store
    std::vector<QueueNumber> free_numbers_;
    QueueNumber last_number_ = 0;
};

} // namespace example

#endif
