// What the C++ wrapper adds to the deduplicator, and the upgrade from a raw history.
#include "../harness/check.h"
#include "../harness/simulated_clock.hpp"

#include <queuecore.hpp>

namespace {

using namespace std::chrono_literals;
using queuecore::Deduplicator;

const qc_key secret{{42}};

// Returns whether the message was written.
bool publish(Deduplicator<>& dedup, const qc_key& key) {
    dedup.begin_write(dedup.arrive(key, 1, 0), [&](const qc_dedup_write& write) { dedup.stored(write); });
    const auto answer = dedup.next_answer();
    CHECK(answer && answer->is_stored);
    return !answer->is_duplicate;
}

void a_store_that_throws_rejects_the_message_and_accepts_its_retry() {
    for (const bool throws_after_commit : {false, true}) {
        Deduplicator<> dedup(5min, secret);
        const qc_key key = dedup.key_of("q", "", "a", "body");
        try {
            dedup.begin_write(dedup.arrive(key, 1, 0), [&](const qc_dedup_write& write) {
                if (throws_after_commit) dedup.stored(write);
                throw std::runtime_error("disk full");
            });
            CHECK(false);
        } catch (const std::runtime_error&) {
            CHECK_EQUAL(dedup.next_answer()->is_stored, throws_after_commit);
        }
        CHECK_EQUAL(publish(dedup, key), !throws_after_commit);
    }
}

void each_reply_is_returned_or_destroyed_once_even_after_a_move() {
    const auto counted = std::make_shared<int>();
    {
        Deduplicator<std::pair<std::unique_ptr<int>, std::shared_ptr<int>>> first(5min, secret);
        std::vector<qc_dedup_publish> publishes;
        publishes.reserve(100);
        for (int i = 0; i < 100; ++i) publishes.push_back(first.arrive({}, 1, {std::make_unique<int>(i), counted}));
        auto dedup = std::move(first);
        for (int i = 99; i >= 40; i -= 2) {
            dedup.reject(publishes[i]);
            CHECK_EQUAL(*dedup.next_answer()->reply.first, i);
        }
        CHECK_EQUAL(counted.use_count(), 1 + 70);
    }
    CHECK_EQUAL(counted.use_count(), 1);
}

void a_snapshot_copies_every_id_and_a_corrupt_one_throws() {
    Deduplicator<> primary(5min, secret), replica(5min, secret);
    for (int id = 0; id < 3000; ++id, simulated_ms += id / 1500) publish(primary, primary.key_of("q", "", std::to_string(id), ""));
    std::string snapshot;
    qc_dedup_position position{};
    for (std::string slice; !(slice = primary.save(position)).empty();) snapshot += slice;
    try {
        replica.load(snapshot + "x");
        CHECK(false);
    } catch (const queuecore::Error& error) {
        CHECK_EQUAL(error.status(), QC_ERR_INVALID);
    }
    CHECK_EQUAL(replica.stats().remembered, 0);
    CHECK_EQUAL(replica.load(snapshot), 3000);
    CHECK(!publish(replica, replica.key_of("q", "", "2999", "")));
}

void the_oldest_write_ages_while_its_thread_makes_no_call() {
    Deduplicator<> dedup(5min, secret);
    dedup.begin_write(dedup.arrive({}, 1, 0), [](const qc_dedup_write& /*leaked*/) {});
    simulated_ms += 7000;
    CHECK_EQUAL(dedup.stats().oldest_write_age_ns, 7'000'000'000);
}

// The raw history's users hash the ID with a secret per queue, and save their records with wall-clock times.
void a_retry_is_recognized_after_a_switch_from_the_raw_history() {
    const auto old_key = [](const char* id) { return queuecore::key_from_bytes(id, queuecore::key_from_bytes("q", secret)); };
    const std::int64_t now = std::chrono::nanoseconds(std::chrono::system_clock::now().time_since_epoch()).count();
    queuecore::History<> history(5min);
    history.erase(history.insert(old_key("stored"), 0, now).entry);
    CHECK(!history.insert(old_key("unfinished"), 0, now).is_original_live());
    CHECK(history.find(old_key("unfinished"), now).is_original_live());
    CHECK(!history.find(old_key("stored"), now).is_original_live());
    std::vector<qc_record> saved;
    std::uint64_t position = 0;
    history.scan(position, 10, [&](const qc_record& record, const std::uint64_t* /*value*/) { saved.push_back(record); });

    qc_dedup_options options{};
    options.id_alone = 1;
    Deduplicator<> dedup(5min, secret, options);
    CHECK_EQUAL(dedup.restore(saved.data(), saved.size()), 1);
    CHECK(!publish(dedup, dedup.key_of("q", "", "stored", "any body")));
    CHECK(!publish(dedup, old_key("stored")));
    CHECK(publish(dedup, old_key("unfinished")));
}

} // namespace

int main() {
    a_store_that_throws_rejects_the_message_and_accepts_its_retry();
    each_reply_is_returned_or_destroyed_once_even_after_a_move();
    a_snapshot_copies_every_id_and_a_corrupt_one_throws();
    the_oldest_write_ages_while_its_thread_makes_no_call();
    a_retry_is_recognized_after_a_switch_from_the_raw_history();
}
