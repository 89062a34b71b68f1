// Runs the steps of "Test your deduplication" in docs/history.md against that page's program.
#define main example_main
#include "../dedup.cpp" // NOLINT(bugprone-suspicious-include)
#undef main

#include "../../tests/harness/simulated_clock.hpp"
#include "../../tests/harness/test_case.hpp"

#include <deque>

namespace {

struct Message {
    std::string queue, id;
    int copies = 0, confirms = 0, rejections = 0;
};

// A broker around the program, with a window of a minute. Its writes stay pending until the test completes them.
struct Broker {
    struct Write {
        Message* message;
        Key key;
        Done done;
    };

    explicit Broker(std::uint64_t max_live = 0) {
        options.max_live = max_live;
        restart();
    }

    void restart() {
        writes.clear();
        budget = queuecore::Usage(100);
        ids.emplace(1min, options, secret);
        ids->history.restore(saved.data(), saved.size(), simulated_ms * 1'000'000, Clock::now());
    }

    // The message then waits for the budget, and `granted` gets the event that continues with it.
    std::optional<queuecore::Usage::Request> receive(Message& message) {
        const Key key = ids->key_of(message.queue, message.id);
        const Done confirm = [&message](bool is_stored) { ++(is_stored ? message.confirms : message.rejections); };
        if (ids->absorb_duplicate(key, confirm)) return std::nullopt;
        const auto accept = [this, &message, key, confirm](bool is_connected) {
            queuecore::Reservation bytes = budget.adopt(1);
            if (!is_connected) return;
            ids->publish(key, confirm, [&](const Done& done) {
                if (std::exchange(submit_throws, false)) {
                    ids->absorb_duplicate(key, confirm); // as if a confirm of an earlier batch had caused a resend
                    throw std::bad_alloc();
                }
                writes.push_back({&message, key, done});
                bytes.detach();
            });
        };
        return budget.admit_async(1, [this, accept](qc_status /*status*/) { granted.emplace_back(accept); });
    }
    void run_granted(bool is_connected = true) {
        for (const auto& accept : std::exchange(granted, {})) accept(is_connected);
    }
    void send(Message& message) {
        receive(message);
        run_granted();
    }
    Message& create(const std::string& queue, const std::string& id) { return messages.emplace_back(Message{queue, id}); }

    void complete_writes(bool is_stored = true) {
        for (const Write& write : std::exchange(writes, {})) {
            if (is_stored) write.message->copies += 1;
            if (is_stored && write.key) saved.push_back({*write.key, 0, simulated_ms * 1'000'000, 0});
            budget.decrease(1);
            write.done(is_stored);
        }
    }
    void store(Message& message) {
        send(message);
        complete_writes();
    }

    // The checks that follow every step.
    void check() {
        for (Message& message : messages) {
            if (message.confirms == 0) store(message);
            CHECK(message.confirms > 0);
            CHECK_EQUAL(message.copies, 1);
        }
        for (Message& message : messages) {
            const int confirms = message.confirms;
            if (message.id.empty()) continue;
            store(message);
            CHECK_EQUAL(message.confirms, confirms + 1);
            CHECK_EQUAL(message.copies, 1);
        }
        CHECK_EQUAL(ids->history.stats().live, 0);
        CHECK_EQUAL(budget.bytes(), 0);
    }

    qc_history_options options{};
    std::optional<Deduplicator> ids;
    queuecore::Usage budget{100};
    std::deque<Message> messages;
    std::vector<std::function<void(bool is_connected)>> granted;
    std::vector<Write> writes;
    std::vector<qc_record> saved;
    bool submit_throws = false;
};

TEST_CASE("the_retry_of_a_failed_write_is_stored") {
    Broker broker;
    broker.send(broker.create("q", "a"));
    broker.complete_writes(false);
    CHECK_EQUAL(broker.messages[0].rejections, 1);
    broker.submit_throws = true;
    try {
        broker.send(broker.create("q", "b"));
        CHECK(false);
    } catch (const std::bad_alloc&) {
        CHECK_EQUAL(broker.messages[1].rejections, 1); // only the duplicate, since the original has the exception
        broker.check();
    }
}

TEST_CASE("duplicates_share_the_outcome_of_a_pending_write") {
    for (const bool is_stored : {false, true}) {
        Broker broker;
        Message& message = broker.create("q", "a");
        broker.receive(message); // two copies pass backpressure together
        for (int copy = 0; copy < 2; ++copy) broker.send(message);
        CHECK_EQUAL(message.confirms + message.rejections, 0);
        broker.complete_writes(is_stored);
        CHECK_EQUAL(is_stored ? message.confirms : message.rejections, 3);
        broker.check();
    }
}

TEST_CASE("different_messages_with_similar_ids_are_all_stored") {
    Broker broker;
    const std::string prefix(199, 'x');
    for (const char* id : {"a", "", "", "23"}) broker.store(broker.create("1", id));
    for (const char* id : {"a", "3"}) broker.store(broker.create("12", id));
    for (const char* end : {"1", "2"}) broker.store(broker.create("1", prefix + end));
    broker.check();
}

TEST_CASE("a_crash_during_a_write_keeps_only_the_ids_of_stored_messages") {
    Broker broker;
    broker.store(broker.create("q", "a"));
    broker.send(broker.create("q", "b"));
    broker.restart();
    broker.check();
}

TEST_CASE("an_id_is_a_duplicate_within_its_window_and_new_after_it") {
    for (const bool restarts : {false, true}) {
        Broker broker;
        Message first{"q", "a"};
        for (int copy = 0; copy < 2; ++copy, simulated_ms += 31'000) {
            if (restarts) broker.restart();
            broker.store(first);
        }
        CHECK_EQUAL(first.copies, 1);
        broker.ids->on_timer();
        CHECK_EQUAL(broker.ids->history.stats().remembered, 0);
        broker.store(broker.create("q", "a"));
        broker.check();
    }
}

TEST_CASE("a_full_history_and_disconnects_under_backpressure_lose_nothing") {
    Broker broker(1);
    for (const char* id : {"a", "b"}) broker.send(broker.create("q", id));
    CHECK_EQUAL(broker.messages[1].rejections, 1);
    broker.complete_writes();
    queuecore::Reservation all = broker.budget.acquire(broker.budget.limit());
    const auto request = broker.receive(broker.create("q", "c"));
    CHECK(request && broker.budget.cancel(*request));
    broker.receive(broker.create("q", "d"));
    all.release();
    CHECK_EQUAL(broker.granted.size(), 1);
    broker.run_granted(false);
    broker.check();
}

} // namespace
