// The promises of owning::ReadPool, one by one. tests/cpp_threads/read_pool.cpp combines the faults at random.
#include "../harness/pool_host.hpp"

#include <array>

namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;

constexpr auto never = std::chrono::milliseconds::max();

// Its queries block until it is opened.
struct Gate {
    Query query() {
        return [this](Page& page, std::size_t /*worker*/) {
            block();
            fill(page);
        };
    }
    void block() {
        entered += 1;
        wait_until([this] { return is_open.load(); });
    }
    void wait_for_query() const {
        wait_until([this] { return entered > 0; });
    }

    std::atomic<int> entered{0};
    std::atomic<bool> is_open{false};
};

void fail(Page& /*page*/, std::size_t /*worker*/) { throw DiskError(); }

// Fails as it would after a statement timeout.
void fail_slowly(Page& page, std::size_t worker) {
    std::this_thread::sleep_for(100ms);
    fail(page, worker);
}

void bad_arguments_are_rejected() {
    CHECK_EQUAL(status_of([] { const ReadPool pool(0, 1s); }), QC_ERR_INVALID);
    CHECK_EQUAL(status_of([] { const ReadPool pool(1, 0s); }), QC_ERR_INVALID);
    CHECK_EQUAL(status_of([] { const ReadPool pool(SIZE_MAX, 1s); }), QC_ERR_INVALID);
}

void a_waiting_read_does_not_time_out() {
    Gate gate;
    const ReadPool pool(1, 20ms);
    PoolHost host;
    const auto hung = host.add(pool, gate.query()), waiting = host.add(pool, fill);
    host.run_until([&] { return hung->errors[QC_ERR_TIMEOUT] == 1 && pool.stats().waiting == 2; });
    host.run_for(60ms);
    CHECK_EQUAL(pool.stats().timeouts, 1);
    CHECK_EQUAL(pool.stats().running, 1);
    CHECK(waiting->errors.empty());
    gate.is_open = true;
    host.run_until([&] { return hung->delivered + waiting->delivered == 200; });
}

void unreadable_queues_leave_a_worker_for_the_others(std::size_t workers, int unreadable, int blocked) {
    Gate gate;
    const ReadPool pool(workers, 20ms);
    PoolHost host;
    for (int i = 0; i < unreadable; ++i) host.add(pool, gate.query());
    host.run_until([&] { return gate.entered >= blocked; });
    host.run_for(100ms);
    CHECK_EQUAL(gate.entered, blocked);
    const auto healthy = host.add(pool, fill);
    host.run_until([&] { return healthy->delivered == 100; });
    gate.is_open = true;
}

void a_dead_connection_does_not_stall_its_queue() {
    Gate gate;
    std::atomic<bool> is_first{true};
    const ReadPool pool(3, 20ms);
    PoolHost host;
    const auto queue =
        host.add(pool, [&](Page& page, std::size_t worker) { is_first.exchange(false) ? gate.query()(page, worker) : fill(page); });
    host.run_until([&] { return queue->delivered == 100; });
    gate.is_open = true;
}

void retries_after_timeouts_leave_half_of_the_workers() {
    std::array<std::atomic<bool>, 2> is_cancelled{};
    const auto start = Clock::now();
    const ReadPool pool(2, 20ms, [&](std::size_t worker) { is_cancelled[worker] = true; });
    PoolHost host;
    for (int i = 0; i < 6; ++i) {
        host.add(pool, [&](Page& /*page*/, std::size_t worker) {
            wait_until([&] { return is_cancelled[worker].exchange(false); });
            throw DiskError();
        });
    }
    host.run_until([&] { return pool.stats().timeouts >= 6 + 12; });
    CHECK_AT_MOST(12, (Clock::now() - start) / 20ms); // one retry at a time; a slow machine only takes longer
}

void queues_that_fail_slowly_do_not_starve_a_healthy_one() {
    Gate gate;
    const ReadPool pool(2, never);
    PoolHost host;
    for (int i = 0; i < 4; ++i) host.add(pool, fail)->query = gate.query();
    host.run_until([&] { return gate.entered > 0; });
    const auto healthy = host.add(pool, fill);
    host.run_until([&] { return healthy->delivered == 100; });
    CHECK_EQUAL(gate.entered, 1);
    gate.is_open = true;
}

