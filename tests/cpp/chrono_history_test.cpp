// queuecore::ChronoHistory: each call with a time or a duration. And History's members stay free of overloads.
#include "../harness/check.h"
#include <queuecore.hpp>

#include <functional>
#include <memory>
#include <string>

using namespace std::chrono_literals;
using queuecore::ChronoHistory;
using queuecore::History;
using Clock = std::chrono::steady_clock;

namespace {

constexpr Clock::time_point start{1h};
constexpr std::int64_t start_ns = 3'600'000'000'000;
constexpr qc_key first{{1}}, second{{2}}, third{{3}};

// The key is remembered a little before that time, and not a little after it.
template <typename V>
bool expires_at(const ChronoHistory<V>& history, const qc_key& key, Clock::time_point time) {
    return history.find(key, time - 1ms).before == QC_REMEMBERED && history.find(key, time + 1ms).before == QC_ABSENT;
}

void inserts_take_time_points() {
    ChronoHistory<std::string> history{1min};
    const std::string copied = "copied";
    // In whole seconds, since a history rounds its times up a little.
    const auto time_of = [&](History<std::string>::Lookup put) { return (history.get(put.entry).inserted_at - start_ns) / 1'000'000'000; };
    CHECK(time_of(history.insert({{1}}, "moved", start + 1s)) == 1);
    CHECK(time_of(history.insert({{2}}, copied, start + 2s)) == 2);
    CHECK(time_of(history.insert({{3}}, "moved", start + 3s, start + 7s)) == 3);
    CHECK(time_of(history.insert({{4}}, copied, start + 4s, start + 7s)) == 4);
    CHECK(history.erase(history.find({{3}}, start + 7s).entry) && history.erase(history.find({{4}}, start + 7s).entry));
    CHECK(time_of(history.readmit({{3}}, "moved", start + 5s, start + 7s)) == 5);
    CHECK(time_of(history.readmit({{4}}, copied, start + 6s, start + 7s)) == 6);

    const qc_key key{{5}};
    std::string value = "batch";
    ChronoHistory<std::string>::Lookup put;
    CHECK(history.insert_batch(&key, &value, 1, start + 8s, &put).done == 1);
    CHECK(time_of(put) == 8 && history[put.entry] == "batch");
}

void a_duplicate_leaves_the_value_with_the_caller() {
    ChronoHistory<std::unique_ptr<int>> history{1min};
    CHECK(history.insert(first, std::make_unique<int>(1), Clock::now()).added);
    auto value = std::make_unique<int>(2);
    CHECK(history.insert(first, std::move(value), Clock::now()).is_duplicate());
    CHECK(value && *value == 2); // NOLINT(bugprone-use-after-move,clang-analyzer-cplusplus.Move): that is the promise
}

void the_window_is_a_duration() {
    ChronoHistory<> history{5min};
    history.erase(history.insert(first, 0, start).entry);
    CHECK(expires_at(history, first, start + 5min));
    history.set_window(1min);
    CHECK(expires_at(history, first, start + 1min));
    history.set_window(1.5s);
    CHECK(expires_at(history, first, start + 1500ms));
    history.set_window(std::chrono::hours::max());
    CHECK(history.find(first, start + 365 * 24h).is_duplicate());
    try {
        history.set_window(-1s);
        CHECK(false);
    } catch (const queuecore::Error& error) {
        CHECK(error.status() == QC_ERR_INVALID);
    }
}

void lookups_restore_and_gc_take_time_points() {
    qc_history_options options{};
    options.remember_values = 1;
    ChronoHistory<int> history(1min, options);
    qc_record record{};
    record.key = first;
    record.value = 7;
    history.restore(&record, 1, 20'000'000'000, start); // 20 s of its window are over
    CHECK(expires_at(history, first, start + 40s));
    CHECK(history.original(first, start) == 7 && !history.original(first, start + 1min));
    history.gc(start, 10);
    CHECK(history.stats().remembered == 1);
    history.gc(start + 1min, 10);
    CHECK(history.stats().remembered == 0);
}

void numbers_and_coarser_times_work_too() {
    ChronoHistory<int> history{1min};
    history.set_window(0);
    history.set_window({});
    CHECK(history.insert(first, 1, 0).added && history.insert(second, 2, {}).added);
    CHECK(history.find(first, QC_NO_TIME).is_duplicate() && history.original(second, QC_NO_TIME) == 2);
    const auto put = history.insert(third, 3, std::chrono::time_point_cast<std::chrono::seconds>(start));
    CHECK(history.get(put.entry).inserted_at / 1'000'000 == start_ns / 1'000'000);
}

static_assert(!std::is_convertible_v<std::chrono::system_clock::time_point, ChronoHistory<>::Time>, "clocks must not mix");

// None of this compiles if the member has an overload.
void programs_can_name_the_members_of_history() {
    using Plain = History<int>;
    Plain history{1min};
    const qc_key key = first;
    int value = 1;
    Plain::Lookup put;
    std::invoke(&Plain::set_window, history, 100);
    std::invoke(&Plain::restore, history, nullptr, 0U, 0, 0);
    CHECK(std::invoke(&Plain::insert_batch, history, &key, &value, 1U, 0, &put).done == 1);
    CHECK(std::invoke(&Plain::find, history, key, 0).is_duplicate());
    CHECK(!std::invoke(&Plain::gc, history, 0, 10U));
}

} // namespace

int main() {
    inserts_take_time_points();
    a_duplicate_leaves_the_value_with_the_caller();
    the_window_is_a_duration();
    lookups_restore_and_gc_take_time_points();
    numbers_and_coarser_times_work_too();
    programs_can_name_the_members_of_history();
    return 0;
}
