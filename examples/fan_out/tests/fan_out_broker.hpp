// The broker of examples/fan_out on SQLite: routing, restarts, retention and a failing store.
#ifndef QUEUECORE_TESTS_EXAMPLES_FAN_OUT_BROKER_HPP
#define QUEUECORE_TESTS_EXAMPLES_FAN_OUT_BROKER_HPP

#include "../broker.hpp"
#include "../../store/temporary_file.hpp"
#include "../../../tests/harness/test_case.hpp"

#include <sys/wait.h>

// One connection that records its deliveries, as "subscription:text" and any "-missed".
struct Server {
    explicit Server(const std::string& path, const fan_out::Options& options = {}) : broker(path, memory, options) {
        const auto send = [this](const fan_out::Delivery& delivery) {
            if (delivery.is_redelivered) redelivered += delivery.message.text;
            received += std::to_string(delivery.subscription) + ':' + delivery.message.text;
            received += delivery.missed > 0 ? '-' + std::to_string(delivery.missed) + ' ' : " ";
        };
        run([&] { connection = broker.connect(send).lock().get(); });
    }

    void run(const std::function<void()>& event) {
        std::atomic<bool> is_stored{false};
        broker.post([&] {
            event();
            broker.when_stored([&] { is_stored = true; });
        });
        while (!is_stored) usleep(200);
    }

    // Gives subscription 1 the messages "1" to `count`.
    void fill(int count) {
        run([&] {
            topics.subscribe(1, "t");
            for (int i = 1; i <= count; ++i) topics.publish("t", std::to_string(i));
        });
    }

    void attach(fan_out::SubscriptionId id = 1) {
        run([&] { topics.attach(*connection, id, 20); });
    }
    void ack(fan_out::Sequence sequence) {
        run([&] { CHECK(topics.ack(*connection, 1, sequence)); });
    }

    void expect(const std::string& expected) {
        std::string got;
        while (got != expected && expected.rfind(got, 0) == 0) run([&] { got += std::exchange(received, ""); });
        if (got != expected) std::fprintf(stderr, "received \"%s\" instead of \"%s\"\n", got.c_str(), expected.c_str());
        CHECK(got == expected);
    }

    queuecore::Usage memory{1 << 20};
    std::string received, redelivered;
    fan_out::Broker broker;
    fan_out::Topics& topics = broker.topics();
    fan_out::Connection* connection = nullptr;
};

template <typename Error = std::invalid_argument>
bool is_refused(const std::function<void()>& call) {
    try {
        call();
    } catch (const Error&) {
        return true;
    }
    return false;
}

TEST_CASE("messages_reach_only_the_matching_filters") {
    const example::TemporaryFile file;
    Server server(file.path());
    server.run([&] {
        fan_out::SubscriptionId id = 0;
        for (const char* filter : {"a/b", "a/#", "#"}) server.topics.subscribe(++id, filter);
        for (const char* topic : {"a", "a/b", "a/b/c", "ab/c"}) server.topics.publish(topic, topic);
        server.topics.subscribe(4, "#"); // too late for those
    });
    for (const int id : {4, 1, 2, 3}) server.attach(id);
    server.expect("1:a/b 2:a/b 2:a/b/c 3:a 3:a/b 3:a/b/c 3:ab/c ");
}

