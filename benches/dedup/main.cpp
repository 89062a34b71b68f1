// bench-dedup: measures the CPU time of a new message, from deriving its key to taking its answer, with 4,096 writes per
// commit. Each round fills a new map, and the contenders take turns. It also measures the time to save and load the IDs.
#include "../../tests/harness/median.hpp"

#include <queuecore.hpp>

#include <array>
#include <bit>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cmath>
#include <cstdio>
#include <deque>

namespace {

using Clock = std::chrono::steady_clock;
using namespace std::chrono_literals;

constexpr std::uint64_t batch = 4096;
constexpr int rounds = 7;
const qc_key secret{{42}};

double cpu_nanoseconds() {
    timespec time{};
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return static_cast<double>(time.tv_sec) * 1e9 + static_cast<double>(time.tv_nsec);
}

std::string_view id_of(const std::uint64_t& number) { return {reinterpret_cast<const char*>(&number), sizeof number}; }
qc_key key_of(std::uint64_t number) { return queuecore::key_from_bytes(id_of(number), queuecore::key_from_bytes("orders", secret)); }

// A contender's commit() returns the number of its confirms.
struct WithDeduplicator {
    explicit WithDeduplicator(std::size_t body_bytes) : dedup(1h, secret, options(body_bytes)), body(body_bytes, 'x') {}
    static qc_dedup_options options(std::size_t body_bytes) {
        qc_dedup_options options{};
        options.id_alone = body_bytes == 0;
        return options;
    }

    void publish(std::uint64_t number) {
        const qc_dedup_publish arrived = dedup.arrive(dedup.key_of("orders", "", id_of(number), body), number % 16, number);
        dedup.begin_write(arrived, [&](const qc_dedup_write& write) { writes.push_back(write); });
    }
    std::uint64_t commit() {
        std::uint64_t confirms = 0;
        for (const qc_dedup_write& write : writes) dedup.stored(write);
        while (const auto answer = dedup.next_answer()) confirms += answer->is_stored;
        writes.clear();
        return confirms;
    }

    queuecore::Deduplicator<> dedup;
    std::string body;
    std::vector<qc_dedup_write> writes;
};

// Like the next one, this looks the ID up before and after backpressure, but tracks neither waiting copies nor connections.
struct WithHistory {
    void publish(std::uint64_t number) {
        const qc_key key = key_of(number);
        if (!history.find(key, Clock::now()).is_duplicate()) entries.push_back(history.insert(key, 0, Clock::now()).entry);
    }
    std::uint64_t commit() {
        std::uint64_t confirms = 0;
        for (const qc_entry entry : entries) confirms += history.erase(entry);
        entries.clear();
        return confirms;
    }

    queuecore::ChronoHistory<> history{1h};
    std::vector<qc_entry> entries;
};

struct WithBoost {
    using Key = std::pair<std::uint64_t, std::uint64_t>;

    void publish(std::uint64_t number) {
        const auto [low, high] = std::bit_cast<std::array<std::uint64_t, 2>>(key_of(number));
        if (!is_stored.contains({low, high}) && is_stored.emplace(Key{low, high}, false).second) pending.emplace_back(low, high);
    }
    std::uint64_t commit() {
        const Clock::time_point now = Clock::now();
        for (; !expiries.empty() && expiries.front().second < now; expiries.pop_front()) is_stored.erase(expiries.front().first);
        for (const Key& key : pending) {
            is_stored[key] = true;
            expiries.emplace_back(key, now + 1h);
        }
        const std::uint64_t confirms = pending.size();
        pending.clear();
        return confirms;
    }

    boost::unordered_flat_map<Key, bool> is_stored;
    std::deque<std::pair<Key, Clock::time_point>> expiries;
    std::vector<Key> pending;
};

// Returns the nanoseconds per message.
template <typename Contender>
double fill(Contender&& contender, std::uint64_t ids) {
    const double start = cpu_nanoseconds();
    std::uint64_t confirms = 0;
    for (std::uint64_t number = 1; number <= ids; ++number) {
        contender.publish(number);
        if (number % batch == 0 || number == ids) confirms += contender.commit();
    }
    if (confirms != ids) throw std::logic_error("a message was not confirmed");
    return (cpu_nanoseconds() - start) / static_cast<double>(ids);
}

// Returns a figure for each of `rows`.
std::vector<double> measure_round(std::uint64_t ids) {
    WithDeduplicator primary(0), replica(0);
    std::vector<double> figures{fill(WithBoost(), ids), fill(WithHistory(), ids), fill(primary, ids), fill(WithDeduplicator(100), ids),
                                fill(WithDeduplicator(1024), ids)};
    const auto count = static_cast<double>(ids);
    const double start = cpu_nanoseconds();
    std::string snapshot;
    qc_dedup_position position{};
    for (std::string slice; !(slice = primary.dedup.save(position)).empty();) snapshot += slice;
    const double saved = cpu_nanoseconds();
    if (replica.dedup.load(snapshot) != ids) throw std::logic_error("the snapshot is incomplete");
    figures.insert(figures.end(), {(saved - start) / count, (cpu_nanoseconds() - saved) / count});
    figures.push_back(static_cast<double>(primary.dedup.stats().bytes) / count);
    return figures;
}

const std::vector<const char*> rows{"`boost::unordered_flat_map` and a deque",
                                    "The raw history",
                                    "Deduplicator, `id_alone`",
                                    "Deduplicator, 100-byte bodies",
                                    "Deduplicator, 1 KiB bodies",
                                    "`save`",
                                    "`load`",
                                    "Bytes per ID, including the open publishes"};

} // namespace

int main() {
    std::vector<std::string> lines(rows.begin(), rows.end());
    for (const std::uint64_t ids : {100'000, 1'000'000, 10'000'000}) {
        std::vector<std::vector<double>> results(rows.size());
        for (int round = 0; round < rounds; ++round) {
            const std::vector<double> figures = measure_round(ids);
            for (std::size_t row = 0; row < rows.size(); ++row) results[row].push_back(figures[row]);
        }
        for (std::size_t row = 0; row < rows.size(); ++row) {
            const auto text = [&](double fraction) { return std::to_string(std::lround(quantile(results[row], fraction))); };
            lines[row] += " | " + text(0.5) + " (" + text(0) + "–" + text(1) + ")";
        }
    }
    std::printf("Medians (ranges) of %d rounds.\n\n| Nanoseconds per ID | 100,000 IDs | 1 million | 10 million |\n|---|---:|---:|---:|\n",
                rounds);
    for (const std::string& line : lines) std::printf("| %s |\n", line.c_str());
}
