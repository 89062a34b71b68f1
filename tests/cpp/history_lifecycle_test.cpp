// queuecore::History: duplicates and their originals, purges, moves and exceptions.
#include "../harness/check.h"
#include <queuecore.hpp>

#include <map>
#include <memory>
#include <string>

using queuecore::History;

namespace {

qc_key key(int number) { return queuecore::key_from_bytes(std::to_string(number), qc_key{{1}}); }

template <typename Exception, typename Call>
bool throws(Call call) {
    try {
        call();
    } catch (const Exception&) {
        return true;
    }
    return false;
}

void full_is_not_a_duplicate() {
    qc_history_options options{};
    options.max_live = 1;
    History<int> history(100, options);
    history.prefetch(key(1));
    const auto added = history.insert(key(1), 1, 0);
    const auto again = history.insert(key(1), 2, 0);
    const auto full = history.insert(key(2), 3, 0);
    CHECK(!added.is_duplicate() && !added.is_full());
    CHECK(again.is_duplicate() && !again.is_full());
    CHECK(!full.is_duplicate() && full.is_full());
    history.erase(added.entry);
    CHECK(history.insert(key(1), 4, 0).is_duplicate() && !history.readmit(key(1), 5, 0, 0).is_duplicate());
    CHECK(history.stats().duplicates == 2);
}

void only_small_values_are_remembered() {
    qc_history_options options{};
    options.remember_values = 1;
    History<int> history(100, options);
    history.erase(history.insert(key(1), 6, 0).entry);
    CHECK(history.original(key(1), 99) == 6 && !history.original(key(1), 100));
    CHECK(throws<std::invalid_argument>([&] { const History<std::string> strings(100, options); }));
}

void a_purge_destroys_values_in_parts() {
    const auto value = std::make_shared<int>();
    History<std::shared_ptr<int>> history(100);
    for (int i = 0; i < 150; ++i) history.insert(key(i), value, 0);
    std::uint64_t position = 0;
    CHECK(history.purge(position, 100) && value.use_count() == 51);
    history.insert(key(150), value, 0);
    CHECK(!history.purge(position, 100) && value.use_count() == 2);
    CHECK(history.stats().remembered == 150);
}

void a_scan_loses_nothing_to_an_exception() {
    History<int> history(100);
    for (int i = 0; i < 10; ++i) history.insert(key(i), i, 0);
    int visited = 0;
    int refused = 4;
    const auto visit = [&](const qc_record&, const int* value) {
        if (visited == refused) throw std::runtime_error("the disk is full");
        CHECK(value && *value == visited);
        ++visited;
    };
    std::uint64_t position = 0;
    CHECK(throws<std::runtime_error>([&] { history.scan(position, 100, visit); }));
    refused = -1;
    CHECK(history.scan(position, SIZE_MAX, visit) && visited == 10);
}

void a_history_can_be_assigned_one_that_it_owns() {
    using Owner = History<std::shared_ptr<void>>;
    Owner outer(100);
    auto owned = std::make_shared<Owner>(100);
    Owner& inner = *owned;
    inner.insert(key(2), nullptr, 0);
    outer.insert(key(1), std::move(owned), 0);
    outer = std::move(inner);
    CHECK(outer.find(key(2), 0).before == QC_LIVE && outer.stats().live == 1);
}

template <typename Duration>
bool remembers(Duration window, std::int64_t nanoseconds) {
    History history{window};
    history.erase(history.insert(key(1), 1, 0).entry);
    return history.find(key(1), nanoseconds).is_duplicate();
}

void the_window_can_be_any_duration() {
    using namespace std::chrono_literals;
    CHECK(remembers(5min, 299'000'000'000) && !remembers(5min, 301'000'000'000));
    CHECK(remembers(1.5s, 1'400'000'000) && !remembers(1.5s, 1'600'000'000));
    CHECK(remembers(std::chrono::hours::max(), 1'000'000'000'000'000) && !remembers(0s, 1));
    CHECK(throws<queuecore::Error>([] { History<std::string>{-1ms}; }));
}

// The loop of the examples. Between two parts, new keys arrive and old ones expire.
void a_snapshot_ends_under_traffic(int arrivals_per_part) {
    constexpr int window = 10'000, part = 100;
    History<int> history(window);
    int now = 0;
    const auto pass_message = [&] {
        ++now;
        const qc_entry entry = history.insert(key(now), now, now).entry;
        if (now % 10 != 0) history.erase(entry);
    };
    while (now < 2 * window) pass_message();

    const int start = now;
    std::map<std::int64_t, int> visits;
    const auto visit = [&](const qc_record& record, const int*) { ++visits[record.inserted_at]; };
    const qc_history_stats stats = history.stats();
    std::uint64_t position = 0;
    for (std::uint64_t saved = 0; saved < stats.live + stats.remembered; saved += part) {
        if (!history.scan(position, part, visit)) break;
        for (int i = 0; i < arrivals_per_part; ++i) pass_message();
    }
    for (int sent = 1; sent <= start; ++sent) {
        if (history.find(key(sent), now).is_duplicate()) CHECK(visits[sent] == 1);
    }
    CHECK(visits[start] == 1);
}

} // namespace

int main() {
    for (const int arrivals_per_part : {0, 1, 50, 300}) a_snapshot_ends_under_traffic(arrivals_per_part);
    the_window_can_be_any_duration();
    full_is_not_a_duplicate();
    only_small_values_are_remembered();
    a_purge_destroys_values_in_parts();
    a_scan_loses_nothing_to_an_exception();
    a_history_can_be_assigned_one_that_it_owns();
    return 0;
}
