// Deletes ranges of messages in slices, for purges, expiry and deleted queues. In one piece, a large range would hold up
// all producers behind its transaction, and many small ones would hold up the deletes that consumers wait for.
//
// Only the store knows how many messages a range has, and how large they are. A range therefore starts with a small
// slice, so that many almost empty ones share a commit, and each further slice is twice as large.
//
// Invariant: the slices in the writer cover fewer than `max_rows` plus one slice. Unfinished ranges take turns.
#ifndef EXAMPLE_BROKER_SWEEPER_HPP
#define EXAMPLE_BROKER_SWEEPER_HPP

#include "core.hpp"

namespace example {

class Sweeper {
  public:
    struct Range {
        std::uint64_t first, last; ///< It is empty if `first` is greater.
    };

    explicit Sweeper(Core& core) : core_(core) {}

    /// Deletes the messages in these ranges from the store, releases their disk quota, and then removes them from the
    /// group's queue `id`, if that exists. Calls `on_done` once, possibly before it returns.
    void sweep(qc_queue_id id, QueueNumber number, const std::vector<Range>& ranges, Confirm on_done) {
        const auto job = std::make_shared<Job>(Job{id, std::move(on_done)});
        for (const Range& range : ranges) {
            if (range.first > range.last) continue;
            job->unfinished += 1;
            waiting_.emplace_back(job, slice_of(number, range, std::min(first_slice, range.last - range.first + 1)));
        }
        if (job->unfinished == 0) job->on_done(Outcome::stored);
        submit_slices();
    }

    /// Once the broker is stopping, this ends the waiting ranges as `unknown`.
    void submit_slices() {
        while (!waiting_.empty() && (core_.is_stopping || rows_in_writer_ < max_rows)) {
            const std::shared_ptr<Job> job = waiting_.front().first;
            const EraseSlice slice = waiting_.front().second;
            waiting_.pop_front();
            if (core_.is_stopping) {
                end_range(*job, Outcome::unknown);
                continue;
            }
            rows_in_writer_ += slice.max_messages;
            core_.writer.submit(slice, [this, job](const EraseSlice& done, Outcome outcome) { finish(job, done, outcome); });
        }
    }

  private:
    static constexpr std::uint64_t first_slice = 16, largest_slice = 1000, max_rows = 2 * largest_slice;
    static constexpr std::uint64_t bytes_per_row = 4 << 10; // a larger message counts as several rows

    struct Job {
        qc_queue_id id;
        Confirm on_done;
        std::size_t unfinished = 0; // ranges
        Outcome outcome = Outcome::stored;
    };

    static EraseSlice slice_of(QueueNumber number, Range range, std::uint64_t rows) {
        return {number, range.first, range.last, rows, rows * bytes_per_row};
    }

    void finish(const std::shared_ptr<Job>& job, const EraseSlice& slice, Outcome outcome) {
        rows_in_writer_ -= slice.max_messages;
        if (outcome == Outcome::stored) {
            core_.disk.release(slice.disk_bytes);
            if (core_.group.contains(job->id)) {
                for (const std::uint64_t sequence : slice.erased) core_.group.remove_message(job->id, sequence);
            }
        }
        if (outcome == Outcome::stored && slice.next_bytes > 0) {
            const Range rest{slice.erased.empty() ? slice.first : slice.erased.back() + 1, slice.last};
            const std::uint64_t doubled = std::min(2 * slice.max_messages, largest_slice);
            const std::uint64_t for_next_message = slice.next_bytes / bytes_per_row + 1;
            waiting_.emplace_back(job, slice_of(slice.queue, rest, std::max(doubled, for_next_message)));
        } else {
            end_range(*job, outcome);
        }
        submit_slices();
    }

    static void end_range(Job& job, Outcome outcome) {
        if (outcome != Outcome::stored) job.outcome = outcome;
        if (--job.unfinished == 0) job.on_done(job.outcome);
    }

    Core& core_;
    std::deque<std::pair<std::shared_ptr<Job>, EraseSlice>> waiting_;
    std::uint64_t rows_in_writer_ = 0;
};

} // namespace example

#endif
