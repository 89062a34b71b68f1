// Runs the server of examples/threads on a Fixture.
#ifndef QUEUECORE_TESTS_EXAMPLES_THREADS_RIG_HPP
#define QUEUECORE_TESTS_EXAMPLES_THREADS_RIG_HPP

#include "../server.hpp"
#include "../../broker/tests/fixture.hpp"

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
        const ServerOptions options{write_budget, max_pending_deletes, read_timeout, count_failure(), max_unsent_bytes};
        server = std::make_unique<Server>(*store, memory, options);
    }
    void limit_store_to(std::uint64_t bytes) {
        limits.max_bytes = bytes;
        restart();
    }
    void publish(const std::string& queue, const Body& body) { server->publish(queue, body, count_outcome()); }
    void skip_missing(const std::string& name, const Confirm& confirm) const { server->skip_missing(name, confirm); }
    Consumer& subscribe(const std::string& queue, Acks acks = Acks::all) {
        Consumer* consumer = consumers.emplace_back(std::make_shared<Consumer>()).get();
        consumer->prefetch = 10;
        consumer->send = [=, this](const owning::Delivery<Body>& message) {
            connections->post([=, this, sequence = message.sequence, body = message.body] {
                if (acks == Acks::all) server->acknowledge(*consumer, sequence);
                record_delivery(queue, body);
            });
        };
        server->subscribe(queue, consumers.back());
        return *consumer;
    }
    Connection connect(const std::string& queue, std::size_t prefetch, const OnDelivery& on_delivery, std::uint64_t connection = 0) {
        const auto send = [on_delivery](const owning::Delivery<Body>& message) { on_delivery(message.sequence, message.body); };
        const auto consumer = std::make_shared<Consumer>(Consumer{prefetch, send});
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

#endif
