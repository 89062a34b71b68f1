// The failures of its store that the reference broker must survive.
#ifndef QUEUECORE_TESTS_EXAMPLES_STORE_FAULTS_HPP
#define QUEUECORE_TESTS_EXAMPLES_STORE_FAULTS_HPP

#include "broker_rig.hpp"

#include <sys/wait.h>

inline void publish_orders(Rig& rig, const std::string& queue, int first, int last) {
    for (int number = first; number <= last; ++number) rig.publish(queue, order(number));
}

inline void restart_with_backlog(Rig& rig, int messages) {
    publish_orders(rig, "q", 1, messages);
    rig.wait_for_stored(messages);
    rig.restart();
}

// Stops the broker, and stores orders that have their numbers as their sequence numbers.
inline void store_backlog(Rig& rig, const std::string& name, int messages, std::size_t bytes = 1000) {
    rig.stop();
    const QueueNumber queue = rig.count_rows("queues") + 1;
    Batch batch{{NameQueue{queue, name, 1}, nullptr}};
    for (int number = 1; number <= messages; ++number) {
        batch.push_back({Insert{queue, static_cast<std::uint64_t>(number), order(number, bytes), std::nullopt}, nullptr});
    }
    rig.store->commit(batch);
}

// Keeps the writer in the commit of one message, so that later changes wait.
inline void hang_the_disk(Rig& rig) {
    const int before = rig.stored;
    rig.publish("first", order(1));
    rig.wait_for_stored(before + 1); // its queue now exists, so the next commit has only the message
    rig.stored -= 1;
    disk::flushes_hang = true;
    rig.publish("first", order(2));
    wait_until([] { return disk::hung_flushes > 0; });
}

TEST_CASE("concurrent_publishers_keep_their_order") {
    Rig rig;
    rig.subscribe("q");
    std::vector<std::thread> publishers(4);
    for (int i = 0; i < 4; ++i) publishers[i] = std::thread([&rig, i] { publish_orders(rig, "q", 100 * i, 100 * i + 99); });
    for (std::thread& publisher : publishers) publisher.join();
    int next[4] = {};
    for (const int number : rig.take_deliveries("q", 400)) CHECK_EQUAL(number % 100, next[number / 100]++);
}

TEST_CASE("failed_pipelined_writes_lose_and_reorder_nothing") {
    Rig rig;
    rig.fail_inserts("true", "io_error(23)");
    disk::lose_every_nth_reply = 5;
    rig.subscribe("q");
    publish_orders(rig, "q", 1, 200);
    rig.wait_for_stored(200);
    rig.expect_deliveries("q", 1, 200);
    rig.wait_for_log("injected");
    rig.wait_for_log("disk I/O error");
    wait_until([&] { return rig.count_rows() == 0; });
    rig.check_saved_total();
}

TEST_CASE("an_unstorable_message_blocks_neither_the_queue_nor_its_id") {
    Rig rig;
    rig.subscribe("q");
    rig.publish("q", order(1, rig.limits.max_message_bytes));
    wait_until([&] { return rig.rejected == 1; });
    publish_orders(rig, "q", 1, 3);
    rig.expect_deliveries("q", 1, 3);
}

// The store refuses the fifth message only when it tries to write it, in the middle of a batch.
TEST_CASE("an_unstorable_message_does_not_take_its_batch_with_it") {
    Rig rig;
    disk::max_row_bytes = 1500;
    hang_the_disk(rig);
    for (int number = 1; number <= 9; ++number) rig.publish("q", order(number, number == 5 ? 2000 : 1000));
    disk::flushes_hang = false;
    wait_until([&] { return rig.stored + rig.rejected == 10; });
    CHECK_EQUAL(rig.rejected, 1);
    rig.publish("q", order(5));
    rig.subscribe("q");
    CHECK(rig.take_deliveries("q", 9) == std::vector<int>({1, 2, 3, 4, 6, 7, 8, 9, 5}));
}

TEST_CASE("waiting_changes_share_one_transaction") {
    Rig rig;
    hang_the_disk(rig);
    const std::int64_t before = disk::commits;
    publish_orders(rig, "q", 1, 10);
    disk::flushes_hang = false;
    rig.wait_for_stored(11);
    CHECK_EQUAL(disk::commits - before, 2); // including the one that hung
}

