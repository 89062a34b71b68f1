// Measures how long the consumers of one queue have had messages without acknowledging any.
#ifndef EXAMPLE_CONSUMER_PROGRESS_HPP
#define EXAMPLE_CONSUMER_PROGRESS_HPP

#include <queuecore.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>

// A stall takes one of two forms, and any acknowledgement ends both:
// - Messages are in flight at every sample.
// - Deliveries keep failing: their messages are requeued, or removed in flight. A sample may find nothing in flight, so
//   this stall lasts from the first failed delivery to the latest. It stops growing when the consumer leaves for good.
class ConsumerProgress {
  public:
    using Clock = std::chrono::steady_clock;

    // Records a sample of the queue's statistics. Returns the duration of its stall, or 0.
    Clock::duration update(const qc_delivery_stats& stats, std::uint64_t in_flight, Clock::time_point now) {
        // A message that was put back has not reached a consumer.
        const std::uint64_t failed = stats.delivered - stats.acknowledged - stats.put_back - in_flight;
        if (failures_ && now - failures_->latest > max_backoff) failures_.reset();
        if (failed != failed_) note_failure(now);
        if (stats.acknowledged != acknowledged_) {
            failures_.reset();
            in_flight_since_.reset();
        }
        failed_ = failed;
        acknowledged_ = stats.acknowledged;
        in_flight_since_ = in_flight > 0 ? std::optional(in_flight_since_.value_or(now)) : std::nullopt;
        return std::max(now - in_flight_since_.value_or(now), duration_of_failures(now));
    }

  private:
    // Failures that are further apart count as unrelated.
    static constexpr std::chrono::minutes max_backoff{15};

    struct Failures {
        Clock::time_point since;
        Clock::time_point latest;
        Clock::duration longest_pause{}; // 0 until the second failure
    };

    void note_failure(Clock::time_point now) {
        if (!failures_) failures_ = Failures{in_flight_since_.value_or(now), now};
        failures_->longest_pause = std::max(failures_->longest_pause, now - failures_->latest);
        failures_->latest = now;
    }

    // A single failure is no stall, since every disconnect can cause one. Repeated failures are reported until the next
    // is overdue, allowing for a backoff that doubles.
    Clock::duration duration_of_failures(Clock::time_point now) const {
        if (!failures_ || failures_->longest_pause.count() == 0) return {};
        const bool is_overdue = now - failures_->latest > 2 * failures_->longest_pause + std::chrono::minutes(1);
        return is_overdue ? Clock::duration() : failures_->latest - failures_->since;
    }

    std::uint64_t acknowledged_ = 0;
    std::uint64_t failed_ = 0;
    std::optional<Clock::time_point> in_flight_since_;
    std::optional<Failures> failures_;
};

#endif