void a_missed_cancellation_is_repeated_and_hits_no_later_query() {
    std::atomic<int> cancellations{0}, queries{0};
    const ReadPool pool(1, 20ms, [&](std::size_t /*worker*/) {
        wait_until([&] { return queries > 0; });
        if (++cancellations != 2) throw DiskError();
        std::this_thread::sleep_for(30ms);
        CHECK_EQUAL(queries, 1);
    });
    PoolHost host;
    const auto queue = host.add(pool, [&](Page& page, std::size_t /*worker*/) {
        if (++queries > 1) return fill(page);
        wait_until([&] { return cancellations >= 2; }); // the empty page must not count as the end of the backlog
    });
    host.run_until([&] { return queue->delivered == 100; });
}

void a_failing_queue_backs_off_and_gets_its_own_error() {
    const ReadPool pool(1, never);
    PoolHost host;
    const auto start = Clock::now();
    const auto queue = host.add(pool, fail);
    host.run_until([&] { return queue->disk_errors >= 6; });
    CHECK_AT_MOST(10 + 20 + 40 + 80, (Clock::now() - start) / 1ms);
    queue->query = fill;
    host.run_until([&] { return queue->delivered == 100; });
    CHECK_EQUAL(pool.stats().failures, queue->disk_errors);
}

void a_short_outage_does_not_fail_every_queue() {
    const ReadPool pool(1, never);
    PoolHost host;
    const auto start = Clock::now();
    for (int i = 0; i < 100; ++i) host.add(pool, fail);
    wait_until([&] { return pool.stats().failures >= 6; });
    CHECK_AT_MOST(10 + 20 + 40 + 80, (Clock::now() - start) / 1ms);
}

void a_broken_connection_does_not_use_up_the_retries() {
    Gate gate;
    const ReadPool pool(2, never);
    PoolHost host;
    host.add(pool, gate.query()); // keeps the working connection busy
    gate.wait_for_query();
    const auto start = Clock::now();
    for (int i = 0; i < 4; ++i) host.add(pool, fail);
    host.run_until([&] { return pool.stats().failures >= 10; });
    CHECK_AT_MOST(10 + 20 + 6 * 40, (Clock::now() - start) / 1ms);
    gate.is_open = true;
}

