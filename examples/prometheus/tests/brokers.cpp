// Healthy brokers and incidents in simulated time, seen through the manual's exporter.
// judge.py has the alerts that each must raise.
#include "consumers.hpp"
#include "deduplicators.hpp"
#include "watched.hpp"

namespace {

constexpr Habit small_producer{Call::reserve, 100'000, tick, tick};

TEST_CASE("healthy_loads") {
    simulate("idle", [](Watched& broker) {
        for (Queue* queue : broker.add_named("idle", 10, 1'000, 0)) queue->stall(50);
    });
    simulate("keeps_up", [](Watched& broker) {
        for (Queue* queue : broker.add_named("live", 10, 1'000, 0)) {
            broker.every(tick, [queue] { queue->write(2 * tick); });
            broker.acknowledge_every(*queue, tick, 10, 50);
        }
        broker.add_producers(1, small_producer);
    });
    simulate("backlogs", [](Watched& broker) {
        broker.add_backlogs();
        broker.add_idle_caches();
        broker.add_producer_that_tries();
    });
    simulate("background_reads", [](Watched& broker) {
        broker.world.disk.read_time = 3 * second;
        broker.world.reads_ahead = true;
        broker.add_backlogs();
    });
    // Each queue waits ten minutes for its turn.
    simulate("long_line_of_reads", [](Watched& broker) {
        broker.world.disk.read_time = 3 * second;
        broker.set_max_reads(1);
        for (Queue* queue : broker.add_named("healthy", 200, 1'000, 1'000)) queue->consume(200, 0);
        broker.world.schedule.at(19 * minute, [&broker] { CHECK(broker.queued_reads() > 190); });
    });
    simulate("large_messages",
             [](Watched& broker) { broker.acknowledge_every(*broker.add_named("large", 1, 257 * KiB, long_backlog)[0], tick, 5, 10); });
    simulate("rare_polls", [](Watched& broker) {
        for (Queue* queue : broker.add_named("polled", 2'000, 1'000, 0)) {
            broker.every(2 * minute, [queue] { queue->push_committed(1); });
            broker.every(2 * minute, [queue] { queue->poll(50); });
        }
        broker.add_idle_caches();
    });
    simulate("slow_consumer_at_own_limit",
             [](Watched& broker) { broker.acknowledge_every(broker.add_victim(1'000, 100'000), 5 * second, 1, 1'000); });
    simulate("long_jobs_at_own_limits", [](Watched& broker) {
        for (Queue* queue : broker.add_named("jobs", 100, 1'000, 1'000, 100'000)) broker.acknowledge_every(*queue, 2 * minute, 1, 1'000);
    });
    simulate("rare_failed_read", [](Watched& broker) {
        Queue* queue = broker.add_backlogs("healthy", 1)[0];
        broker.every(tick, [queue] { queue->reads_fail_after = queue->stats().fetches % 300 == 0 ? millisecond : 0; });
    });
    simulate("throttled_producers", [](Watched& broker) {
        broker.add_backlogs();
        broker.add_producers(100, {Call::reserve, MiB, 0, 2 * second});
    });
    simulate("large_prefetch", [](Watched& broker) {
        for (Queue* queue : broker.add_named("greedy", 100, 10'000, 3'000)) broker.acknowledge_every(*queue, 3 * second, 1, 1'000);
        broker.add_producers(1, small_producer);
    });
    simulate("consumer_pauses_during_read", [](Watched& broker) {
        broker.world.disk.read_time = second;
        Queue& queue = broker.add_victim(1'000);
        queue.stall(10);
        queue.stall(0);
    });
}

TEST_CASE("wasteful_reads") {
    simulate("short_pages", [](Watched& broker) {
        for (Queue* queue : broker.add_named("crowded", 300, 70'000, 2'000)) broker.acknowledge_every(*queue, second, 1, 20);
    });
    simulate("short_pages_at_slow_store", [](Watched& broker) {
        broker.add_backlogs("victim", 10, 2'000);
        broker.block_in_reads(2 * tick);
    });
    simulate("short_pages_beside_backlogs", [](Watched& broker) {
        broker.add_backlogs("victim", 10, 2'000);
        broker.add_backlogs();
    });
    simulate("pages_read_twice", [](Watched& broker) {
        for (Queue* queue : broker.add_named("slow", 100, 5'000, 3'000)) broker.acknowledge_every(*queue, 5 * tick, 1, 5);
        broker.add_producers(1, {Call::reserve, 56 * MiB, 5 * second, tick});
    });
}

TEST_CASE("queues_that_stand_still") {
    simulate("store_down", [](Watched& broker) { broker.fail_reads(broker.add_backlogs("victim"), millisecond); });
    simulate("all_reads_hang", [](Watched& broker) { broker.fail_reads(broker.add_backlogs("victim"), hour); });
    simulate("hung_reads_block_the_line", [](Watched& broker) {
        broker.world.disk.read_time = tick;
        broker.set_max_reads(2);
        broker.fail_reads(broker.add_backlogs("victim"), hour);
    });
    simulate("damaged_message", [](Watched& broker) {
        broker.add_backlogs();
        broker.add_backlogs("victim", 1)[0]->first_unreadable = 6'000;
    });
    simulate("one_read_hangs", [](Watched& broker) {
        broker.add_backlogs();
        broker.fail_reads(broker.add_backlogs("victim", 1), hour);
    });
    simulate("reads_of_one_queue_time_out", [](Watched& broker) {
        broker.add_backlogs();
        broker.fail_reads(broker.add_backlogs("victim", 1), minute);
    });
    simulate("read_hangs_between_polls_and_writes", [](Watched& broker) {
        Queue& queue = broker.add_victim(long_backlog);
        broker.fail_reads({&queue}, hour);
        broker.every(second, [&queue] { queue.poll(50); });
        broker.every(tick, [&queue] { queue.write(2 * tick); });
    });
    simulate("each_rare_retry_fails", [](Watched& broker) {
        Queue& queue = broker.add_victim(1'000);
        queue.reads_fail_after = millisecond;
        broker.every(20 * second, [&queue] { queue.poll(50); });
    });
    simulate("lost_commit", [](Watched& broker) {
        Queue& queue = broker.add_victim(0);
        broker.every(tick, [&queue] { queue.write(2 * tick); });
        broker.acknowledge_every(queue, tick, 10, 50);
        broker.at_onset([&queue] { queue.write(hour); });
    });
    simulate("lost_commit_beside_long_polls", [](Watched& broker) {
        Queue& queue = broker.add_victim(0);
        queue.write(hour);
        broker.every(30 * second, [&broker, &queue] {
            queue.stall(10);
            broker.world.schedule.after(20 * second, [&queue] { queue.detach(); });
        });
    });
    simulate("writes_fail_behind_backlogs", [](Watched& broker) {
        Queue* queue = broker.add_backlogs("victim", 1)[0];
        broker.at_onset([queue] { queue->write(hour); });
    });
    simulate("lost_commit_without_consumers", [](Watched& broker) { broker.add_victim(0).write(hour); });
    simulate("batch_above_own_limit", [](Watched& broker) { broker.add_victim(1'000, 100'000).consume_batches(200, 200, tick); });
}

// After one failed read, every read returns an empty page. The victim has 100 messages that are only in the store, and
// its neighbour needs no read.
Queue& add_queue_with_empty_pages(Watched& broker) {
    Queue* live = broker.add_named("live", 1, 1'000, 0)[0];
    broker.acknowledge_every(*live, tick, 10, 50);
    broker.every(second, [live] { live->push_committed(1); });
    Queue& victim = *broker.add_named("victim", 1, MiB, 0)[0];
    broker.memory.increase(broker.memory.limit());
    victim.push_committed(100);
    broker.memory.decrease(broker.memory.limit());
    victim.reads_fail_after = millisecond; // the simulated consumer tolerates errors only after such a read
    victim.stall(1);
    broker.run(tick);
    victim.detach();
    broker.world.disk.hides_errors = true;
    return victim;
}

TEST_CASE("a_brief_gap_creates_no_series_and_healthy_groups_are_not_asked_for_each_queue") {
    struct EmptyStore : queuecore::Store {
        std::size_t fetch(std::uint64_t, std::uint64_t, std::size_t, std::uint64_t, qc_message*) override { return 0; }
    } store;
    struct CountingGroup : queuecore::Group {
        using Group::Group;
        std::uint64_t queue_missing_messages(qc_queue_id queue) const {
            questions += 1;
            return Group::queue_missing_messages(queue);
        }
        mutable int questions = 0;
    } group(queuecore::Usage(0));
    StallWatch watch;
    const qc_queue_id queue = group.add_queue(store);
    group.open_counted(queue, 1, 3, 3);
    watch.add(group, queue, "expiring");
    CHECK_EQUAL(group.questions, 0);

    qc_message message;
    group.tick();
    CHECK_EQUAL(group.pull(queue, &message, 1), 0);
    simulated_ms += 5'000;
    watch.tick(group);
    CHECK_EQUAL(group.questions, 0);
    CHECK_EQUAL(watch.stopped_queues().size(), 0);
}

TEST_CASE("queues_that_stop_at_missing_messages") {
    simulate("failed_query_returns_empty_page", [](Watched& broker) { add_queue_with_empty_pages(broker).consume(10, millisecond); });
    simulate("empty_pages_for_a_poller",
             [](Watched& broker) { broker.every(20 * second, [&queue = add_queue_with_empty_pages(broker)] { queue.poll(50); }); });
    simulate("rows_reported_a_minute_late", [](Watched& broker) {
        Queue& queue = add_queue_with_empty_pages(broker);
        queue.consume(10, millisecond);
        broker.at_onset([&broker, &queue] {
            CHECK_EQUAL(broker.first_group().missing_messages(), 100);
            const qc_cursor_stats stats = queue.stats();
            for (Count sequence = stats.first_stored; sequence <= stats.last_stored; ++sequence) {
                CHECK_EQUAL(broker.first_group().remove_message(queue.id(), sequence), 0);
            }
        });
    });
    simulate("consumer_leaves_stopped_queue", [](Watched& broker) {
        Queue& queue = add_queue_with_empty_pages(broker);
        queue.consume(10, millisecond);
        broker.at_onset([&queue] { queue.detach(); });
    });
    simulate("missing_messages_are_skipped", [](Watched& broker) {
        Queue& queue = add_queue_with_empty_pages(broker);
        queue.consume(10, millisecond);
        broker.world.schedule.at(4 * minute, [&broker, &queue] { broker.first_group().skip_missing(queue.id()); });
    });
}

TEST_CASE("brokers_that_stand_still") {
    simulate("full_and_producer_waits", [](Watched& broker) {
        broker.leak_all_memory();
        broker.add_producers(1, small_producer);
    });
    simulate("full_and_producer_times_out", [](Watched& broker) {
        broker.leak_all_memory();
        broker.world.schedule.every(3 * second, minute + tick, [&broker] {
            const auto request = broker.memory.reserve_async(100'000, [](qc_status /*status*/) {});
            broker.world.schedule.after(3 * second, [&broker, request] { CHECK(broker.memory.cancel(request)); });
        });
    });
    simulate("full_and_producer_tries", [](Watched& broker) {
        broker.leak_all_memory();
        broker.add_producer_that_tries();
    });
    simulate("full_and_producer_pauses", [](Watched& broker) {
        broker.leak_all_memory();
        broker.add_producers(1, {Call::notify_below, 70, tick});
    });
    simulate("dispatcher_hangs", [](Watched& broker) {
        broker.add_backlogs();
        broker.block_in_reads(hour);
    });
    simulate("dispatcher_crawls", [](Watched& broker) {
        broker.add_backlogs("victim", 1);
        broker.block_in_reads(minute);
    });
}

TEST_CASE("short_backlogs") {
    simulate("offline_subscribers", [](Watched& broker) { broker.add_devices(2, 2); });
    simulate("offline_subscribers_at_busy_broker", [](Watched& broker) {
        broker.world.disk.read_time = tick;
        broker.memory.increase(broker.memory.limit() * 8 / 10);
        broker.add_devices(2, 2);
    });
    simulate("offline_subscribers_beside_pages_of_eight", [](Watched& broker) {
        broker.add_devices(2, 1);
        broker.acknowledge_every(*broker.add_named("large", 1, 128 * KiB, long_backlog)[0], tick, 10, 20);
    });
    simulate("offline_subscribers_get_messages_while_connecting", [](Watched& broker) {
        broker.world.disk.read_time = tick;
        broker.every(tick, [&broker] {
            for (Queue* device : broker.connect_devices(2, 2)) device->write(2 * tick);
        });
    });
    simulate("short_pages_at_own_limits", [](Watched& broker) { broker.add_backlogs("victim", 2, 2'000); });
    simulate("short_pages_beside_offline_subscribers", [](Watched& broker) {
        broker.add_backlogs("victim", 2, 2'000);
        broker.add_devices(3, 4);
    });
    simulate("short_pages_of_offline_subscribers", [](Watched& broker) {
        broker.memory.increase(broker.memory.limit() * 92 / 100);
        broker.add_devices(1, 4, 1);
    });
    // Each read exhausts its backlog, but there would be no backlog if the message had been cached.
    simulate("live_messages_at_full_broker", [](Watched& broker) {
        broker.memory.increase(60 * MiB);
        for (Queue* queue : broker.add_named("victim", 20, 500'000, 0)) {
            queue->consume(10, millisecond);
            broker.every(second / 2, [queue] { queue->push_committed(1); });
        }
    });
    simulate("one_read_per_live_message", [](Watched& broker) {
        for (Queue* queue : broker.add_named("victim", 2, 1'000, 1, 500)) {
            queue->consume(10, millisecond);
            broker.every(tick, [queue] { queue->push_committed(1); });
        }
    });
}

// A pull waits for memory. Its consumer then withdraws its credit and acknowledges all but `kept` messages.
void withdraw_credit(Watched& broker, Bytes own_limit, Count kept) {
    const auto burst = broker.memory.try_acquire(own_limit == 0 ? broker.memory.limit() : 1);
    Queue& queue = *broker.add_named("victim", 1, 100'000, 1'000, own_limit)[0];
    queue.stall(1'000);
    broker.run(second);
    CHECK_EQUAL(queue.stats().last_wait, own_limit == 0 ? QC_WAIT_PARENT : QC_WAIT_MEMORY);
    queue.stall(0);
    for (Count sequence = 1; queue.stats().held > kept; ++sequence) queue.acknowledge(sequence);
}

// Its next message fits neither the free memory nor the reserve pool, and it has nothing in flight.
void starve_at_hard_limit(Watched& broker) {
    broker.memory.increase(50 * MiB);
    broker.world.queue_options.hard_limit = 1;
    broker.add_named("victim", 1, 30 * MiB, 10)[0]->consume(1, tick);
}

TEST_CASE("the_memory_wait_alert_fires_for_starved_queues_but_not_after_credit_is_withdrawn") {
    simulate("credit_withdrawn", [](Watched& broker) { withdraw_credit(broker, 0, 0); });
    simulate("credit_withdrawn_with_messages_in_flight", [](Watched& broker) { withdraw_credit(broker, 0, 2); });
    simulate("credit_withdrawn_at_own_limit", [](Watched& broker) { withdraw_credit(broker, MiB, 2); });
    simulate("hard_limit_with_nothing_in_flight", starve_at_hard_limit);
    // Memory is only free between its polls, so each wait is over within a second.
    simulate("poller_always_finds_memory_short", [](Watched& broker) {
        broker.world.queue_options.hard_limit = 1;
        Queue* queue = broker.add_named("victim", 1, 30 * MiB, 10)[0];
        broker.every(30 * second, [&broker, queue] {
            broker.memory.increase(50 * MiB);
            queue->stall(1);
            queue->stall(0);
            broker.world.schedule.after(second, [&broker] { broker.memory.decrease(50 * MiB); });
        });
    });
}

TEST_CASE("ids_and_counts") {
    simulate("short_write_outage", [](Watched& broker) { broker.deduplicate(295 * second); });
    simulate("long_write_outage", [](Watched& broker) { broker.deduplicate(6 * minute); });
    simulate("restart_resumes_old_write", [](Watched& broker) {
        const qc_record saved{qc_key{{1}}, 0, 0, 1}; // it was live ten minutes ago
        broker.history.restore(&saved, 1, 10 * minute, std::chrono::steady_clock::now());
        const qc_entry resumed = broker.insert_id("resumed", std::chrono::minutes(10));
        broker.world.schedule.after(minute, [&broker, resumed] { CHECK(broker.history.erase(resumed)); });
        broker.deduplicate();
    });
    simulate("one_id_leaks", [](Watched& broker) {
        broker.deduplicate();
        broker.at_onset([&broker] { broker.insert_id("leaked"); });
    });
    simulate("bytes_released_twice",
             [](Watched& broker) { broker.every(second, [&broker] { qc_usage_decrease(broker.write_budget.c_ptr(), 1'000); }); });
    simulate("bytes_released_twice_between_bursts", [](Watched& broker) {
        broker.every(4 * minute, [&broker] {
            broker.write_budget.increase(MiB);
            qc_usage_decrease(broker.write_budget.c_ptr(), 1'000);
            broker.world.schedule.after(3 * minute, [&broker] { qc_usage_decrease(broker.write_budget.c_ptr(), MiB); });
        });
    });
}

TEST_CASE("write_budgets") {
    simulate("bursts_fill_write_budget", [](Watched& broker) {
        broker.every(4 * minute, [&broker] {
            broker.write_budget.increase(16 * MiB);
            broker.world.schedule.after(3 * minute, [&broker] { broker.write_budget.decrease(16 * MiB); });
        });
    });
    simulate("saturated_write_budget", [](Watched& broker) { broker.saturate_write_budget(second); });
    simulate("writes_hang", [](Watched& broker) { broker.saturate_write_budget(hour); });
    simulate("writes_hang_and_producer_tries",
             [](Watched& broker) { broker.every(tick, [&broker] { broker.write_budget.try_acquire(MiB).detach(); }); });
}

} // namespace
