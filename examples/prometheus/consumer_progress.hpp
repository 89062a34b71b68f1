// Measures how long the consumers of one queue have had messages without acknowledging any.
#ifndef EXAMPLE_CONSUMER_PROGRESS_HPP
#define EXAMPLE_CONSUMER_PROGRESS_HPP

#include <queuecore.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>

namespace example {

// A stall is the time that a queue's consumers have spent on delivery attempts since their last acknowledgement. An attempt
// lasts while messages are in flight, and fails when one is requeued or removed in flight. A rejection can be too quick for
// any sample to find it in flight, so the pauses between failed attempts count as well.
class ConsumerProgress {
  public:
    using Clock = std::chrono::steady_clock;

    // Records a sample of the queue's statistics. Returns the duration of its stall, or 0.
    Clock::duration update(const qc_delivery_stats& stats, std::uint64_t in_flight, Clock::time_point now) {
        // A message that was put back has not reached a consumer.
        const std::uint64_t failed = stats.delivered - stats.acknowledged - stats.put_back - in_flight;
        if (failures_ && !attempt_since_ && now - failures_->latest > max_backoff) failures_.reset();
        if (failed != failed_) note_failure(now);
        if (stats.acknowledged != acknowledged_) {
            failures_.reset();
            attempt_since_.reset();
        }
        failed_ = failed;
        acknowledged_ = stats.acknowledged;
        attempt_since_ = in_flight > 0 ? std::optional(attempt_since_.value_or(now)) : std::nullopt;

        const Failures past = failures_.value_or(Failures{now});
        if (attempt_since_) return past.duration + (now - *attempt_since_);
        // The consumer has probably left if its next attempt is overdue, allowing for a backoff that doubles.
        const bool has_left = now - past.latest > 2 * past.longest_pause + std::chrono::minutes(1);
        return has_left ? Clock::duration() : past.duration;
    }

  private:
    // Attempts that are further apart count as unrelated.
    static constexpr std::chrono::minutes max_backoff{15};
    // A pause counts for no more than this, so that a few lost connections of a mostly offline subscriber are no stall.
    static constexpr Clock::duration max_counted_pause = std::chrono::minutes(2);

    struct Failures {
        Clock::time_point latest;
        Clock::duration duration{};
        Clock::duration longest_pause{};
    };

    void note_failure(Clock::time_point now) {
        const Clock::time_point start = attempt_since_.value_or(now);
        const Failures past = failures_.value_or(Failures{start});
        const Clock::duration pause = start - past.latest;
        const Clock::duration added = std::min(pause, max_counted_pause) + (now - start);
        failures_ = Failures{now, past.duration + added, std::max(past.longest_pause, pause)};
        attempt_since_.reset();
    }

    std::uint64_t acknowledged_ = 0;
    std::uint64_t failed_ = 0;
    std::optional<Clock::time_point> attempt_since_;
    std::optional<Failures> failures_;
};

} // namespace example

#endif