TEST_CASE("bad_input_is_refused_and_changes_nothing") {
    const example::TemporaryFile file, foreign;
    example::Sqlite(foreign.path()).run("CREATE TABLE bodies (id)");
    CHECK(is_refused<example::DatabaseError>([&] { const Server other(foreign.path()); }));
    Server server(file.path());
    server.fill(1);
    server.attach();
    server.run([&] {
        for (const char* filter : {"", "a#", "#/a", "a/#/#", "+", "+/a", "a/+", "a/+/#"})
            CHECK(is_refused([&] { server.topics.subscribe(2, filter); }));
        CHECK(is_refused([&] { server.topics.subscribe(1, "other"); }));
        CHECK(is_refused([&] { server.topics.publish("#", "x"); }));
        CHECK(is_refused([&] { server.topics.publish("t", std::string(2 << 20, 'x')); }));
        CHECK(is_refused([&] { server.topics.attach(*server.connection, 2, 1); }));
        for (const int prefetch : {0, 65'536}) CHECK(is_refused([&] { server.topics.attach(*server.connection, 1, prefetch); }));
        CHECK(!server.topics.ack(*server.broker.connect([](const auto&) {}).lock(), 1, 1));
        server.topics.publish("t", "2");
    });
    server.expect("1:1 1:2 ");
}

TEST_CASE("a_stored_subscription_with_a_refused_filter_still_drains") {
    const example::TemporaryFile file;
    Server(file.path()).fill(1);
    example::Sqlite(file.path()).run("UPDATE logs SET filter = 'a/+'");
    Server server(file.path());
    server.run([&] {
        server.topics.subscribe(1, "a/+");
        server.topics.subscribe(2, "c++/a+"); // this is no wildcard
    });
    server.attach();
    server.expect("1:1 ");
}

TEST_CASE("missed_messages_are_reported_until_acknowledged_even_after_restarts") {
    const example::TemporaryFile file;
    std::optional<Server> server(file.path());
    server->fill(6);
    server->attach();
    server->ack(2);
    server->ack(5);
    fan_out::Options options;
    options.retained_messages = 3;
    for (int restart = 0; restart < 2; ++restart) {
        server.emplace(file.path(), options).attach();
        server->expect("1:4-2 1:6 ");
    }
    server->ack(4);
    server.emplace(file.path(), options).attach();
    server->expect("1:6 ");
    server->ack(6);
    server.emplace(file.path(), options).attach();
    server->fill(1);
    server->ack(7); // an empty log keeps its numbering
}

TEST_CASE("redeliveries_are_flagged_after_a_reconnect_and_a_restart") {
    const example::TemporaryFile file;
    std::optional<Server> server(file.path());
    server->fill(2);
    server->attach();
    server->expect("1:1 1:2 ");
    CHECK(server->redelivered.empty());
    server->ack(1);
    server->attach();
    server->expect("1:2 ");
    CHECK(server->redelivered == "2");
    server.emplace(file.path()).attach();
    server->run([&] { server->topics.publish("t", "3"); });
    server->expect("1:2 1:3 ");
    CHECK(server->redelivered == "2");
}

TEST_CASE("a_deleted_backlog_neither_delays_confirms_nor_stays_on_disk") {
    const example::TemporaryFile file;
    std::optional<Server> server(file.path());
    example::Sqlite observer(file.path());
    server->fill(2'000);
    server->run([&] {
        server->topics.unsubscribe(1);
        server->broker.when_stored([&] { CHECK_AT_MOST(1'000, observer.number("SELECT count(*) FROM log_messages")); });
    });
    server.emplace(file.path());
    while (observer.number("SELECT count(*) FROM logs") > 0) usleep(1000);
    CHECK_EQUAL(observer.number("SELECT count(*) FROM log_messages"), 0);
    CHECK_EQUAL(observer.number("SELECT count(*) FROM subscriptions"), 0);
}

TEST_CASE("acknowledgements_are_saved_even_if_nobody_waits_for_them") {
    const example::TemporaryFile file;
    Server server(file.path());
    server.fill(2);
    server.attach();
    example::Sqlite observer(file.path());
    for (const fan_out::Sequence sequence : {1, 2}) {
        server.broker.post([&server, sequence] { CHECK(server.topics.ack(*server.connection, 1, sequence)); });
        while (observer.number("SELECT first FROM logs") <= sequence) usleep(1000);
        CHECK_EQUAL(observer.number("SELECT count(*) FROM log_messages"), 2 - sequence);
    }
}

// Replaces the table with a view whose queries fail, or run until they are interrupted.
template <bool hangs>
void a_store_outage_loses_no_message() {
    const example::TemporaryFile file;
    Server(file.path()).fill(3);
    static std::atomic<int> errors{0};
    const auto logger = std::exchange(example::log_error, [](const char*, const char*) { errors += 1; });
    fan_out::Options options;
    options.timeout_ticks = 3;
    options.max_reads = 1;
    Server server(file.path(), options);
    example::Sqlite admin(file.path());
    admin.run("ALTER TABLE log_messages RENAME TO hidden");
    if (hangs) {
        admin.run("CREATE VIEW log_messages AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n)"
                  " SELECT * FROM hidden WHERE (SELECT count(*) FROM n)");
    }
    server.attach();
    while (errors < 2) usleep(1000);
    admin.run("DROP VIEW IF EXISTS log_messages");
    admin.run("ALTER TABLE hidden RENAME TO log_messages");
    server.expect("1:1 1:2 1:3 ");
    example::log_error = logger;
}
TEST_CASE("a_store_outage_loses_no_message<false>") { a_store_outage_loses_no_message<false>(); }
TEST_CASE("a_store_outage_loses_no_message<true>") { a_store_outage_loses_no_message<true>(); }

TEST_CASE("a_log_is_not_trimmed_if_the_position_cannot_be_saved") {
    const example::TemporaryFile file;
    Server(file.path()).fill(2);
    example::Sqlite(file.path()).run("CREATE TRIGGER fault BEFORE INSERT ON subscriptions BEGIN SELECT raise(FAIL, 'injected'); END");
    if (fork() == 0) {
        alarm(60);
        Server server(file.path());
        server.attach();
        server.expect("1:1 1:2 ");
        server.ack(1);
        _exit(0);
    }
    int status = 0;
    wait(&status);
    CHECK_EQUAL(WEXITSTATUS(status), EXIT_FAILURE);
    Server server(file.path());
    server.attach();
    server.expect("1:1 1:2 ");
}

#endif
