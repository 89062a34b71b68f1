// The advice on what reads must see, on their late results, and on stores that are faster than the event loop.
#ifndef MANUAL_ADVICE_READS_HPP
#define MANUAL_ADVICE_READS_HPP

#include "../../harness/check.h"
#include "../../harness/units.hpp"
#include <queuecore/shared_group.hpp>

namespace manual_advice::reads {

using queuecore::Usage;
using Id = std::uint64_t; // a message's ID, which also serves as its body
using Sequence = std::uint64_t;
using Page = queuecore::owning::Page<Id>;

constexpr Bytes memory_limit = MiB, message_bytes = 16 * KiB;
constexpr Count messages_that_fit = memory_limit / message_bytes;

enum class Advice : std::uint8_t { ignored, followed };

// Its writes stay invisible to reads until they are flushed.
struct BufferedQueue {
    void read(Page& page) {
        if (advice == Advice::followed) flushed = written;
        for (Sequence row = page.first(); row <= flushed && page.add(row, message_bytes, row);) ++row;
    }

    Advice advice;
    Sequence written = 0, flushed = 0;
};

inline std::size_t delivered_before_a_periodic_commit(Advice advice) {
    queuecore::owning::Group<Id, BufferedQueue> group{Usage(memory_limit)};
    const auto store = std::make_shared<BufferedQueue>(BufferedQueue{advice});
    const qc_queue_id queue = group.add_queue(store);
    while (store->written < 1000) group.push(queue, ++store->written, message_bytes, Id{0});
    const auto acknowledge = [&](const auto& message) { group.ack(queue, message.sequence); };
    std::size_t delivered = 0;
    try {
        delivered += group.pull(queue, 20, acknowledge);
        for (int tick = 0; tick < 600; ++tick) {
            while (group.next_ready()) delivered += group.pull(queue, 20, acknowledge);
            group.tick();
        }
    } catch (const queuecore::Error& error) {
        CHECK_EQUAL(error.status(), QC_ERR_STORE);
    }
    CHECK_EQUAL(group.missing_messages(), 1000 - delivered);
    return delivered;
}

inline void periodic_commits_skip_no_message() {
    CHECK_AT_MOST(delivered_before_a_periodic_commit(Advice::ignored), messages_that_fit);
    CHECK_EQUAL(delivered_before_a_periodic_commit(Advice::followed), 1000);
}

// The store has only message 1. A read of message 2 times out, and the next read is for the redelivery of message 1.
inline void a_late_page_causes_no_silent_loss(Advice advice) {
    const Usage memory(memory_limit);
    const qc_store store{sizeof store, nullptr, [](auto...) -> int { return QC_FETCH_STARTED; }, nullptr};
    qc_group* group = nullptr;
    qc_queue_id queue = 0;
    CHECK_EQUAL(qc_group_create(memory.c_ptr(), nullptr, &group), QC_OK);
    CHECK_EQUAL(qc_group_add_queue(group, &store, nullptr, &queue, nullptr), QC_OK);
    CHECK_EQUAL(qc_group_open(group, queue, 1, 2), QC_OK);
    const auto pull = [&] {
        qc_message message{};
        std::size_t count = 0;
        return qc_group_pull(group, queue, 1, &message, &count) == QC_OK ? static_cast<int>(count) : -1;
    };
    const qc_message row{1, 1, message_bytes, 0};
    CHECK_EQUAL(pull(), 0);
    CHECK_EQUAL(qc_group_fetched(group, queue, 0, &row, 1), QC_OK);
    CHECK_EQUAL(pull(), 1);
    CHECK_EQUAL(qc_group_release_body(group, queue, 1), QC_OK);
    CHECK_EQUAL(pull(), 0);
    CHECK_EQUAL(qc_group_fetched(group, queue, /*code=*/-1, nullptr, 0), QC_OK);
    CHECK_EQUAL(pull(), -1);
    CHECK_EQUAL(qc_group_requeue(group, queue, 1), QC_OK);
    CHECK_EQUAL(pull(), 0);

    const std::size_t rows = advice == Advice::followed ? 1 : 0; // this read's page, or the late and empty one
    CHECK_EQUAL(qc_group_fetched(group, queue, 0, &row, rows), QC_OK);
    CHECK_EQUAL(pull(), rows);
    std::uint64_t missing = 0;
    CHECK_EQUAL(qc_group_get_missing_messages(group, &missing), QC_OK);
    CHECK_EQUAL(missing, 0);
    if (rows == 0) { // the queue reads the gap again
        CHECK_EQUAL(qc_group_fetched(group, queue, 0, &row, 1), QC_OK);
        CHECK_EQUAL(pull(), 1);
    }
    qc_group_destroy(group);
}

// Its background reads are complete before the loop's next call.
struct FastQueue {
    static void read(Page& page) {
        const auto deferred = page.defer();
        (void)deferred->add(1, 100, Id{0});
        deferred->finish();
    }
};
using FastGroup = queuecore::owning::Group<Id, FastQueue>;

inline std::size_t deliver_one(FastGroup& group, qc_queue_id queue) {
    return group.pull(queue, 1, [](const auto&) {});
}

inline void restart(FastGroup& group) {
    group.set_max_reads(8);
    for (int i = 0; i < 1000; ++i) {
        const qc_queue_id queue = group.add_queue(std::make_shared<FastQueue>());
        group.open(queue, 1, 1);
        CHECK_EQUAL(deliver_one(group, queue), 0);
    }
}

inline void a_fast_store_does_not_monopolize_a_shared_group() {
    std::size_t delivered = 0;
    FastGroup unbounded{Usage(memory_limit * KiB)};
    restart(unbounded);
    while (const auto ready = unbounded.next_ready()) delivered += deliver_one(unbounded, ready.queue);
    CHECK_EQUAL(std::exchange(delivered, 0), 1000);

    bool is_woken = false;
    const auto serve = [&](FastGroup& group, qc_queue_id queue, FastQueue& /*store*/) { delivered += deliver_one(group, queue); };
    queuecore::owning::SharedGroup<Id, FastQueue> shared(Usage(memory_limit * KiB), serve, [&] { is_woken = true; });
    shared.with(restart);
    for (std::size_t calls = 1;; ++calls) {
        CHECK_AT_MOST(delivered, 64 * calls);
        if (!std::exchange(is_woken, false)) break;
        shared.poll();
    }
    CHECK_EQUAL(delivered, 1000);
}

} // namespace manual_advice::reads

#endif
