// Brokers with a deduplicator: pending writes, the cap on IDs, and a lack of memory.
#ifndef QUEUECORE_TESTS_MONITORING_DEDUPLICATORS_HPP
#define QUEUECORE_TESTS_MONITORING_DEDUPLICATORS_HPP

#include "watched.hpp"

#include <sstream>

struct Publishing {
    std::chrono::seconds window{120};
    Count max_ids = 0;
    Nanoseconds outage = 0; // of the store, from the first minute on
    bool pauses_at_cap = false;
};

// Publishes a new message and a copy of it with each tick. Its write commits at the next tick.
class Publisher {
  public:
    static std::shared_ptr<Publisher> start(Watched& broker, const Publishing& publishing) {
        const auto publisher = std::make_shared<Publisher>(publishing);
        broker.dedup_stats = [publisher] { return publisher->dedup_.stats(); };
        broker.every(tick, [publisher] { publisher->step(); });
        return publisher;
    }

    explicit Publisher(const Publishing& publishing) : publishing_(publishing), dedup_(publishing.window, qc_key{{1}}, options()) {}

    void publish(const std::string& id) {
        const qc_dedup_publish arrived = dedup_.arrive(dedup_.key_of("orders", "", id, "body"), 1, 0);
        dedup_.begin_write(arrived, [this](const qc_dedup_write& write) { pending_.push_back(write); });
    }

    void publish_and_never_report() {
        publish("leaked");
        pending_.pop_back();
    }

    bool lacks_memory_at_commits = false;

  private:
    qc_dedup_options options() {
        qc_dedup_options options{};
        options.max_ids = publishing_.max_ids;
        options.allocator.ctx = &is_out_of_memory_;
        options.allocator.alloc = [](void* is_out_of_memory, std::size_t size, std::size_t align) {
            return *static_cast<bool*>(is_out_of_memory) ? nullptr : operator new(size, std::align_val_t{align}, std::nothrow);
        };
        options.allocator.free = [](void*, void* block, std::size_t, std::size_t align) {
            operator delete(block, std::align_val_t{align});
        };
        return options;
    }

    void step() {
        now_ += tick;
        if (now_ < minute || now_ >= minute + publishing_.outage) commit();
        dedup_.tick();
        if (!publishing_.pauses_at_cap || dedup_.stats().room > 0) {
            publish(std::to_string(now_));
            publish(std::to_string(now_));
        }
        while (const auto answer = dedup_.next_answer()) CHECK(!answer->is_refused || !publishing_.pauses_at_cap);
    }

    void commit() {
        is_out_of_memory_ = lacks_memory_at_commits;
        for (const qc_dedup_write& write : std::exchange(pending_, {})) dedup_.stored(write);
        is_out_of_memory_ = false;
    }

    Publishing publishing_;
    bool is_out_of_memory_ = false;
    queuecore::Deduplicator<> dedup_;
    std::vector<qc_dedup_write> pending_;
    Nanoseconds now_ = 0;
};

TEST_CASE("a_deduplicator_without_a_cap_has_no_series_for_its_room") {
    qc_dedup_stats capped{}, uncapped{};
    capped.room = 7;
    uncapped.room = UINT64_MAX;
    std::ostringstream text;
    write_deduplicators(text, {{"capped", capped}, {"uncapped", uncapped}});
    CHECK(text.str().contains("queuecore_dedup_room_ids{dedup=\"capped\"} 7\n"));
    CHECK(!text.str().contains("queuecore_dedup_room_ids{dedup=\"uncapped\"}"));
}

TEST_CASE("pending_writes") {
    simulate("dedup_short_write_outage", [](Watched& broker) { Publisher::start(broker, {.outage = 295 * second}); });
    simulate("dedup_long_write_outage", [](Watched& broker) { Publisher::start(broker, {.outage = 6 * minute}); });
    simulate("dedup_write_is_never_reported", [](Watched& broker) {
        broker.at_onset([publisher = Publisher::start(broker, {})] { publisher->publish_and_never_report(); });
    });
}

// The default window holds 1,200 of the publisher's IDs.
TEST_CASE("limits_on_ids") {
    simulate("dedup_without_cap", [](Watched& broker) { Publisher::start(broker, {}); });
    simulate("dedup_just_below_cap", [](Watched& broker) { Publisher::start(broker, {.max_ids = 1'250}); });
    simulate("dedup_refuses_at_cap", [](Watched& broker) { Publisher::start(broker, {.max_ids = 600}); });
    simulate("dedup_pauses_at_cap", [](Watched& broker) { Publisher::start(broker, {.max_ids = 600, .pauses_at_cap = true}); });
    // The burst's IDs have expired by the next scrape, so no scrape sees a room of 0.
    simulate("dedup_burst_between_scrapes", [](Watched& broker) {
        const auto publisher = Publisher::start(broker, {.window = std::chrono::seconds(2), .max_ids = 100});
        broker.world.schedule.at(minute + 5 * second, [publisher] {
            for (int id = 0; id < 200; ++id) publisher->publish("burst-" + std::to_string(id));
        });
    });
    simulate("dedup_lacks_memory", [](Watched& broker) {
        broker.at_onset([publisher = Publisher::start(broker, {})] { publisher->lacks_memory_at_commits = true; });
    });
}

#endif
