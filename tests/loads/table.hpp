// The rows of one simulated queue, which are also the model that its deliveries are checked against.
#ifndef QUEUECORE_TESTS_LOADS_TABLE_HPP
#define QUEUECORE_TESTS_LOADS_TABLE_HPP

#include "../harness/check.h"
#include "../harness/units.hpp"

#include <algorithm>
#include <set>
#include <span>
#include <utility>
#include <vector>

using Sequence = std::uint64_t;

struct Row {
    Sequence sequence;
    std::uint32_t bytes;
    bool is_uncommitted;
    bool is_deleted = false;
    bool is_in_flight = false;
    std::uint8_t redeliveries = 0; // as the latest delivery has reported them, up to 255
};

class Table {
  public:
    explicit Table(Sequence step) : step_(step) {}

    Row& append(std::uint32_t bytes, bool is_uncommitted) {
        depth_ += 1;
        return rows_.emplace_back(last() + step_, bytes, is_uncommitted);
    }

    // The index of the first row from a sequence number on.
    std::size_t index_of(Sequence sequence) const { return (sequence - 1) / step_; }
    Row& at(Sequence sequence) { return rows_.at(index_of(sequence)); }
    // Includes the deleted rows.
    std::span<const Row> rows() const { return rows_; }
    Sequence last() const { return rows_.size() * step_; }
    Count depth() const { return depth_; }
    Count in_flight() const { return in_flight_; }
    // The number of rows before the first one that was never delivered.
    std::size_t passed() const { return passed_; }
    Bytes heap_bytes() const { return rows_.capacity() * sizeof(Row); }

    // The first row that is not deleted, or the next to be appended.
    Sequence oldest() { return (skip_deleted(oldest_) + 1) * step_; }

    // The message that has to be delivered next, or the next to be appended.
    Sequence next() {
        next_ = std::max(next_, passed_);
        return returned_.empty() ? (skip_deleted(next_) + 1) * step_ : *returned_.begin();
    }

    bool has_deliverable() { return next() <= last() && !at(next()).is_uncommitted; }

    // Checks that this message may be delivered now.
    void deliver(Sequence sequence, std::uint32_t redeliveries) {
        CHECK_EQUAL(sequence, next());
        Row& row = at(sequence);
        CHECK(!row.is_uncommitted);
        if (returned_.erase(sequence) == 0) passed_ = index_of(sequence) + 1;
        row.is_in_flight = true;
        row.redeliveries = std::min(redeliveries, 255U);
        in_flight_ += 1;
    }

    void requeue(Sequence sequence) {
        CHECK(std::exchange(at(sequence).is_in_flight, false));
        in_flight_ -= 1;
        returned_.insert(sequence);
    }

    void requeue_all() {
        for (std::size_t end = passed_; in_flight_ > 0; --end) {
            if (rows_[end - 1].is_in_flight) requeue(rows_[end - 1].sequence);
        }
    }

    void erase(Sequence sequence) {
        Row& row = at(sequence);
        if (std::exchange(row.is_in_flight, false)) in_flight_ -= 1;
        if (!std::exchange(row.is_deleted, true)) depth_ -= 1;
        returned_.erase(sequence);
    }

    // Keeps the committed rows from `first` on, even deleted ones, and starts to deliver them again.
    void rewind(Sequence first) {
        while (!rows_.empty() && rows_.back().is_uncommitted) rows_.pop_back();
        for (Row& row : rows_)
            row = {.sequence = row.sequence, .bytes = row.bytes, .is_uncommitted = false, .is_deleted = row.sequence < first};
        depth_ = rows_.size() - index_of(first);
        in_flight_ = oldest_ = next_ = passed_ = 0;
        returned_.clear();
    }

  private:
    std::size_t skip_deleted(std::size_t& index) const {
        while (index < rows_.size() && rows_[index].is_deleted) ++index;
        return index;
    }

    const Sequence step_;
    std::vector<Row> rows_;
    std::set<Sequence> returned_;
    Count depth_ = 0, in_flight_ = 0;
    std::size_t passed_ = 0;
    std::size_t oldest_ = 0, next_ = 0; // where the two searches resume
};

#endif
