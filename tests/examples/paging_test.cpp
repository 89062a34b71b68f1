// The broker of docs/examples/paging.cpp under memory pressure. Link with -lsqlite3.
#include "../../docs/examples/paging/broker.hpp"
#include "memory_pressure.hpp"

// This broker creates its own tracker, so the fixture's only supplies the limit.
struct Rig : Fixture {
    Rig() { restart(); }

    void stop() { broker.reset(); }
    void restart() {
        stop();
        broker = std::make_unique<Broker>(store, memory.limit(), write_budget, release_percent);
    }
    // Runs `event` on the loop, and waits for it.
    void run(const EventLoop::Task& event) const {
        const auto done = std::make_shared<std::promise<void>>();
        broker->post([&, done] {
            event();
            done->set_value();
        });
        done->get_future().wait();
    }
    qc_queue_id open(const std::string& name) const {
        qc_queue_id id = 0;
        run([&] { id = broker->open_queue(name); });
        return id;
    }
    Connection connect(const std::string& name, std::size_t prefetch, const OnDelivery& on_delivery) const {
        const qc_queue_id id = open(name);
        const Consumer consumer = [on_delivery](const auto& message) { on_delivery(message.sequence, message.body); };
        run([&] { broker->subscribe(id, prefetch, consumer); });
        return {[this, id](std::uint64_t sequence) { run([&] { broker->on_sent(id, sequence); }); },
                [this, id](std::uint64_t sequence) { run([&] { broker->acknowledge(id, sequence); }); },
                [this, id] { run([&] { broker->unsubscribe(id); }); }};
    }

    std::unique_ptr<Broker> broker;
};

void a_released_message_is_redelivered_after_a_nack() {
    Rig rig;
    restart_releasing_all(rig, 2);
    const qc_queue_id id = rig.open("q");
    Client client(rig, "q", 1);
    const auto body = client.receive(1);
    client.connection.on_sent(1);
    CHECK(body.expired());
    rig.run([&] {
        rig.broker->reject(id, 1);
        rig.broker->on_sent(id, 1); // late, while the body is being read again
    });
    client.forward(1, 1);
    client.ack(1, 1);
    client.receive(2);
    CHECK_EQUAL(rig.count_rows(), 1);
}

// The row is gone before the group learns of the expiry, so the redelivery's read finds nothing.
void a_released_message_that_is_requeued_as_it_expires_does_not_block_its_queue() {
    Rig rig;
    restart_releasing_all(rig, 2);
    const qc_queue_id id = rig.open("q");
    Client client(rig, "q", 1);
    client.forward(1, 1);
    rig.run([&] {
        rig.broker->expire(id, 1);
        wait_until([&] { return rig.count_rows() == 1; });
        rig.broker->reject(id, 1);
    });
    client.receive(2);
}

void a_write_may_complete_after_its_queue_is_deleted() {
    Rig rig;
    restart_releasing_all(rig, 1);
    Client client(rig, "q", 1);
    client.receive(1);
    rig.run([&] { rig.broker->delete_queue("q", rig.count_outcome()); });
    client.connection.on_sent(1);
    rig.wait_for_stored(1);
    CHECK_EQUAL(rig.count_rows(), 0);
}

void a_write_that_completes_during_shutdown_loses_no_message() {
    Rig rig;
    restart_releasing_all(rig, 1);
    const qc_queue_id id = rig.open("q");
    const auto body = Client(rig, "q", 1).receive(1);
    rig.fail_inserts(); // so that the confirm runs only during the shutdown
    bool is_released = false;
    const auto confirm = [&, &broker = *rig.broker](Outcome) {
        broker.on_sent(id, 1);
        is_released = body.expired();
    };
    rig.run([&] { rig.broker->publish(id, order(2), confirm, [] {}); });
    rig.restart();
    CHECK(is_released);
    Client(rig, "q", 1).receive(1);
}

int main(int /*count*/, char** arguments) {
    run_tests(arguments, memory_pressure_tests<Rig>());
    run_tests(arguments, {
        TEST(a_released_message_is_redelivered_after_a_nack),
        TEST(a_released_message_that_is_requeued_as_it_expires_does_not_block_its_queue),
        TEST(a_write_may_complete_after_its_queue_is_deleted),
        TEST(a_write_that_completes_during_shutdown_loses_no_message),
    });
}
