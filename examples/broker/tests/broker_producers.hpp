// The reference broker's backpressure, disk quota and shutdown.
#ifndef QUEUECORE_TESTS_EXAMPLES_BROKER_PRODUCERS_HPP
#define QUEUECORE_TESTS_EXAMPLES_BROKER_PRODUCERS_HPP

#include "unsent_bodies.hpp"

TEST_CASE("shutdown_answers_producers_that_wait_for_the_budget") {
    Rig rig;
    rig.fill_write_budget();
    for (int i = 1; i <= 200; ++i) CHECK(rig.start_publish("q", order(i, rig.options.write_budget)).valid());
    rig.stop();
    CHECK_EQUAL(rig.unknown, 201);
}

// Each confirm makes its connection publish another message that it has already received, even during the shutdown.
TEST_CASE("shutdown_under_load_answers_every_publish") {
    for (int round = 0; round < 3; ++round) {
        Rig rig;
        disk::flush_micros = 1000;
        int sent = 0;
        std::function<void(ProducerId, qc_queue_id, int)> send = [&](ProducerId producer, qc_queue_id queue, int left) {
            rig.broker->producers().publish(producer, queue, order(++sent), [&, producer, queue, left](Outcome outcome) {
                rig.count_outcome()(outcome);
                if (left > 1) send(producer, queue, left - 1);
            });
        };
        rig.run([&] {
            for (int i = 0; i < 24; ++i) send(rig.broker->producers().add([] {}), rig.id("q"), i == 0 ? 40'000 : 300);
        });
        wait_until([&] { return rig.stored >= 60 + 7 * round; });
        rig.stop();
        CHECK(rig.unknown > 0);
        CHECK_EQUAL(rig.stored + rig.unknown, 40'000 + 23 * 300);
        CHECK_EQUAL(rig.count_rows(), rig.stored);
    }
}

TEST_CASE("a_quiet_producer_waits_for_few_flushes_beside_a_flood") {
    Rig rig;
    rig.options.write_budget = 1 << 20;
    rig.restart();
    hang_the_disk(rig);
    rig.flood("noisy", 1, 1'000'000, 100);
    CHECK(rig.broker->write_budget().is_full());
    std::atomic<std::int64_t> flushes{-1};
    const std::int64_t before = disk::flushes;
    rig.run([&] {
        const auto confirm = [&](Outcome) { flushes = disk::flushes - before; };
        rig.broker->producers().publish(rig.broker->producers().add([] {}), rig.id("quiet"), order(1), confirm);
    });
    disk::flush_micros = 2000;
    disk::flushes_hang = false;
    wait_until([&] { return flushes >= 0; });
    CHECK_AT_MOST(flushes, 20);
}

// Each client times out, closes its connection, reconnects and sends its message again, with or without an ID.
TEST_CASE("reconnects_during_an_outage_leave_no_messages_behind") {
    constexpr int clients = 20, attempts = 30;
    Rig rig;
    hang_the_disk(rig);
    std::vector<std::weak_ptr<const Message>> bodies;
    for (int attempt = 0; attempt < attempts; ++attempt) {
        rig.run([&] {
            for (int client = 0; client < clients; ++client) {
                const Body body = make_body(client % 2 == 0 ? std::to_string(client) : "", std::string(1000, 'x'));
                const ProducerId producer = rig.broker->producers().add([] {});
                rig.broker->producers().publish(producer, rig.id("q"), body, rig.count_outcome());
                rig.broker->producers().remove(producer);
                bodies.emplace_back(body);
            }
        });
    }
    const auto kept = std::count_if(bodies.begin(), bodies.end(), [](const auto& body) { return !body.expired(); });
    CHECK_AT_MOST(kept, 16); // the write budget
    CHECK_EQUAL(rig.unknown, clients * attempts - kept);
    CHECK_EQUAL(rig.broker->write_budget().stats().waiting, 0);
    disk::flushes_hang = false;
    rig.run([] {});
    wait_until([&] { return rig.stored == kept + 1; });
    CHECK_EQUAL(rig.broker->disk_quota().bytes(), rig.number("SELECT bytes FROM totals"));
}

TEST_CASE("a_producer_that_leaves_just_after_its_grant_leaks_no_quota") {
    Rig rig;
    rig.options.disk_quota = 1;
    restart_with_backlog(rig, 1);
    ProducerId producer = 0;
    rig.run([&] {
        producer = rig.broker->producers().add([] {});
        CHECK(!rig.broker->producers().publish(producer, rig.id("q"), order(2), rig.count_outcome()));
    });
    rig.run([&] { // this one leaves before its grant
        const ProducerId impatient = rig.broker->producers().add([] {});
        CHECK(!rig.broker->producers().publish(impatient, rig.id("q"), order(3), rig.count_outcome()));
        rig.broker->producers().remove(impatient);
    });
    rig.purge("q", [&](Outcome) { rig.broker->producers().remove(producer); }); // runs before the grant's event
    wait_until([&] { return rig.unknown == 2; });
    rig.expect_empty_store();
    CHECK_EQUAL(rig.broker->dedup_stats().unanswered, 0);
    rig.subscribe("q");
    publish_orders(rig, "q", 2, 3); // neither resend is taken for a duplicate
    rig.expect_deliveries("q", 2, 3);
}

TEST_CASE("the_disk_quota_pauses_producers_and_survives_a_restart") {
    Rig rig;
    rig.options.disk_quota = 10 * disk_size_of(order(1)) + 1;
    restart_with_backlog(rig, 10);
    CHECK(rig.broker->disk_quota().is_full());
    rig.flood("q", 11, 100);
    let_time_pass();
    CHECK_EQUAL(rig.stored, 10);
    CHECK_EQUAL(rig.broker->write_budget().bytes(), 0);
    rig.subscribe("q");
    rig.expect_deliveries("q", 1, 100);
    rig.expect_empty_store();
}

TEST_CASE("released_messages_return_their_disk_quota") {
    Rig rig;
    restart_releasing_all(rig, 3);
    CHECK_EQUAL(rig.broker->disk_quota().bytes(), 3 * disk_size_of(order(1)));
    Client client(rig, "q", 3);
    client.forward(1, 3);
    client.ack(1, 3);
    rig.expect_empty_store();
}

// The jobs fill the quota, and the worker acknowledges each one only when its result has been confirmed.
TEST_CASE("a_worker_makes_progress_on_a_full_quota") {
    constexpr int jobs = 500;
    Rig rig;
    rig.options.disk_quota = 100'000;
    rig.restart();
    rig.flood("jobs", 1, jobs, 3000);
    rig.wait_for_stored(33);
    CHECK(rig.broker->disk_quota().is_full());
    rig.subscribe("results");
    rig.run([&] {
        const ProducerId worker = rig.broker->producers().add([] {}, Role::consumer);
        rig.add_consumer("jobs", 10, [&rig, worker](ConsumerId consumer, const owning::Delivery<Body>& job) {
            const auto acknowledge = [&rig, consumer, sequence = job.sequence](Outcome) {
                rig.broker->consumers().acknowledge(consumer, sequence);
            };
            rig.broker->producers().publish(worker, rig.id("results"), order(std::stoi(job.body->id)), acknowledge);
        });
    });
    rig.expect_deliveries("results", 1, jobs);
    rig.expect_empty_store();
}

// A producer has exceeded the quota by a large message, and the broker has restarted with a lower one.
TEST_CASE("consumers_that_publish_can_use_the_stores_capacity_and_no_more") {
    constexpr std::size_t bytes = 1'000'000;
    Rig rig;
    rig.limits = {16 << 20, 1h, 100}; // a capacity of 4.5 million bytes
    rig.options.disk_quota = 2 * bytes + 1000;
    rig.restart();
    for (int number = 1; number <= 3; ++number) rig.publish("q", order(number, bytes));
    rig.wait_for_stored(3);
    rig.options.disk_quota = 1;
    rig.restart();
    CHECK(rig.start_publish("q", order(4)).valid());
    for (int number = 5; number <= 6; ++number) {
        rig.start_publish("q", order(number, bytes), Role::consumer);
        rig.wait_for_stored(number - 1);
    }
    CHECK(rig.start_publish("q", order(7), Role::consumer).valid());
}

TEST_CASE("messages_that_wait_for_the_budget_count_against_the_stores_capacity") {
    Rig rig;
    rig.limits = {16 << 20, 1h, 100}; // a capacity of 4.5 million bytes
    rig.options.disk_quota = 2'000'000;
    rig.restart();
    rig.fill_write_budget();
    for (int i = 1; i <= 12; ++i) rig.start_publish("q", order(i, 1'000'000), i <= 6 ? Role::producer : Role::consumer);
    CHECK_AT_MOST(rig.broker->disk_quota().bytes(), rig.store->capacity() + rig.limits.max_message_bytes);
    rig.repair_inserts();
    wait_until([&] { return rig.stored >= 6 && rig.broker->write_budget().bytes() == 0; });
    let_time_pass();
    CHECK_EQUAL(rig.stored, 6);
}

TEST_CASE("a_confirm_that_always_publishes_again_blocks_neither_the_loop_nor_the_shutdown") {
    Rig rig;
    const Body body = make_body("", "again");
    ProducerId producer = 0;
    const Confirm send = [&](Outcome) { rig.broker->producers().publish(producer, 0, body, std::cref(send)); };
    rig.fail_inserts("true", "a_function_of_a_later_sqlite()");
    rig.run([&] { rig.broker->producers().publish(producer = rig.broker->producers().add([] {}), rig.id("q"), body, send); });
    wait_until([&] { return rig.failures == 1; });
    rig.run([] {});
    rig.stop();
}

// No consumer is waiting for the write, and the write budget is almost empty.
TEST_CASE("a_write_outage_is_reported_as_a_stall") {
    Rig rig;
    restart_with_backlog(rig, 5);
    rig.fail_inserts();
    rig.publish("q", order(6));
    const auto write_stall = [&] { return rig.broker->stalls().longest()[1]; };
    wait_until([&] { return write_stall().duration > 0s; });
    CHECK(write_stall().queue == "q");
}

template <typename Error>
void expect_error(const std::string& text, const std::function<void()>& work) {
    std::string what;
    try {
        work();
    } catch (const Error& error) {
        what = error.what();
    }
    CHECK(what.find(text) != std::string::npos);
}

TEST_CASE("a_quota_that_the_store_cannot_hold_is_refused") {
    Rig rig;
    rig.limits.max_bytes = rig.options.disk_quota;
    expect_error<std::invalid_argument>("raise the store's max_bytes", [&] { rig.restart(); });
}

TEST_CASE("unusable_limits_of_messages_and_names_are_refused") {
    Rig rig;
    for (const std::uint64_t bytes : {std::uint64_t{0}, UINT64_MAX}) {
        rig.limits = {};
        rig.limits.max_message_bytes = bytes;
        expect_error<std::invalid_argument>("max_message_bytes must be from", [&] { rig.restart(); });
        rig.limits = {};
        rig.limits.max_name_bytes = bytes;
        expect_error<std::invalid_argument>("max_name_bytes must be from", [&] { rig.restart(); });
    }
}

TEST_CASE("a_store_refuses_a_second_broker_and_a_foreign_database") {
    const Rig rig;
    expect_error<DatabaseError>("another broker is using it", [&] { MessageStore{rig.file.path()}; });
    const TemporaryFile foreign;
    Sqlite(foreign.path()).run("CREATE TABLE messages (queue, sequence, id, body)");
    expect_error<DatabaseError>("has a format", [&] { MessageStore{foreign.path()}; });
}

TEST_CASE("a_producer_needs_no_resume_callback") {
    Rig rig;
    rig.fill_write_budget();
    rig.run([&] { rig.broker->producers().publish(rig.broker->producers().add(nullptr), rig.id("q"), order(1), rig.count_outcome()); });
    rig.repair_inserts();
    rig.wait_for_stored(2);
}

TEST_CASE("a_bad_queue_name_is_rejected") {
    Rig rig;
    for (const std::string& name : {std::string(), std::string(256, 'n')}) rig.publish(name, order(1));
    CHECK_EQUAL(rig.rejected, 2);
    rig.wait_for_log("its name must have 1 to 255 bytes");
}

#endif
