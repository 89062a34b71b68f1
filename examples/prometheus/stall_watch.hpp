// Finds the queues of a group that have stood still longest, and those that have stopped at missing messages, without
// a long pause of the dispatcher.
#ifndef EXAMPLE_STALL_WATCH_HPP
#define EXAMPLE_STALL_WATCH_HPP

#include "consumer_progress.hpp"
#include <queuecore.h>

#include <array>
#include <chrono>
#include <deque>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

namespace example {

struct Stall {
    std::string queue;
    std::chrono::seconds duration{};
};

// The longest stall for each cause, so that a long wait for memory hides no read that hangs.
inline constexpr std::array stall_causes{"read", "write", "memory"};
using Stalls = std::array<Stall, stall_causes.size()>;

// The number of missing messages of each queue that has stopped at some, by the queue's name.
using StoppedQueues = std::map<std::string, std::uint64_t>;

// It keeps its own list of the queues: the group's queues() would take milliseconds for 100,000. `Group` is a raw or an owning one.
// Call add() and tick() on that group's thread, or inside with() of a SharedGroup.
class StallWatch {
  public:
    // Call it after each add_queue(). A removed queue needs no call.
    template <typename Group>
    void add(const Group& group, qc_queue_id id, std::string name) {
        queues_.push_back({id, std::move(name)});
        visit(group, 2); // so that removed queues leave the list at least as fast as new ones come
    }

    // Call it with each tick of the group.
    template <typename Group>
    void tick(const Group& group) {
        if (left_in_sweep_ > 0 || Clock::now() >= next_sweep_) visit(group, max_visits);
    }

    // Returns the result of the last sweep over all queues. Any thread may call it.
    Stalls longest() const {
        const std::lock_guard lock(mutex_);
        return published_;
    }

    // Returns the queue whose consumers have made no progress for the longest time, as of that sweep. Any thread may call it.
    Stall longest_consumer_stall() const {
        const std::lock_guard lock(mutex_);
        return published_consumer_;
    }

    // Returns the queues that were stopped at missing messages in that sweep. Any thread may call it.
    StoppedQueues stopped_queues() const {
        const std::lock_guard lock(mutex_);
        return published_stopped_;
    }

  private:
    using Clock = std::chrono::steady_clock;
    // Two numbers that stay the same for as long as a wait gets no further. Empty: the queue does not wait for that.
    using Wait = std::optional<std::pair<std::uint64_t, std::uint64_t>>;
    using Waits = std::array<Wait, stall_causes.size()>;
    using Times = std::array<Clock::time_point, stall_causes.size()>;

    static constexpr std::size_t max_visits = 250;
    static constexpr std::chrono::seconds between_sweeps{5};
    static constexpr std::chrono::minutes max_pause_between_retries{2};

    struct Watched {
        qc_queue_id id;
        std::string name;
        std::uint64_t failed_reads = 0;
        std::uint64_t loaded = 0;
        bool is_stopped = false;
        Clock::time_point retries_until{};
        Clock::time_point lacked_memory_at{};
        Waits waits{};
        Times since{};
        ConsumerProgress consumers{};
    };

    struct ConsumerStall {
        qc_queue_id id = 0;
        Clock::duration rank{};
        Stall stall;
    };

    // A failed read is no progress.
    static Wait wait_for_read(const qc_cursor_stats& stats, bool has_failed_lately) {
        const bool is_reading = stats.pending_read != 0;
        const std::uint64_t good_reads = stats.fetches - stats.failed_fetches - (is_reading ? 1 : 0);
        return is_reading || (has_failed_lately && stats.first_stored != 0) ? Wait({good_reads, 0}) : std::nullopt;
    }

    // A stuck write blocks its producer even if the consumers are still busy with a backlog, or if there are none.
    static Wait wait_for_write(const qc_cursor_stats& stats) {
        return stats.oldest_open_write != 0 ? Wait({stats.oldest_open_write, 0}) : std::nullopt;
    }

    static Wait wait_for_memory(const qc_cursor_stats& stats) {
        const bool waits = stats.last_wait == QC_WAIT_PARENT || (stats.last_wait == QC_WAIT_MEMORY && stats.held > 0);
        return waits ? Wait({stats.held, stats.loaded}) : std::nullopt;
    }