// A producer fills the store. Then a consumer arrives, and everything must get through in order.
inline void fill_and_drain(Rig& rig, int messages, const std::string& error) {
    std::thread producer([&] { publish_orders(rig, "q", 1, messages); });
    rig.wait_for_log(error);
    rig.subscribe("q");
    rig.expect_deliveries("q", 1, messages);
    producer.join();
}

TEST_CASE("a_full_store_does_not_deadlock") {
    Rig rig;
    rig.limit_store_to(1 << 20);
    fill_and_drain(rig, 1500, "database or disk is full");
}

// The file system is full, long before the store's maximum size. SQLite's log is the first to need more room.
TEST_CASE("a_disk_too_full_for_the_log_does_not_deadlock") {
    Rig rig;
    disk::free_bytes = 500'000;
    fill_and_drain(rig, 2500, "cannot extend");
}

TEST_CASE("a_disk_too_full_for_the_database_does_not_deadlock") {
    Rig rig;
    rig.subscribe("warm-up"); // grows the log to its usual size
    for (int number = 1; number <= 400; ++number) {
        rig.publish("warm-up", order(number));
        rig.wait_for_stored(number);
    }
    disk::free_bytes = 1'500'000;
    fill_and_drain(rig, 4000, "cannot extend");
}

TEST_CASE("a_disk_that_fills_during_a_restart_can_be_drained") {
    Rig rig;
    store_backlog(rig, "q", 500);
    rig.store.reset();
    disk::free_bytes = 0;
    rig.restart();
    rig.publish("large", order(1, 900'000)); // fits only once the backlog is gone
    rig.wait_for_log("cannot extend");
    rig.subscribe("q");
    rig.expect_deliveries("q", 1, 500);
    rig.wait_for_stored(1);
    wait_until([&] { return rig.count_rows() == 1; });
}

// Two connections stand in for slow reads, of which one is always in progress.
TEST_CASE("overlapping_reads_do_not_make_the_log_grow_without_bound") {
    Rig rig;
    std::atomic<bool> is_done{false};
    std::thread reads([&] {
        Sqlite connections[] = {Sqlite(rig.file.path()), Sqlite(rig.file.path())};
        connections[1].run("BEGIN");
        for (int turn = 0; !is_done; turn = 1 - turn) {
            connections[turn].run("BEGIN");
            connections[turn].run("SELECT * FROM totals");
            connections[1 - turn].run("COMMIT");
            const std::int64_t commits = disk::commits; // the read lasts until the next commit, or for 50 ms
            for (int i = 0; i < 50 && disk::commits == commits; ++i) std::this_thread::sleep_for(1ms);
        }
    });
    std::uint64_t peak = 0;
    for (int number = 1; number <= 100; ++number) {
        rig.publish("q", order(number, 1'000'000));
        peak = std::max<std::uint64_t>(peak, std::filesystem::file_size(rig.file.path() + "-wal"));
    }
    is_done = true;
    reads.join();
    CHECK_AT_MOST(peak, DatabaseFile::max_log_bytes + (16 << 20));
}

TEST_CASE("a_permanent_error_stops_the_broker_instead_of_hanging") {
    Rig rig;
    restart_with_backlog(rig, 5);
    rig.fail_inserts("true", "a_function_of_a_later_sqlite()");
    publish_orders(rig, "q", 6, 45); // more than the write budget
    wait_until([&] { return rig.unknown == 40 && rig.failures == 1; });
    rig.wait_for_log("no such function: a_function_of_a_later_sqlite; retrying cannot fix this");
    rig.subscribe("q");
    let_time_pass();
    CHECK_EQUAL(rig.take_deliveries("q", 0).size(), 0); // their acknowledgements could not be stored
    rig.repair_inserts();
    rig.restart();
    rig.subscribe("q");
    rig.expect_deliveries("q", 1, 5);
}

TEST_CASE("a_permanent_error_ends_the_process_if_nobody_handles_it") {
    const TemporaryFile file; // the child cannot remove its own files
    const pid_t child = fork();
    if (child == 0) {
        setenv("TMPDIR", std::filesystem::path(file.path()).parent_path().c_str(), 1);
        Rig rig;
        rig.options.on_failure = nullptr;
        rig.restart();
        rig.fail_inserts("true", "a_function_of_a_later_sqlite()");
        rig.publish("q", order(1));
        wait_until([&] { return rig.unknown == 1; });
        sleep(5);
        _exit(0);
    }
    int status = 0;
    CHECK_EQUAL(waitpid(child, &status, 0), child);
    CHECK(WIFEXITED(status));
    CHECK_EQUAL(WEXITSTATUS(status), EXIT_FAILURE);
}

TEST_CASE("a_busy_database_is_retried") {
    Rig rig;
    Sqlite other(rig.file.path());
    other.run("BEGIN IMMEDIATE");
    rig.publish("q", order(1));
    rig.wait_for_log("database is locked");
    other.run("ROLLBACK");
    rig.wait_for_stored(1);
}

// An idempotent consumer would take new messages for redeliveries.
TEST_CASE("sequence_numbers_are_not_reused_after_a_restart") {
    Rig rig;
    rig.subscribe("q");
    publish_orders(rig, "q", 1, 20);
    rig.expect_deliveries("q", 1, 20);
    rig.restart();
    CHECK_EQUAL(rig.count_rows(), 0);
    std::atomic<std::uint64_t> next{0};
    rig.connect("q", 1, [&](std::uint64_t sequence, const Body& /*body*/) { next = sequence; });
    rig.publish("q", order(21));
    wait_until([&] { return next != 0; });
    CHECK_EQUAL(next, 21);
}

TEST_CASE("startup_does_not_scan_the_backlog") {
    constexpr int queues = 4;
    Rig rig;
    for (int i = 0; i < queues; ++i) store_backlog(rig, std::to_string(i), 2500);
    const std::int64_t before = disk::steps;
    rig.restart();
    CHECK_AT_MOST(disk::steps - before, queues * 250);
}

TEST_CASE("hung_subscribers_do_not_block_a_healthy_queue") {
    Rig rig;
    rig.memory.set_limit(20 * size_of(order(1)));
    for (int i = 0; i < 20; ++i) {
        rig.subscribe(std::to_string(i), Acks::none);
        publish_orders(rig, std::to_string(i), 1, 12);
    }
    for (int i = 0; i < 20; ++i) rig.take_deliveries(std::to_string(i), 1);
    CHECK_AT_MOST(rig.memory.limit(), rig.memory.bytes());
    rig.memory.set_limit(size_of(order(1))); // closes the headroom that the group leaves to producers
    CHECK(rig.memory.is_full());
    rig.subscribe("q");
    publish_orders(rig, "q", 1, 100);
    rig.expect_deliveries("q", 1, 100);
}

TEST_CASE("many_backlogs_survive_a_restart_and_an_outage") {
    Rig rig;
    rig.memory.set_limit(1 << 20);
    for (int i = 0; i < 500; ++i) publish_orders(rig, std::to_string(i), 1, 2);
    rig.wait_for_stored(1000);
    rig.restart();
    rig.replace_table("SELECT * FROM hidden WHERE io_error(1)");
    for (int i = 0; i < 500; ++i) rig.subscribe(std::to_string(i));
    rig.publish("0", order(3));
    rig.wait_for_log("read: queue ");
    rig.wait_for_log("write: ");
    rig.restore_table();
    for (int i = 0; i < 500; ++i) rig.expect_deliveries(std::to_string(i), 1, i == 0 ? 3 : 2);
}

TEST_CASE("a_hung_read_does_not_stall_its_queue") {
    Rig rig;
    rig.options.read_timeout = 200ms;
    restart_with_backlog(rig, 5);
    rig.hang_reads();
    rig.subscribe("q");
    rig.wait_for_log("timed out");
    rig.restore_table();
    rig.expect_deliveries("q", 1, 5);
}

TEST_CASE("an_invalid_page_does_not_end_the_broker") {
    Rig rig;
    restart_with_backlog(rig, 30);
    rig.replace_table("SELECT * FROM hidden UNION ALL SELECT * FROM hidden");
    rig.subscribe("q");
    rig.wait_for_log(std::string("read: queue \"q\": ") + qc_status_string(QC_ERR_STORE));
    rig.restore_table();
    rig.expect_deliveries("q", 1, 30);
    wait_until([&] { return rig.count_rows() == 0; });
}

TEST_CASE("a_backup_does_not_block_publishes") {
    Rig rig;
    Sqlite backup(rig.file.path());
    backup.run("BEGIN");
    backup.run("SELECT count(*) FROM messages");
    for (int number = 1; number <= 75; ++number) rig.publish("q", order(number, 1'000'000));
    rig.wait_for_stored(75);
    CHECK(std::filesystem::file_size(rig.file.path() + "-wal") > DatabaseFile::max_log_bytes);
    CHECK(!rig.has_logged("restarting SQLite's log")); // which would have waited for the busy timeout
}

// A log that was left behind would be applied to the restored file.
TEST_CASE("a_backup_can_be_restored_after_a_shutdown") {
    Rig rig;
    const std::string path = rig.file.path(), backup = path + ".backup";
    store_backlog(rig, "q", 5);
    rig.store.reset();
    std::filesystem::copy_file(path, backup);
    rig.restart();
    store_backlog(rig, "later", 50);
    rig.store.reset();
    std::filesystem::rename(backup, path);
    rig.restart();
    CHECK_EQUAL(rig.count_rows(), 5);
}

TEST_CASE("a_new_consumer_gets_the_unacknowledged_messages") {
    Rig rig;
    restart_with_backlog(rig, 30);
    rig.subscribe("q", Acks::none);
    rig.expect_deliveries("q", 1, 10);
    rig.subscribe("q");
    rig.expect_deliveries("q", 1, 30);
}

inline void fill_window_with_pending_deletes(Rig& rig) {
    rig.memory.set_limit(1 << 20); // so that a page fills the window
    rig.options.max_pending_deletes = 1;
    restart_with_backlog(rig, 30);
    rig.fail_deletes();
    rig.subscribe("q");
    rig.wait_for_log("injected");
    rig.expect_deliveries("q", 1, 10);
}

TEST_CASE("deletes_do_not_pile_up_behind_a_fast_consumer") {
    Rig rig;
    fill_window_with_pending_deletes(rig);
    rig.subscribe("q"); // reconnecting must not reopen the window
    let_time_pass();
    CHECK_EQUAL(rig.take_deliveries("q", 0).size(), 0);
    rig.repair_deletes();
    rig.expect_deliveries("q", 11, 30);
}

TEST_CASE("credit_returns_before_the_delete_commits") {
    Rig rig;
    restart_with_backlog(rig, 50);
    rig.fail_deletes();
    rig.subscribe("q");
    rig.expect_deliveries("q", 1, 50);
}

TEST_CASE("failing_deletes_do_not_block_inserts") {
    Rig rig;
    fill_window_with_pending_deletes(rig);
    publish_orders(rig, "q", 31, 100);
    rig.wait_for_stored(100);
}

TEST_CASE("failing_deletes_do_not_block_shutdown") {
    Rig rig;
    fill_window_with_pending_deletes(rig);
    rig.stop();
    CHECK_EQUAL(rig.count_rows(), 30);
}

TEST_CASE("shutdown_stores_nothing_behind_a_failed_write") {
    Rig rig;
    rig.fail_inserts("CAST(new.id AS TEXT) = '3'");
    publish_orders(rig, "q", 1, 10);
    rig.wait_for_stored(2);
    rig.stop();
    CHECK_EQUAL(rig.stored, 2);
    CHECK_EQUAL(rig.unknown, 8);
    CHECK_EQUAL(rig.count_rows(), 2);
}

inline void start_hung_read(Rig& rig) {
    restart_with_backlog(rig, 5);
    rig.hang_reads();
    rig.subscribe("q");
    wait_until([&] { return rig.memory.bytes() > 0; }); // the read has reserved its page
    std::this_thread::sleep_for(50ms);                  // lets a worker start it; its timeout is an hour away
}

TEST_CASE("a_hung_read_does_not_block_shutdown") {
    Rig rig;
    start_hung_read(rig);
    rig.stop();
}

#endif
