// The broker of docs/examples/broker.cpp under failures. Link with -lsqlite3.
#include "../../docs/examples/broker/broker.hpp"
#include "memory_pressure.hpp"
#include "store_faults.hpp"

struct Rig : Fixture {
    Rig() { restart(); }
    ~Rig() { stop(); }

    void stop() { broker.reset(); }
    void restart() {
        stop();
        broker = std::make_unique<Broker>(store, memory, Options{write_budget, read_timeout, window, release_percent});
    }
    // Runs `work` on the loop, and waits for it.
    void run(const EventLoop::Task& work) {
        const auto done = std::make_shared<std::promise<void>>();
        broker->post([&, done] {
            work();
            done->set_value();
        });
        done->get_future().wait();
    }
    void with(const std::string& queue, const std::function<void(Queue&)>& work) {
        run([&] { work(*broker->queue(queue)); });
    }
    // Returns a future if the producer must wait.
    std::future<void> start_publish(const std::string& name, const Body& body) {
        const auto answered = std::make_shared<std::promise<void>>();
        const auto confirm = [answered, count = count_outcome()](Outcome outcome) {
            count(outcome);
            answered->set_value();
        };
        bool must_wait = false;
        with(name, [&](Queue& queue) { must_wait = queue.publish(body, confirm) == Queue::Producer::must_wait; });
        return must_wait ? answered->get_future() : std::future<void>();
    }
    void publish(const std::string& name, const Body& body) {
        if (const auto answer = start_publish(name, body); answer.valid()) answer.wait();
    }
    void remove_queue(const std::string& name) {
        with(name, [&](Queue& /*queue*/) { broker->remove_queue(name); });
    }
    void subscribe(const std::string& name, Acks acks = Acks::all) {
        with(name, [&](Queue& queue) {
            queue.attach_consumer(10, [this, &queue, name, acks](std::uint64_t sequence, const Body& body) {
                if (acks == Acks::all) queue.ack(sequence);
                record_delivery(name, body);
            });
        });
    }
    Connection connect(const std::string& name, std::size_t prefetch, const OnDelivery& on_delivery) {
        std::shared_ptr<Queue> queue;
        run([&] {
            queue = broker->queue(name);
            queue->attach_consumer(prefetch, on_delivery);
        });
        return {[this, queue](std::uint64_t sequence) { run([&] { queue->on_sent(sequence); }); },
                [this, queue](std::uint64_t sequence) { run([&] { queue->ack(sequence); }); },
                [this, queue] { run([&] { queue->detach_consumer(); }); }};
    }
    qc_history_stats history() {
        qc_history_stats stats{};
        with("q", [&](Queue& queue) { stats = queue.history_stats(); });
        return stats;
    }
    void fill_write_budget() {
        fail_inserts();
        publish("other", order(1, write_budget));
    }

    std::chrono::seconds window = 1h;
    std::unique_ptr<Broker> broker;
};

void a_duplicate_is_not_confirmed_before_its_original() {
    Rig rig;
    rig.fail_inserts();
    rig.start_publish("q", order(1));
    rig.start_publish("q", order(1));
    CHECK_EQUAL(rig.stored, 0);
    rig.repair_writes();
    rig.wait_for_stored(2);
    CHECK_EQUAL(rig.count_rows(), 1);
}

void a_retry_does_not_outwait_its_deduplication_window() {
    Rig rig;
    restart_with_backlog(rig, 1);
    rig.fill_write_budget();
    rig.start_publish("q", order(1));
    CHECK_EQUAL(rig.stored, 2);
}

void consumed_messages_are_still_duplicates_after_a_restart() {
    Rig rig;
    rig.subscribe("q");
    publish_orders(rig, "q", 1, 5);
    rig.expect_deliveries("q", 1, 5);
    rig.restart();
    CHECK_EQUAL(rig.history().live, 0);
    rig.subscribe("q");
    publish_orders(rig, "q", 1, 6);
    rig.expect_deliveries("q", 6, 6);
}

