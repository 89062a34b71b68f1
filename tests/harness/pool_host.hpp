// What the tests of the read pool share: a store whose query the test supplies, and a loop that consumes its queues.
#ifndef QUEUECORE_TESTS_OWNING_POOL_HOST_HPP
#define QUEUECORE_TESTS_OWNING_POOL_HOST_HPP

#include "owning_host.hpp"
#include <queuecore/read_pool.hpp>

using queuecore::owning::ReadPool;
using Query = std::function<void(Page&, std::size_t worker)>;

inline void fill(Page& page, std::size_t /*worker*/ = 0) {
    for (std::uint64_t sequence = page.first(); page.add(sequence, message_bytes, Body(sequence));) ++sequence;
}

// The test's timeout turns a condition that never holds into a failure.
template <typename Condition>
void wait_until(const Condition& holds) {
    while (!holds()) std::this_thread::sleep_for(std::chrono::milliseconds(1));
}

struct PooledQueue {
    using Group = queuecore::owning::Group<Body, PooledQueue>;

    PooledQueue(const ReadPool& pool, Query of_test) : reader(pool), query(std::move(of_test)) {}

    // Adds a queue with a backlog, and submits its first read.
    static std::shared_ptr<PooledQueue> add(Group& group, const ReadPool& pool, Query query, std::uint64_t backlog) {
        auto queue = std::make_shared<PooledQueue>(pool, std::move(query));
        qc_queue_options options{};
        options.page_messages = 20;
        queue->id = group.add_queue(queue, options);
        group.open(queue->id, 1, backlog);
        queue->serve(group);
        return queue;
    }

    void read(Page& page) { reader.submit(page, query); }

    // Checks that every message arrives once and in order.
    void serve(Group& group) {
        try {
            group.pull(id, 100, [&](const Delivery& message) {
                CHECK_EQUAL(message.body.sequence, ++delivered);
                group.ack(id, message.sequence);
            });
        } catch (const DiskError&) {
            disk_errors += 1;
        } catch (const queuecore::Error& error) {
            errors[error.status()] += 1;
        }
    }

    ReadPool::Reader reader;
    Query query;
    qc_queue_id id = 0;
    std::uint64_t delivered = 0, disk_errors = 0;
    std::map<qc_status, std::uint64_t> errors;
};

struct PoolHost {
    std::shared_ptr<PooledQueue> add(const ReadPool& pool, Query query, std::uint64_t backlog = 100) {
        return PooledQueue::add(group, pool, std::move(query), backlog);
    }

    template <typename Condition>
    void run_until(const Condition& holds) {
        wait_until([&] {
            group.tick();
            while (const auto ready = group.next_ready()) ready.store->serve(group);
            return holds();
        });
    }

    void run_for(std::chrono::milliseconds time) {
        const auto end = std::chrono::steady_clock::now() + time;
        run_until([&] { return std::chrono::steady_clock::now() >= end; });
    }

    PooledQueue::Group group{queuecore::Usage(256 << 20)};
};

#endif
