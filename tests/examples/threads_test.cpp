// The server of examples/threads.cpp under failures, and the fan-out recipe's publish lock. Link with -lsqlite3.
#include "../../examples/threads/server.hpp"
#include "busy_neighbours.hpp"
#include "publish_lock.hpp"
#include "shared_connections.hpp"

struct Rig : Fixture {
    Rig() { restart(); }
    ~Rig() { stop(); }

    void stop() {
        if (connections) connections->stop();
        server.reset();
    }
    void restart() {
        stop();
        connections = std::make_unique<EventLoop>();
        store.emplace(file.path(), limits);
        const auto on_failure = [this](const std::string& /*reason*/) { failures += 1; };
        const ServerOptions options{write_budget, max_pending_deletes, release_percent, read_timeout, on_failure, max_unsent_bytes};
        server = std::make_unique<Server>(*store, memory, options);
    }
    void limit_store_to(std::uint64_t bytes) {
        limits.max_bytes = bytes;
        restart();
    }
    void publish(const std::string& queue, const Body& body) { server->publish(queue, body, count_outcome()); }
    Consumer& subscribe(const std::string& queue, Acks acks = Acks::all) {
        Consumer* consumer = consumers.emplace_back(std::make_shared<Consumer>()).get();
        consumer->prefetch = 10;
        consumer->send = [=](std::uint64_t sequence, const Body& body) {
            connections->post([=] {
                if (acks == Acks::all) server->acknowledge(*consumer, sequence);
                record_delivery(queue, body);
            });
        };
        server->subscribe(queue, consumers.back());
        return *consumer;
    }
    Connection connect(const std::string& queue, std::size_t prefetch, const OnDelivery& on_delivery, std::uint64_t connection = 0) {
        const auto consumer = std::make_shared<Consumer>(Consumer{prefetch, on_delivery});
        if (connection != 0) consumer->connection = send_budgets.try_emplace(connection, server->connect()).first->second;
        server->subscribe(queue, consumer);
        return {[this, consumer](std::uint64_t sequence) { server->on_sent(*consumer, sequence); },
                [this, consumer](std::uint64_t sequence) { server->acknowledge(*consumer, sequence); },
                [this, consumer] { server->unsubscribe(*consumer); }};
    }

    std::vector<std::shared_ptr<Consumer>> consumers;
    std::map<std::uint64_t, std::shared_ptr<SendBudget>> send_budgets;
    std::unique_ptr<EventLoop> connections;
    std::unique_ptr<Server> server;
};

void a_former_consumer_cannot_acknowledge() {
    Rig rig;
    restart_with_backlog(rig, 1);
    const Consumer& first = rig.subscribe("q", Acks::none);
    rig.expect_deliveries("q", 1, 1);
    rig.server->unsubscribe(first);
    rig.subscribe("q", Acks::none);
    rig.expect_deliveries("q", 1, 1);
    rig.server->acknowledge(first, 1);
    rig.stop();
    CHECK_EQUAL(rig.count_rows(), 1);
}

void a_reused_consumer_is_not_blocked_by_its_earlier_writes() {
    Rig rig;
    restart_with_unsent_limit(rig, 1, 0);
    rig.subscribe("q", Acks::none);
    rig.expect_deliveries("q", 1, 1);
    rig.server->subscribe("q", rig.consumers.back());
    rig.expect_deliveries("q", 1, 1);
}

void shutdown_releases_producers_that_wait_for_the_budget() {
    Rig rig;
    rig.fail_inserts();
    publish_orders(rig, "q", 1, 16);
    std::thread producer([&] { rig.publish("q", order(17)); });
    rig.server->unblock_producers();
    producer.join();
    CHECK_EQUAL(rig.unknown, 1);
}

void shutdown_sends_nothing_to_a_closed_connection() {
    Rig rig;
    fill_window_with_pending_deletes(rig);
    int sent = 0;
    rig.server->subscribe("q", std::make_shared<Consumer>(Consumer{5, [&](std::uint64_t, const Body&) { ++sent; }}));
    rig.stop();
    CHECK_EQUAL(sent, 0);
}

void a_write_that_completes_during_shutdown_loses_no_message() {
    Rig rig;
    restart_releasing_all(rig, 1);
    Client client(rig, "q", 1);
    const auto body = client.receive(1);
    rig.server->unblock_producers();
    client.connection.on_sent(1);
    CHECK(body.expired());
    rig.restart();
    Client(rig, "q", 1).receive(1);
}

int main(int /*count*/, char** arguments) {
    run_tests(arguments, store_fault_tests<Rig>());
    run_tests(arguments, memory_pressure_tests<Rig>());
    run_tests(arguments, unsent_body_tests<Rig>());
    run_tests(arguments, shared_connection_tests<Rig>());
    run_tests(arguments, busy_neighbour_tests<Rig>());
    run_tests(arguments, {
        TEST(a_former_consumer_cannot_acknowledge),
        TEST(a_reused_consumer_is_not_blocked_by_its_earlier_writes),
        TEST(shutdown_releases_producers_that_wait_for_the_budget),
        TEST(shutdown_sends_nothing_to_a_closed_connection),
        TEST(a_write_that_completes_during_shutdown_loses_no_message),
        TEST(fan_out_publishers_do_not_overtake_each_other),
    });
}