void expired_ids_stay_neither_in_memory_nor_in_the_store() {
    Rig rig;
    rig.window = 1s;
    rig.restart();
    rig.subscribe("q");
    publish_orders(rig, "q", 1, 20);
    rig.expect_deliveries("q", 1, 20);
    CHECK_EQUAL(rig.history().live, 0);
    rig.store.run("UPDATE ids SET time = time - 10");
    wait_until([&] { return rig.history().remembered == 0; });
    wait_until([&] { return rig.count_rows("ids") == 0; });
}

void a_purge_during_an_outage_keeps_only_unconfirmed_messages() {
    Rig rig;
    restart_with_backlog(rig, 1100); // more than one slice of the history
    rig.subscribe("q", Acks::none);
    rig.expect_deliveries("q", 1, 10);
    rig.store.run("CREATE TRIGGER no_deletes BEFORE DELETE ON messages BEGIN SELECT raise(ABORT, 'injected'); END");
    rig.fail_inserts();
    publish_orders(rig, "q", 1101, 1105);
    rig.with("q", [](Queue& queue) { queue.purge(); });
    wait_until([&] { return rig.history().live == 0; });
    rig.repair_writes();
    rig.expect_deliveries("q", 1101, 1105);
    rig.store.run("DROP TRIGGER no_deletes");
    wait_until([&] { return rig.count_rows() == 5; });
}

void a_consumer_that_throws_or_detaches_loses_no_message() {
    Rig rig;
    restart_with_backlog(rig, 20);
    rig.with("q", [](Queue& queue) {
        queue.attach_consumer(10, [](std::uint64_t sequence, const Body& /*body*/) {
            if (sequence == 5) throw std::runtime_error("the socket is closed");
        });
    });
    rig.wait_for_log("the socket is closed");
    rig.with("q", [&](Queue& queue) {
        queue.attach_consumer(10, [&rig, &queue](std::uint64_t /*sequence*/, const Body& body) {
            queue.detach_consumer();
            rig.record_delivery("q", body);
        });
    });
    rig.expect_deliveries("q", 1, 1);
    rig.subscribe("q");
    rig.expect_deliveries("q", 1, 20);
}

void a_consumer_that_keeps_up_causes_no_reads() {
    Rig rig;
    rig.subscribe("q");
    for (int number = 1; number <= 20; ++number) {
        rig.publish("other", order(number, 10)); // leaves a gap in the sequences
        rig.publish("q", order(number));
        rig.expect_deliveries("q", number, number);
    }
    rig.with("q", [](Queue& queue) { CHECK_EQUAL(queue.stats().fetches, 0); });
}

void a_removed_queue_leaves_nothing_to_its_successor() {
    Rig rig;
    restart_with_backlog(rig, 5);
    rig.fail_inserts();
    publish_orders(rig, "q", 6, 8);
    rig.remove_queue("q");
    wait_until([&] { return rig.count_rows() == 0; });
    publish_orders(rig, "q", 9, 10);
    rig.repair_writes();
    wait_until([&] { return rig.stored == 7; });
    CHECK_EQUAL(rig.rejected, 3);
    rig.restart();
    rig.subscribe("q");
    rig.expect_deliveries("q", 9, 10);
}

void a_recreated_queue_does_not_read_undeleted_rows() {
    Rig rig;
    restart_with_backlog(rig, 5);
    rig.fail_deletes();
    rig.remove_queue("q");
    queuecore::Reservation no_room_to_cache = rig.memory.try_acquire(rig.memory.limit());
    publish_orders(rig, "q", 6, 10);
    rig.wait_for_stored(10);
    no_room_to_cache.release();
    rig.subscribe("q", Acks::none);
    rig.expect_deliveries("q", 6, 10);
    rig.repair_writes();
    wait_until([&] { return rig.count_rows() == 5; });
}

void a_hung_read_does_not_block_removal() {
    Rig rig;
    start_hung_read(rig);
    rig.remove_queue("q");
    wait_until([&] { return rig.memory.bytes() == 0; });
}