// The first connection that is used hangs from then on. The others fail every `error_interval`th query, and all fail
// during an initial outage.
void a_hanging_connection_does_not_slow_a_backlog(std::size_t workers, int error_interval, int outage_queries = 0) {
    std::atomic<std::size_t> bad_worker{SIZE_MAX};
    std::atomic<int> queries{0}, hangs{0};
    std::atomic<bool> is_cancelled{false};
    const ReadPool pool(workers, 200ms, [&](std::size_t /*worker*/) { is_cancelled = true; });
    PoolHost host;
    const auto query = [&](Page& page, std::size_t worker) {
        if (++queries == 1) bad_worker = worker;
        if (queries <= outage_queries) fail(page, worker);
        if (worker != bad_worker) return queries % error_interval == 0 ? fail(page, worker) : fill(page);
        hangs += 1;
        wait_until([&] { return is_cancelled.exchange(false); });
        throw DiskError();
    };
    const auto queue = host.add(pool, query, 2'000);
    host.run_until([&] { return queue->delivered == 2'000 || hangs > 2; });
    CHECK_AT_MOST(hangs, 2);
}

// The retry waits for the overdue query, so the worker that has hung is the first to ask for it.
void a_pool_whose_connections_have_all_failed_tries_each_of_them() {
    std::atomic<std::size_t> bad_worker{SIZE_MAX};
    std::atomic<int> queries{0}, hangs{0};
    const ReadPool pool(2, 100ms);
    PoolHost host;
    const auto queue = host.add(pool, [&](Page& page, std::size_t worker) {
        if (++queries <= 4) fail(page, worker);
        if (queries == 5) bad_worker = worker;
        if (worker != bad_worker) return fill(page);
        hangs += 1;
        std::this_thread::sleep_for(400ms);
    });
    host.run_until([&] { return queue->delivered == 100 || hangs > 2; });
    CHECK_AT_MOST(hangs, 2);
}

// Only a connection that fails slowly is expensive enough to be left idle.
void a_connection_stays_in_use_unless_it_hangs(bool hangs) {
    std::atomic<std::size_t> bad_worker{SIZE_MAX};
    std::atomic<int> queries{0}, uses{0};
    const ReadPool pool(2, never);
    PoolHost host;
    const auto query = [&](Page& page, std::size_t worker) {
        if (++queries == 1) bad_worker = worker;
        if (worker != bad_worker) return fill(page);
        uses += 1;
        (hangs ? fail_slowly : fail)(page, worker);
    };
    const auto queue = host.add(pool, query, 1'000'000);
    host.run_until([&] { return (hangs && queue->delivered >= 2'000) || uses > 2 || queue->delivered == 1'000'000; });
    CHECK_EQUAL(uses > 2, !hangs);
}

void a_connection_that_has_hung_once_comes_back_into_use() {
    std::atomic<std::size_t> bad_worker{SIZE_MAX};
    std::atomic<bool> is_back{false};
    const ReadPool pool(2, 20ms);
    PoolHost host;
    const auto query = [&](Page& page, std::size_t worker) {
        if (bad_worker == SIZE_MAX) {
            bad_worker = worker;
            return wait_until([&] { return pool.stats().timeouts > 0; });
        }
        if (worker == bad_worker) is_back = true;
        fill(page);
    };
    host.add(pool, query, 1'000'000'000);
    host.run_until([&] { return is_back.load(); });
}

void a_stall_of_the_whole_store_leaves_no_connection_idle() {
    std::atomic<int> queries{0};
    std::array<std::atomic<int>, 2> successes{};
    const ReadPool pool(2, never);
    PoolHost host;
    const auto query = [&](Page& page, std::size_t worker) {
        if (++queries <= 2) fail_slowly(page, worker);
        successes[worker] += 1;
        fill(page);
    };
    const auto queue = host.add(pool, query, 2'000);
    host.run_until([&] { return queue->delivered == 2'000; });
    CHECK(successes[0] > 0 && successes[1] > 0);
}

// The worker that fails quickly falls asleep behind four that have hung, and which then leave the reads to it.
void a_worker_whose_strike_is_cleared_gets_its_wake_up() {
    Gate gate;
    std::atomic<int> queries{0};
    const ReadPool pool(6, never);
    PoolHost host;
    const auto query = [&](Page& page, std::size_t worker) {
        if (++queries == 6) std::this_thread::sleep_for(100ms); // outlasts the suspicion of the quick failure
        (queries <= 4 ? fail_slowly : queries == 5 ? fail : fill)(page, worker);
    };
    const auto first = host.add(pool, query, 1);
    host.run_until([&] { return first->delivered == 1; });
    host.add(pool, gate.query());
    gate.wait_for_query();
    const auto healthy = host.add(pool, fill);
    host.run_until([&] { return healthy->delivered == 100; });
    gate.is_open = true;
}

void a_worker_that_has_hung_is_used_while_the_other_is_blocked(bool is_in_callback) {
    Gate gate, armed;
    ReadPool pool(2, never);
    PoolHost host, other;
    const auto queue = host.add(pool, fail_slowly);
    queue->query = fill;
    host.run_until([&] { return queue->delivered == 100; });
    other.group.on_signal([&] { gate.block(); });
    other.add(pool, is_in_callback ? armed.query() : gate.query());
    CHECK(!other.group.next_ready());
    armed.is_open = true;
    gate.wait_for_query();
    const auto healthy = host.add(pool, fill);
    host.run_until([&] { return healthy->delivered == 100; });
    gate.is_open = true;
    pool.stop();
}

void removed_queues_cause_no_query() {
    Gate gate;
    const ReadPool pool(1, never);
    PoolHost host;
    const qc_queue_id running = host.add(pool, gate.query())->id;
    gate.wait_for_query();
    const qc_queue_id destroyed = host.add(pool, fail)->id;
    const auto kept = host.add(pool, fail), healthy = host.add(pool, fill);
    for (const qc_queue_id id : {running, destroyed, kept->id}) host.group.remove_queue(id);
    kept->reader.discard_waiting();
    CHECK_EQUAL(pool.stats().waiting, 1);
    gate.is_open = true;
    host.run_until([&] { return healthy->delivered == 100; });
    CHECK_EQUAL(pool.stats().failures, 0);
}

void shutdown_loses_no_message() {
    PoolHost host;
    std::atomic<bool> is_cancelled{false};
    auto pool = std::make_unique<ReadPool>(1, never, [&](std::size_t /*worker*/) { is_cancelled = true; });
    const auto running = host.add(*pool, [&](Page& /*page*/, std::size_t /*worker*/) { wait_until([&] { return is_cancelled.load(); }); });
    wait_until([&] { return pool->stats().running == 1; });
    const auto waiting = host.add(*pool, fail);
    pool.reset();
    const auto late = host.add(ReadPool(1, never), fail);

    const ReadPool next(1, never);
    for (const auto& queue : {running, waiting, late}) {
        host.run_until([&] { return queue->errors[QC_ERR_STOPPED] >= 2; });
        queue->reader = ReadPool::Reader(next);
        queue->query = fill;
        host.run_until([&] { return queue->delivered == 100; });
    }
    CHECK_EQUAL(waiting->disk_errors, 0);
}

void a_query_may_stop_its_pool() {
    ReadPool pool(2, never);
    PoolHost host;
    const auto queue = host.add(pool, [&](Page& /*page*/, std::size_t /*worker*/) { pool.stop(); });
    host.run_until([&] { return queue->errors[QC_ERR_STOPPED] > 0; });
}

void a_hook_that_stops_its_pool_is_not_called_in_a_busy_loop() {
    Gate gate;
    std::atomic<int> cancellations{0};
    ReadPool pool(2, 100ms, [&](std::size_t /*worker*/) {
        gate.wait_for_query();
        cancellations += 1;
        pool.stop();
    });
    PoolHost host;
    const auto start = Clock::now();
    for (int i = 0; i < 2; ++i) host.add(pool, gate.query());
    wait_until([&] { return cancellations >= 4; });
    CHECK_AT_MOST(100 + 100, (Clock::now() - start) / 1ms);
    gate.is_open = true;
    pool.stop();
}

void a_misused_page_loses_no_message() {
    const ReadPool pool(1, never);
    PoolHost host;
    const auto queue = host.add(pool, [](Page& page, std::size_t /*worker*/) { page.defer()->finish(); });
    host.run_until([&] { return queue->errors[QC_ERR_MISUSE] > 0; });
    queue->query = [](Page& page, std::size_t /*worker*/) { page.add(0, message_bytes, Body(0)); };
    host.run_until([&] { return queue->errors[QC_ERR_STORE] > 0; });
    queue->query = fill;
    host.run_until([&] { return queue->delivered == 100; });
}

} // namespace

int main() {
    bad_arguments_are_rejected();
    a_waiting_read_does_not_time_out();
    unreadable_queues_leave_a_worker_for_the_others(2, 1, 1);
    unreadable_queues_leave_a_worker_for_the_others(4, 1, 2);
    unreadable_queues_leave_a_worker_for_the_others(8, 3, 4);
    a_dead_connection_does_not_stall_its_queue();
    retries_after_timeouts_leave_half_of_the_workers();
    queues_that_fail_slowly_do_not_starve_a_healthy_one();
    a_missed_cancellation_is_repeated_and_hits_no_later_query();
    a_failing_queue_backs_off_and_gets_its_own_error();
    a_short_outage_does_not_fail_every_queue();
    a_broken_connection_does_not_use_up_the_retries();
    a_hanging_connection_does_not_slow_a_backlog(4, 1'000);
    a_hanging_connection_does_not_slow_a_backlog(2, 1'000);
    a_hanging_connection_does_not_slow_a_backlog(4, 10);
    a_hanging_connection_does_not_slow_a_backlog(2, 10);
    a_hanging_connection_does_not_slow_a_backlog(3, 1'000, 6);
    a_pool_whose_connections_have_all_failed_tries_each_of_them();
    a_connection_stays_in_use_unless_it_hangs(false);
    a_connection_stays_in_use_unless_it_hangs(true);
    a_connection_that_has_hung_once_comes_back_into_use();
    a_stall_of_the_whole_store_leaves_no_connection_idle();
    a_worker_whose_strike_is_cleared_gets_its_wake_up();
    a_worker_that_has_hung_is_used_while_the_other_is_blocked(false);
    a_worker_that_has_hung_is_used_while_the_other_is_blocked(true);
    removed_queues_cause_no_query();
    shutdown_loses_no_message();
    a_query_may_stop_its_pool();
    a_hook_that_stops_its_pool_is_not_called_in_a_busy_loop();
    a_misused_page_loses_no_message();
    CHECK_EQUAL(Body::alive, 0);
}
