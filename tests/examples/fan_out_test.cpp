// The broker of examples/fan_out with subscriber churn and a corrupt or locked store. Link with -lsqlite3.
#include "../../examples/fan_out/broker.hpp"
#include "../fan_out/heap.hpp"
#include "runner.hpp"

struct Rig {
    fan_out::Database database{":memory:"};
    std::unique_ptr<fan_out::Broker> broker = std::make_unique<fan_out::Broker>(database, fan_out::Options{1 << 20, 0});
};

void topics_without_subscribers_do_not_leak() {
    Rig rig;
    std::size_t after_warm_up = 0;
    for (std::uint64_t id = 0; id < 1000; ++id) {
        rig.broker->subscribe(id, 2 * id);
        rig.broker->subscribe(id, 2 * id + 1);
        rig.broker->remove_subscriber(id);
        if (id == 10) after_warm_up = heap::bytes;
    }
    CHECK_AT_MOST(heap::bytes, after_warm_up + 1000);
}

void removing_a_subscriber_does_not_scan_all_subscriptions() {
    Rig rig;
    for (std::uint64_t id = 0; id < 1000; ++id) rig.broker->subscribe(id, id);
    int steps = 0;
    const auto count_step = [](void* count) {
        ++*static_cast<int*>(count);
        return 0;
    };
    sqlite3_progress_handler(rig.database.handle(), 1, count_step, &steps);
    rig.broker->remove_subscriber(500);
    CHECK(steps > 0);
    CHECK_AT_MOST(steps, 500);
}

void a_lost_body_does_not_stall_its_subscribers() {
    Rig rig;
    for (std::uint64_t id = 0; id < 8; ++id) rig.broker->subscribe(id, 1);
    for (int i = 0; i < 20; ++i) rig.broker->publish(1, "text");
    rig.database.run("DELETE FROM bodies WHERE id = 3");
    // The first subscriber has the ID in memory, and the second reads it after a restart.
    for (const fan_out::SubscriberId id : {0, 1}) {
        std::vector<fan_out::MessageId> received;
        rig.broker->subscriber(id).connect(1, [&](fan_out::MessageId message, const std::string& body, std::size_t) {
            received.push_back(message);
            return body.size();
        });
        for (std::size_t tick = 0, acknowledged = 0; tick < 100; ++tick) {
            while (acknowledged < received.size()) rig.broker->subscriber(id).ack(received[acknowledged++]);
            rig.broker->tick();
            rig.broker->dispatch_ready();
        }
        CHECK_EQUAL(received.size(), 19);
        CHECK_EQUAL(rig.broker->shared().lost_bodies, 1);
        rig.broker = std::make_unique<fan_out::Broker>(rig.database);
    }
}

// Each topic has one subscriber, so the queues have the bodies. None of the subscribers acknowledges.
void hung_subscribers_do_not_keep_another_from_filling_its_window() {
    Rig rig;
    std::vector<int> received(40);
    for (std::uint64_t id = 0; id < received.size(); ++id) {
        rig.broker->subscribe(id, id);
        rig.broker->subscriber(id).connect(20, [&received, id](fan_out::MessageId, const std::string& body, std::size_t) {
            received[id] += 1;
            return body.size();
        });
        for (int i = 0; i < 20; ++i) rig.broker->publish(id, std::string(4096, 'x'));
    }
    for (int tick = 0; tick < 3000; ++tick) {
        rig.broker->tick();
        rig.broker->dispatch_ready();
    }
    CHECK_EQUAL(received.back(), 20);
}

// All C++ examples share this connection class. Waiting out a real lock would make the test depend on timing.
void statements_wait_for_the_locks_of_other_connections() {
    std::uint64_t timeout_ms = 0;
    Rig().database.query("PRAGMA busy_timeout", [&](const example::Sqlite::Row& row) {
        timeout_ms = row.number(0);
        return false;
    });
    CHECK(timeout_ms > 0);
}

int main(int /*count*/, char** arguments) {
    run_tests(arguments, {
        TEST(topics_without_subscribers_do_not_leak),
        TEST(removing_a_subscriber_does_not_scan_all_subscriptions),
        TEST(a_lost_body_does_not_stall_its_subscribers),
        TEST(hung_subscribers_do_not_keep_another_from_filling_its_window),
        TEST(statements_wait_for_the_locks_of_other_connections),
    });
}
