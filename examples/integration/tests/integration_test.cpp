// Tests the paging guide's program as the guide's "Test your broker" advises, and its limits.
#include "../stand_ins.hpp"
#include "../../../tests/cpp/manual_advice/store.hpp"
#include "../../../tests/harness/test_case.hpp"

#include <atomic>
#include <random>
#include <set>
#include <sstream>

using namespace integration;
using Reply = Paging::Reply;

namespace {

constexpr std::uint64_t message_bytes = 1'000 + overhead;
constexpr Connection producer = 1'000'000;

Body body_of(std::size_t number) {
    std::string text = std::to_string(number);
    text.resize(1'000, ' ');
    return std::make_shared<std::string>(text);
}

Limits room_for(std::uint64_t messages) {
    Limits limits;
    limits.memory = messages * message_bytes;
    limits.message_bytes = message_bytes;
    limits.unsent_bytes = 0; // one unsent message
    return limits;
}

struct FaultyStore : MemoryStore {
    void insert(const std::string& queue, Sequence sequence, Body body, std::function<void(bool)> done) override {
        if (has_faults && ++inserts % 50 == 0) pending.emplace_back([done] { done(false); });
        else MemoryStore::insert(queue, sequence, body, done);
    }
    void select(std::size_t worker, const std::string& queue, Page& page) override {
        struct DriverError {}; // not every database client derives its errors from std::exception
        const int number = ++selects;
        if (has_faults && number % 10 == 5) throw DriverError{};
        if (has_faults && number % 10 == 0) throw std::runtime_error("the query failed");
        while (is_hung) std::this_thread::yield();
        MemoryStore::select(worker, queue, page);
    }
    void cancel_select(std::size_t /*worker*/) override { is_hung = false; }
    void lose(const std::string& queue, Sequence sequence) {
        const std::lock_guard lock(mutex);
        tables[queue].rows.erase(sequence);
    }

    bool has_faults = false;
    int inserts = 0;
    std::atomic<int> selects{0};
    std::atomic<bool> is_hung{false};
};

// A broker whose clock advances by one tick in each iteration of its loop.
struct Rig : Dispatcher {
    Rig(FaultyStore& of_test, const Limits& limits) : store(of_test), paging(*this, store, sockets, limits) {}
    void wake() override { is_awake = true; }
    void log_error(const std::string& queue, const char* text) override {
        errors += 1;
        last_error = queue + ": " + text;
    }

    Queue& add(const std::string& name) { return paging.add_queue(name, store.recover(name)); }
    Queue& add_filled(const std::string& name, std::size_t messages) {
        Queue& queue = add(name);
        for (std::size_t i = 0; i < messages; ++i) paging.on_publish(producer, i, queue, body_of(i));
        store.drain();
        return queue;
    }
    void step() {
        store.drain();
        for (const Connection connection : std::exchange(sockets.closed, {})) paging.on_close(connection);
        paging.on_timer();
        paging.before_sleep();
        std::this_thread::sleep_for(std::chrono::microseconds(20)); // leaves a core to the read pool
    }
    std::vector<Sequence> receive(Connection connection, std::size_t count) {
        std::vector<Sequence> sequences;
        while (sequences.size() < count) {
            step();
            for (const auto& write : sockets.receive(connection)) sequences.push_back(write.sequence);
        }
        return sequences;
    }
    void acknowledge(Connection connection, const std::vector<Sequence>& sequences) {
        for (const Sequence sequence : sequences) paging.on_reply(connection, sequence, Reply::ack);
    }
    void check_counters() {
        while (paging.counted_bytes() != 0) step(); // a last read may still hold a reservation
        CHECK_EQUAL(paging.missing_messages(), 0);
    }

    FaultyStore& store;
    MemorySockets sockets;
    std::atomic<bool> is_awake{false};
    int errors = 0;
    std::string last_error;
    Paging paging;
};

// Seeded clients that publish, acknowledge, reject and reconnect. Each body starts with a unique number.
struct Clients {
    explicit Clients(unsigned seed) : random(seed) {}

    void connect(Rig& rig) {
        queues = {&rig.add("a"), &rig.add("b"), &rig.add("c")};
        unconfirmed.clear();
        consumers.assign(2 * queues.size(), 0);
        for (std::size_t i = 0; i < consumers.size(); ++i) subscribe(rig, i);
    }
    void subscribe(Rig& rig, std::size_t i) { rig.paging.on_subscribe(consumers[i] = ++connections, *queues[i / 2], 1 + random() % 8); }
    void publish(Rig& rig) {
        for (int i = 0; i < 10 && !rig.sockets.clients[producer].is_paused; ++i) {
            unconfirmed.insert(++published);
            rig.paging.on_publish(producer, published, *queues[random() % queues.size()], body_of(published));
        }
    }
    void consume(Rig& rig) {
        for (const auto& [number, is_stored] : std::exchange(rig.sockets.clients[producer].confirms, {})) {
            CHECK_EQUAL(unconfirmed.erase(number), 1);
            (is_stored ? owed : rejected).insert(number);
        }
        for (std::size_t i = 0; i < consumers.size(); ++i) {
            if (random() % 50 == 0) {
                rig.sockets.close(consumers[i]);
                subscribe(rig, i);
            }
            for (const auto& write : rig.sockets.receive(consumers[i])) reply(rig, consumers[i], write);
        }
    }
    void reply(Rig& rig, Connection consumer, const MemorySockets::Write& write) {
        const std::size_t number = std::stoul(*write.body);
        CHECK_EQUAL(owed.count(number), 1);
        CHECK(seen.insert(number).second || write.is_redelivered);
        const bool is_nack = random() % 10 == 0;
        rig.paging.on_reply(consumer, write.sequence, is_nack ? Reply::nack : Reply::ack);
        if (!is_nack) owed.erase(number);
    }

    std::mt19937 random;
    std::vector<Queue*> queues;
    std::vector<Connection> consumers;
    Connection connections = 0;
    std::size_t published = 0;
    std::set<std::size_t> unconfirmed, owed, rejected, seen;
};

void run_with_a_crash(unsigned seed, std::uint64_t room, bool has_faults) {
    FaultyStore store;
    store.has_faults = has_faults;
    Limits limits = room_for(room);
    limits.write_budget = 8 * message_bytes;
    Clients clients(seed);
    for (const bool will_crash : {true, false}) {
        Rig rig(store, limits);
        clients.connect(rig);
        for (int i = 0; i < 25; ++i) {
            clients.publish(rig);
            rig.step();
            clients.consume(rig);
        }
        if (will_crash) {
            store.pending.clear();
            for (const char* queue : {"a", "b", "c"}) { // messages whose delete was lost are delivered again
                const std::lock_guard lock(store.mutex);
                for (const auto& row : store.tables[queue].rows) clients.owed.insert(std::stoul(row.second));
            }
            continue;
        }
        while (!clients.owed.empty() || !clients.unconfirmed.empty()) {
            rig.step();
            clients.consume(rig);
        }
        rig.check_counters();
        CHECK_EQUAL(rig.errors > 0, has_faults);
    }
    CHECK_EQUAL(!clients.rejected.empty(), has_faults);
    CHECK(store.selects > 0);
}

} // namespace

TEST_CASE("every_confirmed_message_arrives_with_any_memory_limit_and_a_failing_store") {
    for (unsigned seed = 0; seed < 3; ++seed) {
        run_with_a_crash(seed, 100'000, false);
        run_with_a_crash(seed, 20, false);
        run_with_a_crash(seed, 20, true);
    }
}

TEST_CASE("the_query_reads_every_row") {
    for (const std::uint64_t page_bytes : {1, 10'000, 1'000'000}) {
        MemoryStore store;
        const auto insert = [&](int queue, Sequence sequence, const Body& body) {
            store.insert(std::to_string(queue), sequence, body, [](bool) {});
            store.drain();
        };
        CHECK(store_test::reads_every_row(insert, [&](Page& page) { store.select(0, "1", page); }, page_bytes));
    }
}

TEST_CASE("a_hung_consumer_does_not_block_one_that_acknowledges_in_batches") {
    FaultyStore store;
    Rig rig(store, room_for(20));
    Queue& queue = rig.add_filled("a", 150);
    rig.paging.on_subscribe(1, queue, 50);
    const std::vector<Sequence> in_flight = rig.receive(1, 50);
    rig.paging.on_subscribe(2, queue, 50);
    rig.acknowledge(2, in_flight); // is ignored, because another consumer has them
    for (int batch = 0; batch < 2; ++batch) rig.acknowledge(2, rig.receive(2, 50));
    rig.sockets.close(1);
    CHECK(rig.receive(2, 50) == in_flight);
    rig.acknowledge(2, in_flight);
    rig.check_counters();
}

TEST_CASE("a_frozen_socket_holds_few_messages_and_is_closed_only_under_memory_pressure") {
    FaultyStore store;
    Limits limits = room_for(100);
    limits.unsent_bytes = 3 * message_bytes;
    limits.send_timeout_ticks = 150;
    Rig rig(store, limits);
    rig.paging.on_subscribe(1, rig.add_filled("frozen", 20), 0);
    rig.paging.on_subscribe(2, rig.add("idle"), 0);
    for (int tick = 0; tick < 300; ++tick) rig.step();
    CHECK_EQUAL(rig.sockets.clients[1].unsent.size(), 4);
    rig.paging.on_subscribe(3, rig.add_filled("frozen later", 40), 0);
    for (int tick = 0; tick < 100; ++tick) rig.step();
    CHECK(rig.sockets.closed == std::vector<Connection>{1});
}

TEST_CASE("a_slow_socket_at_a_full_broker_gets_no_more_messages_but_stays_open") {
    FaultyStore store;
    Limits limits = room_for(100);
    limits.unsent_bytes = limits.memory;
    limits.send_timeout_ticks = 50;
    Rig rig(store, limits);
    Queue& queue = rig.add_filled("a", 60);
    rig.paging.on_subscribe(1, queue, 0);
    rig.step();
    for (std::size_t i = 0; i < 100; ++i) rig.paging.on_publish(producer, i, queue, body_of(i));
    const auto& writes = rig.sockets.clients[1].unsent;
    for (std::size_t tick = 0; tick < 120; ++tick) {
        rig.step();
        CHECK_EQUAL(writes.size(), 60);
        if (tick % 40 == 0) writes[tick / 40].done();
    }
}

TEST_CASE("a_queue_that_is_empty_at_a_restart_does_not_reuse_a_sequence_number") {
    FaultyStore store;
    for (Sequence expected = 1; expected <= 2; ++expected) {
        Rig rig(store, Limits{});
        rig.paging.on_subscribe(1, rig.add_filled("a", 1), 1);
        CHECK_EQUAL(rig.receive(1, 1).front(), expected);
        rig.acknowledge(1, {expected});
        rig.paging.stop();
        CHECK_EQUAL(store.recover("a").messages, 0);
    }
}

TEST_CASE("a_lost_row_stops_only_its_queue_until_the_operator_skips_it") {
    FaultyStore store;
    for (const char* name : {"broken", "healthy"}) Rig(store, Limits{}).add_filled(name, 3);
    Rig rig(store, Limits{});
    Queue& broken = rig.add("broken");
    store.lose("broken", 2);
    rig.paging.on_subscribe(1, broken, 3);
    rig.receive(1, 1);
    store.lose("broken", 1); // it is in flight, so its bytes must be released only once
    rig.acknowledge(1, {1});
    while (rig.errors == 0) rig.step();
    CHECK_EQUAL(rig.last_error.find("broken: QC_ERR_STORE: the store's reads have left out 1"), 0);
    CHECK(rig.sockets.clients[1].unsent.empty());

    rig.paging.on_subscribe(2, rig.add("healthy"), 3);
    rig.acknowledge(2, rig.receive(2, 3));
    rig.paging.skip_missing(broken, 2 * message_bytes);
    CHECK_EQUAL(rig.receive(1, 1).front(), 3);
    rig.paging.skip_missing(broken, 2 * message_bytes); // a repeated command must not make a release throw
    rig.acknowledge(1, {3});
    rig.check_counters();
}

TEST_CASE("producers_wait_at_either_limit_and_leave_nothing_behind_when_they_disconnect") {
    for (const auto limit : {&Limits::write_budget, &Limits::disk}) {
        FaultyStore store;
        Limits limits;
        limits.*limit = message_bytes;
        Rig rig(store, limits);
        Queue& queue = rig.add("a");
        for (const Connection connection : {1, 2, 3}) rig.paging.on_publish(connection, 0, queue, body_of(connection));
        CHECK(rig.sockets.clients[3].is_paused);
        rig.paging.on_close(2);
        rig.paging.on_subscribe(4, queue, 1);
        for (int i = 0; i < 2; ++i) rig.acknowledge(4, rig.receive(4, 1));
        CHECK_EQUAL(rig.sockets.clients[2].confirms.size(), 0);
        CHECK(!rig.sockets.clients[3].is_paused);
        rig.check_counters();
    }
}

TEST_CASE("a_disconnect_drops_only_its_own_waiting_message") {
    constexpr Connection producers = 5;
    FaultyStore store;
    Limits limits;
    limits.write_budget = 1;
    Rig rig(store, limits);
    Queue& queue = rig.add("a");
    const Body body = body_of(1);
    for (Connection connection = 0; connection <= producers; ++connection) rig.paging.on_publish(connection, 0, queue, body);
    rig.step(); // admits the second producer, whose place in line is then gone
    for (Connection connection = 0; connection < producers; ++connection) rig.paging.on_close(connection);
    for (int i = 0; i < 2; ++i) rig.step();
    CHECK_EQUAL(store.recover("a").messages, 3);
    CHECK(!rig.sockets.clients[producers].is_paused);
}

TEST_CASE("deletes_do_not_accumulate_while_the_store_is_stalled") {
    FaultyStore store;
    Limits limits;
    limits.pending_deletes = 10;
    Rig rig(store, limits);
    Queue& queue = rig.add_filled("a", 100);
    Queue& other = rig.add_filled("b", 100);
    rig.paging.on_subscribe(1, queue, 4);
    rig.paging.on_subscribe(2, other, 4);
    for (int i = 0; i < 20; ++i) {
        rig.paging.before_sleep();
        for (const auto& write : rig.sockets.receive(1)) rig.acknowledge(1, {write.sequence});
        for (const auto& write : rig.sockets.receive(2)) rig.acknowledge(2, {write.sequence});
    }
    CHECK_EQUAL(queue.pending_deletes, 8);
    CHECK_EQUAL(other.pending_deletes, 8);
    CHECK_EQUAL(rig.receive(1, 1).front(), 9);
}

TEST_CASE("an_oversized_message_is_rejected_without_losing_earlier_confirms") {
    FaultyStore store;
    Rig rig(store, room_for(20));
    Queue& queue = rig.add("a");
    rig.paging.on_publish(producer, 1, queue, body_of(1));
    rig.paging.on_publish(producer, 2, queue, std::make_shared<std::string>(20 * message_bytes, 'x'));
    rig.step();
    CHECK_EQUAL(store.recover("a").messages, 1);
    const std::map<PublishId, bool> expected{{1, true}, {2, false}};
    CHECK(rig.sockets.clients[producer].confirms == expected);
}

TEST_CASE("a_subscription_that_cannot_be_honoured_closes_its_connection") {
    FaultyStore store;
    Limits limits;
    limits.prefetch = 5;
    Rig rig(store, limits);
    Queue& queue = rig.add_filled("a", 20);
    rig.paging.on_subscribe(1, queue, 6);
    rig.paging.on_subscribe(2, queue, 5);
    rig.paging.on_subscribe(2, queue, 5);
    rig.paging.on_subscribe(3, queue, 0);
    const std::vector<Connection> refused{1, 2};
    CHECK(rig.sockets.closed == refused);
    rig.step();
    CHECK_EQUAL(rig.sockets.clients[3].unsent.size(), 5);
}

TEST_CASE("competing_consumers_take_turns_across_pulls") {
    FaultyStore store;
    Rig rig(store, Limits{});
    Queue& queue = rig.add("a");
    for (const Connection connection : {1, 2}) rig.paging.on_subscribe(connection, queue, 10);
    for (std::size_t i = 0; i < 6; ++i) {
        rig.paging.on_publish(producer, i, queue, body_of(i));
        rig.step();
    }
    CHECK_EQUAL(rig.sockets.clients[2].unsent.size(), 3);
}

TEST_CASE("a_name_cannot_forge_a_line_of_the_log") {
    const std::ostringstream log;
    std::streambuf* terminal = std::cerr.rdbuf(log.rdbuf());
    Loop().log_error("a\nforged\x1b", "failed");
    std::cerr.rdbuf(terminal);
    CHECK(log.str() == "queue \"a\\nforged\\u{1b}\": failed\n");
}

TEST_CASE("a_disconnect_redelivers_to_an_idle_consumer_and_a_late_write_is_ignored") {
    FaultyStore store;
    Rig rig(store, Limits{});
    Queue& queue = rig.add_filled("a", 1);
    for (const Connection connection : {1, 2}) rig.paging.on_subscribe(connection, queue, 1);
    rig.step();
    rig.paging.on_close(1);
    CHECK_EQUAL(rig.sockets.receive(1).size(), 1);
    rig.acknowledge(2, rig.receive(2, 1));
    rig.check_counters();
}

TEST_CASE("a_new_publish_does_not_overtake_a_waiting_one") {
    FaultyStore store;
    Limits limits;
    limits.write_budget = message_bytes;
    Rig rig(store, limits);
    Queue& queue = rig.add("a");
    for (const Connection connection : {1, 2}) rig.paging.on_publish(connection, 0, queue, body_of(connection));
    store.drain(); // frees the budget, although the second producer has not been resumed yet
    rig.paging.on_publish(3, 0, queue, body_of(3));
    CHECK(rig.sockets.clients[3].is_paused);
}

TEST_CASE("a_hung_query_is_cancelled_and_retried") {
    FaultyStore store;
    Rig(store, Limits{}).add_filled("a", 1);
    store.is_hung = true;
    Limits limits;
    limits.read_timeout = std::chrono::milliseconds(50);
    Rig rig(store, limits);
    rig.paging.on_subscribe(1, rig.add("a"), 1);
    CHECK_EQUAL(rig.receive(1, 1).front(), 1);
    CHECK(rig.errors > 0);
}

TEST_CASE("the_loop_never_sleeps_through_a_delivery") {
    constexpr Connection queues = 200;
    FaultyStore store;
    for (Connection i = 0; i < queues; ++i) store.insert(std::to_string(i), 1, body_of(i), [](bool) {});
    store.drain();
    Rig rig(store, Limits{});
    for (Connection i = 0; i < queues; ++i) rig.paging.on_subscribe(i, rig.add(std::to_string(i)), 1);
    rig.paging.before_sleep();
    CHECK_AT_MOST(rig.sockets.clients.size(), queues - 1); // the sockets get a turn first
    while (rig.sockets.clients.size() < queues) {          // without ticks, which would hide a missed wake-up
        while (!rig.is_awake.exchange(false)) std::this_thread::yield();
        rig.paging.before_sleep();
    }
}
