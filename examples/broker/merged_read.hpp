// Fills a page from a queue's durable rows, its spilled rows, and copies of its unwritten transient messages. It runs on a
// thread of the read pool. Needed only by transients.hpp.
#ifndef EXAMPLE_BROKER_MERGED_READ_HPP
#define EXAMPLE_BROKER_MERGED_READ_HPP

#include "core.hpp"

namespace example {

/// What a transient message counts beyond size_of(), for its entry in the map, its deleter and its scheduled write.
inline constexpr std::uint64_t transient_overhead_bytes = 256;

struct MergedRead {
    using Copies = std::vector<std::pair<std::uint64_t, Body>>;

    // Transient messages can only be in the gaps between durable ones.
    void fill() {
        const auto on_durable = [this](std::uint64_t sequence, const StoredMessage& row) {
            return add_transients(sequence - 1) && add(sequence, row.size(), row);
        };
        if (durable != nullptr) durable->scan(worker, queue, page.first(), page.last(), page.max_bytes(), on_durable);
        add_transients(page.last());
    }

    bool add_transients(std::uint64_t last) {
        const auto on_spilled = [this](std::uint64_t sequence, const StoredMessage& row) {
            return add_copies(sequence) && (sequence < next || add(sequence, row.size() + transient_overhead_bytes, row));
        };
        if (spill != nullptr && wants_more && next <= last) spill->scan(worker, queue, next, last, page.max_bytes(), on_spilled);
        return add_copies(last);
    }

    bool add_copies(std::uint64_t last) {
        for (; wants_more && next_copy < copies.size() && copies[next_copy].first <= last; ++next_copy) {
            const auto& [sequence, body] = copies[next_copy];
            if (body) add(sequence, size_of(body) + transient_overhead_bytes, body);
            else next = sequence + 1;
        }
        return wants_more;
    }

    template <typename From>
    bool add(std::uint64_t sequence, std::uint64_t bytes, const From& body) {
        next = sequence + 1;
        return wants_more = page.add(sequence, bytes, body);
    }

    owning::Page<Body>& page;
    const std::size_t worker;
    const QueueNumber queue;
    MessageStore* const durable; // null if it has no rows of this queue
    SpillStore* const spill;     // likewise
    const Copies& copies;
    std::size_t next_copy = 0;
    std::uint64_t next = page.first(); // everything before it has been handled
    bool wants_more = true;
};

} // namespace example

#endif
