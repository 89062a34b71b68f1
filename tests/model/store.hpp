// The store of one queue. It may answer later, fail, stop early, delete late, or have a bug.
#pragma once

#include "../harness/page.hpp"
#include "world.hpp"

#include <utility>
#include <map>
#include <optional>
#include <string>

// A bug with which the query leaves out rows.
enum class Fault { none, swallows_errors, skips_sometimes, text_order, no_order, omits_first, omits_last, refuses_large, hides_rows };

struct StoreHabits {
    Count background_percent = 100; // of the reads
    Steps read_steps = 1;           // on average
    Count failure_percent = 0;      // of the reads in the background
    bool is_unreliable = false;     // also fails at once, stops early, and reverses pages
    bool shows_uncommitted = true;
    bool deletes_late = false; // the rows of acknowledged, aborted and purged messages
    Fault fault = Fault::none;
};

struct Read {
    Sequence first, last;
    std::size_t max_messages;
    Bytes max_bytes;
};

class Store {
  public:
    using Rows = std::vector<qc_message>; // without bodies

    Store(World& world, const StoreHabits& habits) : world_(world), habits_(habits) {}

    void repair() { habits_.fault = Fault::none; }
    bool fails_at_once() { return habits_.is_unreliable && dice_.one_in(5); }
    bool fails_in_background() { return dice_.chance(habits_.failure_percent); }
    bool is_reading() const { return read_.has_value(); }
    bool has_finished_read() const { return read_ && read_ends_at_ <= world_.now; }

    // Returns the page, or nothing if the read continues in the background.
    std::optional<Rows> start_read(const Read& read) {
        if (!dice_.chance(habits_.background_percent)) return select(read);
        read_ = read;
        read_ends_at_ = world_.now + (dice_.one_in(500) ? 130 : dice_.below(2 * habits_.read_steps));
        // The query may run before the deletions of the next steps, or after them.
        if (dice_.one_in(2)) early_page_ = select(read);
        return std::nullopt;
    }

    Rows finish_read() {
        const Read read = *std::exchange(read_, std::nullopt);
        return early_page_ ? *std::exchange(early_page_, std::nullopt) : select(read);
    }

    void delete_soon(Sequence sequence) {
        if (habits_.deletes_late) pending_deletes_.push_back(sequence);
        else rows.erase(sequence);
    }

    void run_deletes() {
        if (pending_deletes_.empty() || dice_.one_in(2)) return;
        for (const Sequence sequence : std::exchange(pending_deletes_, {})) rows.erase(sequence);
    }

    std::map<Sequence, qc_message> rows;

  private:
    // True for the same rows in every read.
    bool is_one_in(Count cases, Sequence row) const { return (((row + salt_) * 0x9e3779b97f4a7c15) >> 32) % cases == 0; }

    Rows query(const Read& read) {
        const Fault fault = habits_.fault;
        const Sequence first = read.first + (fault == Fault::omits_first);
        const Sequence last = read.last - (fault == Fault::omits_last);
        const bool is_sorted = fault != Fault::text_order && fault != Fault::no_order;
        Rows found;
        Bytes bytes = 0;
        for (auto row = rows.lower_bound(first); row != rows.end() && row->first <= last; ++row) {
            if (fault == Fault::hides_rows && is_one_in(100, row->first)) continue;
            if (fault == Fault::skips_sometimes && dice_.chance(2)) continue;
            found.push_back(row->second);
            bytes += row->second.size_bytes;
            if (is_sorted && (found.size() == read.max_messages || bytes > read.max_bytes)) break;
        }
        if (fault == Fault::text_order) std::ranges::sort(found, {}, [](const qc_message& row) { return std::to_string(row.sequence); });
        if (fault == Fault::no_order) std::ranges::stable_partition(found, [&](const auto& row) { return !is_one_in(20, row.sequence); });
        if (fault == Fault::refuses_large && !found.empty() && found.front().size_bytes > read.max_bytes) found.clear();
        if (fault == Fault::swallows_errors && dice_.chance(8)) found.clear();
        return found;
    }

    Rows select(const Read& read) {
        Page page(read.max_messages, read.max_bytes);
        for (const qc_message& row : query(read)) {
            if (!page.add(row)) break;
        }
        Rows found = std::move(page.messages);
        if (habits_.is_unreliable && dice_.one_in(8)) found.resize((found.size() + 1) / 2);
        if (habits_.is_unreliable && dice_.one_in(20)) std::ranges::reverse(found);
        return found;
    }

    World& world_;
    Dice& dice_ = world_.dice;
    StoreHabits habits_;
    const std::uint64_t salt_ = dice_.below(1'000'000);
    std::optional<Read> read_;
    Steps read_ends_at_ = 0;
    std::optional<Rows> early_page_;
    std::vector<Sequence> pending_deletes_;
};
