// The durable state of a subscription: the sequence numbers that it has not acknowledged, including all future ones.
#ifndef FAN_OUT_POSITION_HPP
#define FAN_OUT_POSITION_HPP

#include "log_store.hpp"

#include <algorithm>
#include <functional>

namespace fan_out {

/// An odd number of ascending bounds, at which unacknowledged and acknowledged ranges begin in turn. For example,
/// {3, 5, 9} means that 3, 4 and everything from 9 are unacknowledged. With acknowledgements in order, it is one number.
class Position {
  public:
    /// Throws std::invalid_argument unless the bounds have that form and are positive.
    explicit Position(std::vector<Sequence> bounds) : bounds_(std::move(bounds)) {
        const bool is_ascending = std::adjacent_find(bounds_.begin(), bounds_.end(), std::greater_equal<>()) == bounds_.end();
        if (bounds_.size() % 2 == 0 || bounds_[0] == 0 || !is_ascending) {
            throw std::invalid_argument("a position requires an odd number of positive, ascending bounds");
        }
    }
    static Position at(Sequence first) { return Position(std::vector<Sequence>{first}); }

    const std::vector<Sequence>& bounds() const { return bounds_; }

    /// Returns the first unacknowledged number that is at least `from`.
    Sequence first(Sequence from = 0) const {
        const std::size_t passed = bounds_up_to(from);
        return passed % 2 == 1 ? from : bounds_[passed];
    }

    /// Counts the unacknowledged numbers in [from, end).
    std::uint64_t count(Sequence from, Sequence end) const {
        std::uint64_t total = 0;
        while ((from = first(from)) < end) {
            const std::size_t next = bounds_up_to(from);
            const Sequence range_end = next < bounds_.size() ? std::min(bounds_[next], end) : end;
            total += range_end - std::exchange(from, range_end);
        }
        return total;
    }

    /// Acknowledges [from, end), where 0 < from < end.
    void acknowledge(Sequence from, Sequence end) {
        const std::size_t before = bounds_up_to(from - 1), after = bounds_up_to(end);
        auto place = bounds_.erase(bounds_.begin() + before, bounds_.begin() + after);
        if (after % 2 == 1) place = bounds_.insert(place, end);
        if (before % 2 == 1) bounds_.insert(place, from);
    }

  private:
    std::size_t bounds_up_to(Sequence sequence) const {
        return std::upper_bound(bounds_.begin(), bounds_.end(), sequence) - bounds_.begin();
    }

    std::vector<Sequence> bounds_;
};

} // namespace fan_out

#endif
