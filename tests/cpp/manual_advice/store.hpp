// The guide's test of a store, and the mistakes that it has to find.
#ifndef QUEUECORE_TESTS_CPP_MANUAL_ADVICE_STORE_HPP
#define QUEUECORE_TESTS_CPP_MANUAL_ADVICE_STORE_HPP

#include "../../../examples/integration/your_broker.hpp"
#include "../../harness/check.h"
#include <queuecore/owning.hpp>

#include <algorithm>

namespace store_test {

using integration::Body;
using integration::Page;
using integration::Sequence;
using integration::size_of;

enum class Mistake {
    none,
    no_order_by,
    sorts_as_text,
    excludes_first,
    excludes_last,
    ignores_queue,
    refuses_large_row,
    omits_overhead,
    assumes_no_gaps,
    truncates_at_nul,
    skips_empty_body
};

struct Database {
    struct Row {
        int queue;
        std::uint64_t sequence;
        Body body;
    };

    void insert(int queue, std::uint64_t sequence, const Body& body) { rows.push_back({queue, sequence, body}); }

    void select(int queue, queuecore::owning::Page<Body>& page) {
        const auto by_sequence = [](const Row& a, const Row& b) { return a.sequence < b.sequence; };
        if (mistake != Mistake::no_order_by) std::sort(rows.begin(), rows.end(), by_sequence);
        const auto as_text = [](const Row& a, const Row& b) { return std::to_string(a.sequence) < std::to_string(b.sequence); };
        if (mistake == Mistake::sorts_as_text) std::sort(rows.begin(), rows.end(), as_text);
        const std::uint64_t first = page.first() + (mistake == Mistake::excludes_first ? 1 : 0);
        const std::uint64_t last = page.last() - (mistake == Mistake::excludes_last ? 1 : 0);
        for (const Row& row : rows) {
            if ((row.queue != queue && mistake != Mistake::ignores_queue) || row.sequence < first || row.sequence > last) continue;
            if (mistake == Mistake::assumes_no_gaps && row.sequence >= first + page.max_messages()) break;
            if (mistake == Mistake::skips_empty_body && row.body->empty()) continue;
            const std::size_t length = mistake == Mistake::truncates_at_nul ? row.body->find('\0') : row.body->size();
            const Body body = std::make_shared<std::string>(*row.body, 0, length);
            const std::uint64_t bytes = mistake == Mistake::omits_overhead ? body->size() : size_of(body);
            if (mistake == Mistake::refuses_large_row && bytes > page.max_bytes()) break;
            if (!page.add(row.sequence, bytes, body)) break;
        }
    }

    Mistake mistake;
    std::vector<Row> rows{};
};

// Tests a store's query. Pass a synchronous insert into an empty store, and a function that runs the query directly, without
// the read pool. It must return true for a `page_bytes` of 1, 10,000 and 1,000,000, with a new store each time. If your store
// only appends, change the loop to insert in ascending order.
inline bool reads_every_row(const std::function<void(int queue, Sequence, const Body&)>& insert,
                            const std::function<void(Page&)>& select_from_queue_1, std::uint64_t page_bytes) {
    const auto body_of = [](Sequence sequence) { return sequence == 600 ? "" : '\0' + std::string(sequence, 'x'); };
    for (Sequence sequence = 12'000; sequence > 0; sequence -= 100) { // descending, to reveal a missing ORDER BY
        insert(sequence % 3 == 0 ? 1 : 2, sequence, std::make_shared<std::string>(body_of(sequence)));
    }
    struct TestQueue {
        std::function<void(Page&)> read;
    };
    queuecore::owning::Group<Body, TestQueue> group{queuecore::Usage(1 << 30)};
    qc_queue_options options{};
    options.page_bytes = page_bytes;
    const qc_queue_id queue = group.add_queue(std::make_shared<TestQueue>(TestQueue{select_from_queue_1}), options);
    group.open(queue, 300, 12'000);
    std::uint64_t expected = 0;
    bool is_correct = true;
    const auto check = [&](const queuecore::owning::Delivery<Body>& message) {
        expected += 300;
        is_correct &= message.sequence == expected && *message.body == body_of(expected);
        is_correct &= message.size_bytes == size_of(message.body); // the size that you pass to push
        is_correct &= message.size_bytes >= message.body->size() + QC_MESSAGE_OVERHEAD_BYTES;
    };
    while (group.pull(queue, 100, check) > 0) {} // throws if a page is out of order
    return is_correct && expected == 12'000;
}

inline bool passes(Mistake mistake) {
    for (const std::uint64_t page_bytes : {1, 10'000, 1'000'000}) {
        Database database{mistake};
        const auto insert = [&](int queue, Sequence sequence, const Body& body) { database.insert(queue, sequence, body); };
        try {
            if (!reads_every_row(insert, [&](Page& page) { database.select(1, page); }, page_bytes)) return false;
        } catch (const queuecore::Error&) {
            return false;
        }
    }
    return true;
}

inline void only_a_correct_store_passes() {
    CHECK(passes(Mistake::none));
    CHECK(!passes(Mistake::no_order_by));
    CHECK(!passes(Mistake::sorts_as_text));
    CHECK(!passes(Mistake::excludes_first));
    CHECK(!passes(Mistake::excludes_last));
    CHECK(!passes(Mistake::ignores_queue));
    CHECK(!passes(Mistake::refuses_large_row));
    CHECK(!passes(Mistake::omits_overhead));
    CHECK(!passes(Mistake::assumes_no_gaps));
    CHECK(!passes(Mistake::truncates_at_nul));
    CHECK(!passes(Mistake::skips_empty_body));
}

} // namespace store_test

#endif
