// The server of examples/threads under failures. Link with doctest_main.cpp.
#include "../memory_store.hpp"
#include "../server.hpp"
#include "publish_lock.hpp"

using namespace example;
using namespace std::chrono_literals;

namespace {

void wait_until(const std::function<bool()>& is_done) {
    while (!is_done()) std::this_thread::sleep_for(1ms);
}

// Gives something that must not happen the time to do so.
void let_time_pass() { std::this_thread::sleep_for(30ms); }

Body order(int number) { return std::make_shared<std::string>(std::format("{:<1000}", number)); }

struct FaultyStore : MemoryStore {
    void apply(Change& change) override {
        wait_until([this] { return !writes_hang; });
        if (change.body && change.sequence == unstorable) return;
        MemoryStore::apply(change);
        if (!change.body) deletes += 1;
    }
    void read(std::size_t worker, qc_queue_id queue, owning::Page<Body>& page) override {
        const int number = ++reads;
        if (number == hanging_read) wait_until([this] { return is_cancelled.load(); });
        if (number == hanging_read || number == failing_read) throw std::runtime_error("injected");
        MemoryStore::read(worker, queue, page);
    }
    void cancel_read(std::size_t /*worker*/) override { is_cancelled = true; }
    void stop() override {
        writes_hang = false;
        MemoryStore::stop();
    }

    std::atomic<bool> writes_hang{false}, is_cancelled{false};
    std::atomic<int> reads{0}, deletes{0}, failing_read{0}, hanging_read{0};
    std::atomic<std::uint64_t> unstorable{0};
};

// A server with one queue and room for about 20 orders. The test's own thread plays the consumer's socket.
struct Rig {
    explicit Rig(const ServerOptions& options = {}) : server(std::in_place, store, memory, options) {}
    ~Rig() {
        server.reset();
        CHECK_EQUAL(memory.bytes(), 0);
    }

    void publish(int first, int last) {
        for (int number = first; number <= last; ++number) {
            server->publish(queue, order(number), [this](bool is_stored) { ++(is_stored ? stored : failed); });
        }
    }
    void publish_and_wait(int count) {
        publish(1, count);
        wait_until([&] { return stored + failed == count; });
    }
    Subscription subscribe(std::size_t prefetch = 10) {
        return server->subscribe(queue, prefetch, [this](Subscription /*subscription*/, const owning::Delivery<Body>& message) {
            const std::lock_guard lock(mutex);
            inbox.emplace_back(message.sequence, std::stoi(*message.body));
        });
    }
    std::size_t unread() {
        const std::lock_guard lock(mutex);
        return inbox.size();
    }
    void expect_unread(std::size_t count) {
        wait_until([&] { return unread() >= count; });
        let_time_pass();
        CHECK_EQUAL(unread(), count);
    }
    // Returns the sequence number and the order's number of the next delivery.
    std::pair<std::uint64_t, int> receive() {
        wait_until([this] { return unread() > 0; });
        const std::lock_guard lock(mutex);
        const auto delivery = inbox.front();
        inbox.pop_front();
        return delivery;
    }
    int consume(Subscription subscription) {
        const auto [sequence, number] = receive();
        server->on_sent(subscription, sequence);
        server->acknowledge(subscription, sequence);
        return number;
    }
    void expect_orders(Subscription subscription, int first, int last) {
        for (int number = first; number <= last; ++number) CHECK_EQUAL(consume(subscription), number);
    }

    std::mutex mutex; // guards the inbox
    std::deque<std::pair<std::uint64_t, int>> inbox;
    std::atomic<int> stored{0}, failed{0};
    FaultyStore store;
    queuecore::Usage memory{20 * size_of(order(1))};
    std::optional<Server> server;
    const qc_queue_id queue = server->add_queue();
};

} // namespace

TEST_CASE("concurrent_publishers_keep_their_order") {
    Rig rig({.write_budget = 8 * size_of(order(1))});
    const Subscription subscription = rig.subscribe();
    std::vector<std::jthread> publishers(4);
    for (int i = 0; i < 4; ++i) publishers[i] = std::jthread([&rig, i] { rig.publish(100 * i, 100 * i + 99); });
    wait_until([&] { return rig.stored >= 100; }); // so that there is a backlog
    std::array<int, 4> next{};
    for (int i = 0; i < 400; ++i) {
        const int number = rig.consume(subscription);
        CHECK_EQUAL(number % 100, next.at(number / 100)++);
    }
    wait_until([&] { return rig.store.deletes == 400; });
    CHECK(rig.store.reads > 0);
}

