// Runs the steps of "Test your deduplication" in docs/history.md against that page's program.
#define main example_main
#include "../dedup.cpp" // NOLINT(bugprone-suspicious-include)
#undef main

#include "../../tests/harness/simulated_clock.hpp"
#include "../../tests/harness/test_case.hpp"

namespace {

struct Sent {
    Message message;
    int confirms = 0, rejections = 0;
};

// Plays the producers and the store. A message's body and tag are its index, and writes stay pending until commit().
struct Rig {
    Rig() {
        host.reply = [this](std::uint64_t /*connection*/, std::uint64_t tag, bool is_confirmed) {
            ++(is_confirmed ? sent[tag].confirms : sent[tag].rejections);
        };
        restart();
    }

    void restart() {
        host.paused.clear();
        host.unwritten.clear();
        broker.emplace(host).on_start();
    }

    std::size_t create(const std::string& queue, const std::string& id, const std::string& producer = "") {
        sent.push_back({{queue, producer, id, std::to_string(sent.size())}});
        return sent.size() - 1;
    }
    void arrive(std::size_t index, std::uint64_t connection = 1) {
        broker->on_publish(connection, index, sent[index].message);
        broker->after_each_event();
    }
    void make_room() {
        for (const auto& [publish, message] : std::exchange(host.paused, {})) broker->on_room(publish, message);
        broker->after_each_event();
    }
    void send(std::size_t index) {
        arrive(index);
        make_room();
    }
    void store(std::size_t index) {
        send(index);
        commit(*broker, true);
    }
    std::size_t copies_of(std::size_t index) const { return std::ranges::count(host.rows, std::to_string(index), &Message::body); }

    // The checks that follow every step.
    void check() {
        for (std::size_t index = 0; index < sent.size(); ++index) {
            if (sent[index].confirms == 0) store(index);
            CHECK(sent[index].confirms > 0);
            CHECK_EQUAL(copies_of(index), 1);
        }
        for (std::size_t index = 0; index < sent.size(); ++index) {
            const int confirms = sent[index].confirms;
            if (sent[index].message.id.empty()) continue;
            store(index);
            CHECK_EQUAL(sent[index].confirms, confirms + 1);
            CHECK_EQUAL(copies_of(index), 1);
        }
        CHECK_EQUAL(broker->dedup.stats().unanswered, 0);
    }

    Host host;
    std::optional<Broker> broker;
    std::vector<Sent> sent;
};

TEST_CASE("the_retry_of_a_failed_write_is_stored") {
    Rig rig;
    rig.send(rig.create("q", "a"));
    commit(*rig.broker, false);
    CHECK_EQUAL(rig.sent[0].rejections, 1);
    rig.check();
}

TEST_CASE("duplicates_share_the_outcome_of_a_pending_write") {
    for (const bool is_stored : {false, true}) {
        Rig rig;
        const std::size_t index = rig.create("q", "a");
        for (int copy = 0; copy < 3; ++copy) rig.send(index);
        CHECK_EQUAL(rig.sent[0].confirms + rig.sent[0].rejections, 0);
        commit(*rig.broker, is_stored);
        CHECK_EQUAL(is_stored ? rig.sent[0].confirms : rig.sent[0].rejections, 3);
        rig.check();
    }
}

TEST_CASE("different_messages_with_similar_or_equal_ids_are_all_stored") {
    Rig rig;
    const std::string prefix(199, 'x');
    for (const char* id : {"a", "a", "", "", "23"}) rig.store(rig.create("1", id));
    for (const char* id : {"a", "3"}) rig.store(rig.create("12", id));
    rig.store(rig.create("1", "a", "another producer"));
    for (const char* end : {"1", "2"}) rig.store(rig.create("1", prefix + end));
    rig.check();
}

TEST_CASE("a_crash_during_a_write_keeps_only_the_ids_of_stored_messages") {
    Rig rig;
    rig.store(rig.create("q", "a"));
    rig.send(rig.create("q", "b"));
    rig.restart();
    rig.check();
}

TEST_CASE("a_message_is_a_duplicate_within_its_window_and_new_after_it") {
    for (const bool restarts : {false, true}) {
        Rig rig;
        const std::size_t index = rig.create("q", "a");
        for (const std::size_t copies : {1, 1, 2}) {
            if (restarts) rig.restart();
            rig.broker->on_timer();
            rig.store(index);
            CHECK_EQUAL(rig.copies_of(index), copies);
            simulated_ms += 160'000;
        }
    }
}

TEST_CASE("copies_and_disconnects_under_backpressure_lose_nothing") {
    Rig rig;
    const std::size_t index = rig.create("q", "a");
    rig.arrive(index, 1);
    rig.arrive(index, 2);
    rig.arrive(rig.create("q", "b"), 3);
    rig.broker->on_disconnect(3);
    rig.make_room();
    CHECK_EQUAL(rig.host.unwritten.size(), 1);
    commit(*rig.broker, true);
    CHECK_EQUAL(rig.sent[0].confirms, 2);
    CHECK_EQUAL(rig.sent[1].confirms + rig.sent[1].rejections, 0);
    rig.check();
}

} // namespace
