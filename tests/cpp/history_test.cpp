// Tests how queuecore::History stores, moves and destroys values of various types.
#include "../harness/check.h"
#include <queuecore.hpp>

#include <memory>
#include <string>
#include <vector>

using queuecore::History;

namespace {

qc_key key(int number) {
    qc_key key{};
    key.bytes[0] = static_cast<std::uint8_t>(number);
    return key;
}

// A value that counts its live instances, and whose move can fail.
struct Counted {
    static int objects;
    static bool throws;
    std::string text;

    explicit Counted(std::string content) : text(std::move(content)) { ++objects; }
    Counted(Counted&& other) : text(throws ? throw std::runtime_error("no move") : std::move(other.text)) { ++objects; }
    Counted& operator=(Counted&& other) noexcept = default;
    ~Counted() { --objects; }
};
int Counted::objects = 0;
bool Counted::throws = false;

void rejects_duplicates() {
    History<std::uint64_t> history(100);
    const auto first = history.insert(key(1), 7, 0);
    CHECK(first.added && first.before == QC_ABSENT && history[first.entry] == 7);
    const auto second = history.insert(key(1), 8, 1);
    CHECK(!second.added && second.before == QC_LIVE && second.entry == first.entry && history[first.entry] == 7);
    CHECK(history.erase(first.entry) && !history.erase(first.entry));
    CHECK(history.insert(key(1), 9, 99).before == QC_REMEMBERED);
    CHECK(history.find(key(1), 99).before == QC_REMEMBERED && history.find(key(1), 100).before == QC_ABSENT);
    CHECK(history.insert(key(1), 9, 100).added);
    CHECK(history.stats().live == 1);
}

void owns_values_of_any_type() {
    {
        History<Counted> history(100);
        for (int i = 0; i < 10; ++i) CHECK(history.insert(key(i), Counted(std::string(50, 'a')), i).added);
        CHECK(!history.insert(key(0), Counted("duplicate"), 10).added);
        CHECK(Counted::objects == 10);
        CHECK(history[history.next()].text == std::string(50, 'a'));
        CHECK(history.erase(history.next()) && history.forget(history.next()));
        CHECK(Counted::objects == 8);

        bool thrown = false;
        try {
            Counted value("x");
            Counted::throws = true;
            history.insert(key(20), std::move(value), 11);
        } catch (const std::runtime_error&) {
            thrown = true;
        }
        Counted::throws = false;
        CHECK(thrown && Counted::objects == 8 && history.find(key(20), 11).before == QC_ABSENT);

        History<Counted> other = std::move(history);
        CHECK(other.stats().live == 8);
        other.clear();
        CHECK(Counted::objects == 0 && other.next() == 0);
        CHECK(other.insert(key(1), Counted("again"), 12).added);
    }
    CHECK(Counted::objects == 0);

    History<std::unique_ptr<int>> unique(100);
    CHECK(*unique[unique.insert(key(1), std::make_unique<int>(5), 0).entry] == 5);
}

void full_is_not_an_exception() {
    qc_history_options options{};
    options.max_live = 2;
    History<Counted> history(100, options);
    CHECK(history.insert(key(1), Counted("1"), 0).added && history.insert(key(2), Counted("2"), 0).added);
    Counted third("3");
    const auto full = history.insert(key(3), std::move(third), 0);
    CHECK(!full.added && full.entry == 0 && Counted::objects == 3);
    CHECK(history.erase(history.next()) && history.insert(key(3), std::move(third), 0).added); // It can be tried again.
    CHECK(history[history.next(history.next())].text == "3");
    bool thrown = false;
    try {
        history.set_window(-1);
    } catch (const queuecore::Error& error) {
        thrown = error.status() == QC_ERR_INVALID && std::string(error.what()).find("-1") != std::string::npos;
    }
    CHECK(thrown);
}

void a_batch_that_stops_early_adds_no_more_than_it_says() {
    qc_history_options options{};
    options.max_live = 3;
    History<Counted> history(100, options);
    const qc_key keys[] = {key(1), key(2), key(1), key(3), key(4), key(5)};
    std::vector<Counted> values;
    for (const char* text : {"1", "2", "duplicate", "3", "4", "5"}) values.emplace_back(text);
    History<Counted>::Lookup results[6];
    const auto batch = history.insert_batch(keys, values.data(), 6, 0, results);
    CHECK(batch.done == 4 && batch.status == QC_ERR_FULL);
    const bool added[] = {true, true, false, true, false, false};
    for (int i = 0; i < 6; ++i) CHECK(results[i].added == added[i]);
    CHECK(values[2].text == "duplicate" && values[4].text == "4" && values[5].text == "5");

    const qc_entry entries[] = {results[0].entry, results[1].entry, results[0].entry, results[3].entry};
    const auto erased = history.erase_batch(entries, 4);
    CHECK(erased.done == 2 && erased.status == QC_ERR_NOT_FOUND && history.stats().live == 1);
}

// Failover: the new primary gets all entries of the old one.
void scan_returns_what_a_replica_needs() {
    History<std::string> primary(100), replica(100);
    for (int i = 0; i < 100; ++i) {
        const auto added = primary.insert(key(i), "message " + std::to_string(i), i / 2);
        if (i % 3 == 0) primary.erase(added.entry);
    }
    const auto copy = [&](const qc_record& record, const std::string* value) {
        const auto added = replica.readmit(record.key, value ? *value : "", record.inserted_at, 60);
        CHECK(added.added);
        if (!value) replica.erase(added.entry);
    };
    std::uint64_t position = 0;
    while (primary.scan(position, 7, copy)) {
    }
    CHECK(replica.stats().live == primary.stats().live && replica.stats().remembered == primary.stats().remembered);
    CHECK(replica[replica.next()] == "message 1");

    // A visitor may erase messages that it has not visited yet.
    int live = 0;
    const auto erase_next = [&](const qc_record& record, const std::string* value) {
        CHECK((record.entry != 0) == (value != nullptr));
        if (!value) return;
        ++live;
        primary.erase(primary.next(record.entry));
    };
    position = 0;
    while (primary.scan(position, 7, erase_next)) {
    }
    CHECK(live == 33 && primary.stats().live == 33);
}

} // namespace

int main() {
    rejects_duplicates();
    owns_values_of_any_type();
    full_is_not_an_exception();
    a_batch_that_stops_early_adds_no_more_than_it_says();
    scan_returns_what_a_replica_needs();
    return 0;
}