TEST_CASE("a_former_consumer_cannot_affect_its_successor") {
    Rig rig;
    rig.publish_and_wait(2);
    const Subscription former = rig.subscribe(1);
    CHECK_EQUAL(rig.receive().second, 1);
    const Subscription current = rig.subscribe(1);
    rig.server->acknowledge(former, 1);
    rig.server->unsubscribe(former);
    rig.expect_unread(1);
    CHECK_EQUAL(rig.store.deletes, 0);
    rig.expect_orders(current, 1, 2);
}

TEST_CASE("a_failed_or_hung_read_neither_fails_an_acknowledgement_nor_loses_a_message") {
    Rig rig({.read_timeout = 200ms});
    rig.store.hanging_read = 2;
    rig.store.failing_read = 5;
    rig.publish_and_wait(100);
    rig.expect_orders(rig.subscribe(), 1, 100);
    CHECK(rig.store.reads > 5);
}

TEST_CASE("an_unstorable_message_is_not_confirmed_and_does_not_block_its_queue") {
    Rig rig({.write_budget = 1});
    rig.store.unstorable = 1;
    rig.publish_and_wait(3);
    CHECK_EQUAL(rig.failed, 1);
    rig.expect_orders(rig.subscribe(), 2, 3);
}

TEST_CASE("a_frozen_socket_gets_one_message_beyond_its_limit") {
    Rig rig({.max_unsent_bytes = 3 * size_of(order(1))});
    rig.memory.set_limit(64 << 20);
    rig.publish_and_wait(9);
    const Subscription subscription = rig.subscribe();
    rig.expect_unread(4);
    rig.server->on_sent(subscription, 1);
    rig.expect_unread(5);
}

TEST_CASE("a_batch_above_the_memory_limit_completes_without_acknowledgements") {
    Rig rig;
    rig.publish_and_wait(60);
    const Subscription subscription = rig.subscribe(60);
    for (int i = 0; i < 60; ++i) rig.server->on_sent(subscription, rig.receive().first);
}

TEST_CASE("deletes_do_not_pile_up_behind_a_hung_store") {
    Rig rig({.max_pending_deletes = 1});
    rig.publish_and_wait(5);
    rig.store.writes_hang = true;
    const Subscription subscription = rig.subscribe(1);
    rig.expect_orders(subscription, 1, 1);
    rig.expect_unread(0);
    rig.store.writes_hang = false;
    rig.expect_orders(subscription, 2, 5);
}

TEST_CASE("a_subscription_that_would_get_nothing_or_everything_is_refused") {
    Rig rig;
    const Send ignore = [](Subscription /*subscription*/, const owning::Delivery<Body>& /*message*/) {};
    int refusals = 0;
    for (const auto& [prefetch, send] : {std::pair{0UZ, ignore}, {SIZE_MAX, ignore}, {10, nullptr}}) {
        try {
            rig.server->subscribe(rig.queue, prefetch, send);
        } catch (const std::invalid_argument&) {
            refusals += 1;
        }
    }
    CHECK_EQUAL(refusals, 3);
}

TEST_CASE("shutdown_answers_every_publish_and_sends_nothing_to_a_closed_connection") {
    Rig rig({.write_budget = size_of(order(1))});
    rig.subscribe();
    rig.store.writes_hang = true;
    rig.publish(1, 1);
    std::jthread blocked([&] { rig.publish(2, 2); });
    let_time_pass();
    rig.server->unblock_producers();
    blocked.join();
    CHECK_EQUAL(rig.failed, 1);
    rig.server.reset();
    CHECK_EQUAL(rig.stored, 1);
    CHECK_EQUAL(rig.unread(), 0);
}

TEST_CASE("a_hung_read_does_not_block_shutdown") {
    Rig rig({.read_timeout = 1h});
    rig.store.hanging_read = 1;
    rig.publish_and_wait(100);
    const Subscription subscription = rig.subscribe();
    wait_until([&] {
        if (rig.unread() > 0) rig.consume(subscription);
        return rig.store.reads > 0;
    });
    rig.server.reset();
    CHECK(rig.store.is_cancelled);
}
