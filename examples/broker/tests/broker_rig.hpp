// Runs the reference broker on a Fixture. Any thread except the broker's loop may call it.
#ifndef QUEUECORE_TESTS_EXAMPLES_BROKER_RIG_HPP
#define QUEUECORE_TESTS_EXAMPLES_BROKER_RIG_HPP

#include "../broker.hpp"
#include "fixture.hpp"

using OnDelivery = std::function<void(std::uint64_t sequence, const Body& body)>;

// What Rig::connect() returns. Each call waits until the broker has handled it.
struct Connection {
    std::function<void(std::uint64_t sequence)> on_sent, ack;
    std::function<void()> close;
};

struct Rig : Fixture {
    Rig() {
        options.write_budget = 16 * size_of(order(1));
        options.read_timeout = 1h;
        options.on_failure = [this](const std::string& /*reason*/) { failures += 1; };
        restart();
    }
    ~Rig() {
        disk::flushes_hang = false;
        stop();
    }

    void stop() {
        // A sweep may not have reported its removals yet.
        if (owner_ && !may_lose_rows) wait_until([&] { return broker->missing_messages() == 0; });
        owner_.reset();
        subscriptions_.clear();
    }
    void restart() {
        stop();
        store.emplace(file.path(), limits);
        owner_ = std::make_unique<Broker>(*store, memory, on_send_timeout, options);
        broker = owner_.get();
    }
    // Something else has taken most of the store's room, so it fills before the quota does.
    void limit_store_to(std::uint64_t bytes) {
        limits = {16 << 20, limits.id_window, 10'000};
        options.disk_quota = 2 << 20;
        sql({"CREATE TABLE ballast AS SELECT zeroblob(" + std::to_string(limits.max_bytes - bytes) + ")"});
        restart();
    }
    void restart_after_crash_of(const Rig& crashed) {
        stop();
        copy_database_of(crashed);
        restart();
    }

    // Runs an event on the loop, and waits for it and for the confirms and deliveries that directly follow it.
    void run(const EventLoop::Task& event) const {
        const auto done = std::make_shared<std::promise<void>>();
        broker->post(event);
        broker->post([done] { done->set_value(); });
        done->get_future().wait();
    }
    void pass_ticks(std::uint64_t ticks) const {
        wait_until([this, end = broker->group_stats().ticks + ticks] { return broker->group_stats().ticks >= end; });
    }
    qc_queue_id id(const std::string& name) const { return broker->queues().open(name); } // only on the loop

    // Publishes on a new connection, and waits for the outcome if the broker applies backpressure.
    void publish(const std::string& name, const Body& body) {
        if (const auto answer = start_publish(name, body); answer.valid()) answer.wait();
    }
    // Returns a future if the producer must wait.
    std::future<void> start_publish(const std::string& name, const Body& body, Role role = Role::producer) {
        const auto answered = std::make_shared<std::promise<void>>();
        bool may_continue = false;
        run([&] {
            const ProducerId producer = broker->producers().add([] {}, role);
            may_continue = broker->producers().publish(producer, id(name), body, [=, this, count = count_outcome()](Outcome outcome) {
                broker->producers().remove(producer);
                count(outcome);
                answered->set_value();
            });
        });
        return may_continue ? std::future<void>() : answered->get_future();
    }
    // Sends orders on one connection as fast as backpressure allows, without waiting for their confirms.
    void flood(const std::string& name, int first, int last, std::size_t bytes = 1000) {
        run([&] {
            const auto producer = std::make_shared<ProducerId>();
            const auto send = [this, producer, queue = id(name), next = std::make_shared<int>(first), last, bytes] {
                while (*next <= last) {
                    if (!broker->producers().publish(*producer, queue, order((*next)++, bytes), count_outcome())) break;
                }
            };
            *producer = broker->producers().add(send);
            send();
        });
    }

    void purge(const std::string& name, const Confirm& confirm = [](Outcome) {}) const {
        run([&] { broker->queues().purge(id(name), confirm); });
    }
    void skip_missing(const std::string& name, const Confirm& confirm) const {
        run([&] { broker->queues().skip_missing(id(name), confirm); });
    }
    void remove_queue(const std::string& name, const Confirm& confirm = [](Outcome) {}) const {
        run([&] { broker->queues().remove(name, confirm); });
    }

    // Replaces the consumer that this method has subscribed before.
    void subscribe(const std::string& name, Acks acks = Acks::all) {
        run([&] {
            broker->consumers().unsubscribe(subscriptions_[name]);
            subscriptions_[name] = add_consumer(name, 10, [this, name, acks](ConsumerId consumer, const auto& message) {
                if (acks == Acks::all) broker->consumers().acknowledge(consumer, message.sequence);
                record_delivery(name, message.body);
            });
        });
    }
    using OnMessage = std::function<void(ConsumerId, const owning::Delivery<Body>&)>;
    ConsumerId add_consumer(const std::string& name, std::size_t prefetch, const OnMessage& on_message,
                            ConnectionId connection = 0) const { // only on the loop
        const auto consumer = std::make_shared<ConsumerId>();
        const auto deliver = [consumer, on_message](const owning::Delivery<Body>& message) { on_message(*consumer, message); };
        return *consumer = broker->consumers().subscribe(id(name), prefetch, deliver, {}, connection);
    }
    Connection connect(const std::string& name, std::size_t prefetch, const OnDelivery& on_delivery, ConnectionId connection = 0) {
        const auto on_message = [on_delivery](ConsumerId, const auto& message) { on_delivery(message.sequence, message.body); };
        run([&] { last_consumer = add_consumer(name, prefetch, on_message, connection); });
        const ConsumerId consumer = last_consumer;
        return {[=, this](std::uint64_t sequence) { run([&] { broker->consumers().on_sent(consumer, sequence); }); },
                [=, this](std::uint64_t sequence) { run([&] { broker->consumers().acknowledge(consumer, sequence); }); },
                [=, this] { run([&] { broker->consumers().unsubscribe(consumer); }); }};
    }

    void fill_write_budget() {
        fail_inserts();
        publish("other", order(1, options.write_budget));
    }
    // Waits until the store is empty, and checks that nothing still counts against the quota.
    void expect_empty_store() const {
        wait_until([&] { return count_rows() == 0 && broker->disk_quota().bytes() == 0; });
        CHECK_EQUAL(broker->disk_quota().stats().excess_releases, 0);
        check_saved_total();
    }

    Options options; // a restart applies these
    OnSendTimeout on_send_timeout = [](ConnectionId) {};
    Broker* broker = nullptr; // stays valid for callbacks while the broker is being destroyed
    ConsumerId last_consumer = 0;

  private:
    std::unique_ptr<Broker> owner_;
    std::map<std::string, ConsumerId> subscriptions_;
};

#endif