void a_removed_queue_answers_its_waiting_producers_and_is_freed() {
    Rig rig;
    rig.fill_write_budget();
    CHECK(rig.start_publish("q", order(1, rig.write_budget)).valid());
    std::weak_ptr<Queue> removed;
    rig.with("q", [&](Queue& queue) { removed = queue.weak_from_this(); });
    rig.remove_queue("q");
    rig.repair_writes();
    wait_until([&] { return removed.expired(); });
    CHECK_EQUAL(rig.rejected, 1);
    CHECK(!rig.start_publish("q", order(2)).valid()); // the budget was released
}

void shutdown_answers_producers_that_wait_for_the_budget() {
    Rig rig;
    rig.fill_write_budget();
    for (int i = 1; i <= 200; ++i) CHECK(rig.start_publish("q", order(i, rig.write_budget)).valid());
    rig.stop();
    CHECK_EQUAL(rig.unknown, 201);
}

void the_id_of_a_released_message_does_not_stay_live_after_its_ack() {
    Rig rig;
    restart_releasing_all(rig, 1);
    Client client(rig, "q", 1);
    const auto body = client.receive(1);
    client.connection.on_sent(1);
    CHECK(body.expired());
    CHECK_EQUAL(rig.history().live, 1);
    client.ack(1, 1);
    CHECK_EQUAL(rig.history().live, 0);
}

void a_purge_leaves_no_released_message_to_redeliver() {
    Rig rig;
    restart_releasing_all(rig, 3);
    Client first(rig, "q", 10);
    const auto body = first.receive(1);
    first.connection.on_sent(1);
    CHECK(body.expired());
    rig.fail_deletes(); // so that a read could still find the rows
    rig.with("q", [](Queue& queue) { queue.purge(); });
    first.connection.on_sent(3);
    first.connection.close();
    rig.publish("q", order(4));
    Client(rig, "q", 10).receive(4);
}

void a_write_may_complete_after_its_queue_is_removed() {
    Rig rig;
    restart_releasing_all(rig, 1);
    Client client(rig, "q", 1);
    client.receive(1);
    rig.remove_queue("q");
    client.connection.on_sent(1);
    wait_until([&] { return rig.count_rows() == 0; });
}

void a_write_that_completes_during_shutdown_loses_no_message() {
    Rig rig;
    restart_releasing_all(rig, 1);
    const auto body = Client(rig, "q", 1).receive(1);
    rig.fail_inserts(); // so that the confirm runs only during the shutdown
    bool is_released = false;
    rig.with("q", [&](Queue& queue) {
        queue.publish(order(2), [&](Outcome) {
            queue.on_sent(1);
            is_released = body.expired();
        });
    });
    rig.restart();
    CHECK(is_released);
    Client(rig, "q", 1).receive(1);
}

int main(int /*count*/, char** arguments) {
    run_tests(arguments, store_fault_tests<Rig>());
    run_tests(arguments, memory_pressure_tests<Rig>());
    run_tests(arguments, {
        TEST(a_duplicate_is_not_confirmed_before_its_original),
        TEST(a_retry_does_not_outwait_its_deduplication_window),
        TEST(consumed_messages_are_still_duplicates_after_a_restart),
        TEST(expired_ids_stay_neither_in_memory_nor_in_the_store),
        TEST(a_purge_during_an_outage_keeps_only_unconfirmed_messages),
        TEST(a_consumer_that_throws_or_detaches_loses_no_message),
        TEST(a_consumer_that_keeps_up_causes_no_reads),
        TEST(a_removed_queue_leaves_nothing_to_its_successor),
        TEST(a_recreated_queue_does_not_read_undeleted_rows),
        TEST(a_hung_read_does_not_block_removal),
        TEST(a_removed_queue_answers_its_waiting_producers_and_is_freed),
        TEST(shutdown_answers_producers_that_wait_for_the_budget),
        TEST(the_id_of_a_released_message_does_not_stay_live_after_its_ack),
        TEST(a_purge_leaves_no_released_message_to_redeliver),
        TEST(a_write_may_complete_after_its_queue_is_removed),
        TEST(a_write_that_completes_during_shutdown_loses_no_message),
    });
}