    template <typename Group>
    void visit(const Group& group, std::size_t count) {
        const Clock::time_point now = Clock::now();
        const bool are_messages_missing = group.missing_messages() > 0;
        if (left_in_sweep_ == 0) left_in_sweep_ = queues_.size();
        for (; count > 0 && left_in_sweep_ > 0; --count, --left_in_sweep_) {
            Watched& queue = queues_.front();
            if (group.contains(queue.id)) {
                const qc_cursor_stats stats = group.queue_stats(queue.id);
                if (wait_for_memory(stats) && group.waits_for_memory(queue.id)) queue.lacked_memory_at = now;
                note_missing(queue, are_messages_missing ? group.queue_missing_messages(queue.id) : 0);
                update(queue, stats, now);
                rank_consumer_stall(queue, queue.consumers.update(group.queue_delivery_stats(queue.id), stats.held, now));
                queues_.push_back(std::move(queue));
            }
            queues_.pop_front();
        }
        if (left_in_sweep_ > 0) return;
        next_sweep_ = now + between_sweeps;
        named_consumer_ = longest_consumer_.id;
        const std::lock_guard lock(mutex_);
        published_ = std::exchange(longest_, {});
        published_consumer_ = std::exchange(longest_consumer_, {}).stall;
        published_stopped_ = std::exchange(stopped_, {});
    }

    // Call it before update().
    void note_missing(Watched& queue, std::uint64_t missing) {
        queue.is_stopped = missing > 0;
        if (queue.is_stopped) stopped_[queue.name] += missing;
    }

    // Similar stalls overtake each other with every retry, and a new label would restart the alert. So the queue that the
    // last sweep has named is only replaced by one whose stall is a quarter longer.
    void rank_consumer_stall(const Watched& queue, Clock::duration duration) {
        const Clock::duration rank = queue.id == named_consumer_ ? duration + duration / 4 : duration;
        if (rank <= longest_consumer_.rank) return;
        longest_consumer_ = {queue.id, rank, {queue.name, std::chrono::duration_cast<std::chrono::seconds>(duration)}};
    }

    void update(Watched& queue, const qc_cursor_stats& stats, Clock::time_point now) {
        if (stats.failed_fetches != queue.failed_reads) queue.retries_until = now + max_pause_between_retries;
        if (stats.loaded != queue.loaded) queue.retries_until = {};
        // A stopped queue has its own alert, and would otherwise hide another queue's hung read for as long as it is stopped.
        const Wait read = queue.is_stopped ? std::nullopt : wait_for_read(stats, now < queue.retries_until);
        const Waits waits{read, wait_for_write(stats), wait_for_memory(stats)};
        // `last_wait` outlasts the shortage if the consumer has no credit to pull again, so that stall only counts for as long
        // as the group confirms it. It keeps its beginning, because a poller may starve again at its next pull.
        const Times confirmed{now, now, queue.lacked_memory_at};
        for (std::size_t cause = 0; cause < waits.size(); ++cause) {
            const auto duration = std::chrono::duration_cast<std::chrono::seconds>(confirmed[cause] - queue.since[cause]);
            const bool is_current = duration.count() > 0 && now - confirmed[cause] < max_pause_between_retries;
            if (!waits[cause] || waits[cause] != queue.waits[cause]) {
                queue.since[cause] = now;
            } else if (is_current && (longest_[cause].duration.count() == 0 || queue.since[cause] < earliest_[cause])) {
                // By their beginnings, so that the alert keeps naming the same one of many.
                earliest_[cause] = queue.since[cause];
                longest_[cause] = {queue.name, duration};
            }
        }
        queue.waits = waits;
        queue.loaded = stats.loaded;
        queue.failed_reads = stats.failed_fetches;
    }

    std::deque<Watched> queues_; // the next to visit comes first
    std::size_t left_in_sweep_ = 0;
    Clock::time_point next_sweep_{};
    Stalls longest_{}; // in this sweep so far
    Times earliest_{};
    ConsumerStall longest_consumer_; // in this sweep so far
    qc_queue_id named_consumer_ = 0;
    StoppedQueues stopped_;    // in this sweep so far
    mutable std::mutex mutex_; // guards the members below
    Stalls published_{};
    Stall published_consumer_;
    StoppedQueues published_stopped_;
};

} // namespace example

#endif
