// Measures the per-message cost of a history: the duplicate check, the insert, the acknowledgement and the cleanup.
// There are 1,000 live messages, and the number of entries is constant.
//
//   tight     processes messages back to back. Each starts after the previous one has finished, as in a dispatcher
//   between   touches 256 random cache lines in 64 MB between messages, to imitate the other work of a broker's
//             dispatcher. Only the library's calls are timed
//   prefetch  computes for 200 ns before each insert, with and without a preceding prefetch
//
// All maps are measured alternately in one process, and the results are medians of several rounds. For comparison, the
// last line of each size shows the cost of a single cache miss.
#include "../../tests/harness/median.hpp"
#include "engines.hpp"

#include <array>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <tuple>
#include <vector>

#include <sys/mman.h>

#if defined(__x86_64__)
#include <x86intrin.h>
#endif

namespace {

constexpr std::size_t live_messages = 1000;
constexpr std::size_t batch = 64;
constexpr std::size_t settle = 100'000;  // messages until a grown map's size and memory are steady
constexpr std::int64_t gap = 10'000;  // 100,000 messages per second

// ---------------------------------------------------------------------------------------------------------------- time

std::int64_t clock_ns() {
    return std::chrono::duration_cast<std::chrono::nanoseconds>(std::chrono::steady_clock::now().time_since_epoch()).count();
}

// Reads the clock between fences, so that the CPU cannot move measured work across the reading.
std::uint64_t ticks() {
#if defined(__x86_64__)
    _mm_lfence();
    const std::uint64_t now = __rdtsc();
    _mm_lfence();
    return now;
#else
    return static_cast<std::uint64_t>(clock_ns());
#endif
}

// Makes the CPU finish one message before it starts the next.
void finish() {
#if defined(__x86_64__)
    _mm_lfence();
#endif
}

struct Calibration {
    double ns_per_tick;
    std::uint64_t reading;  // the interval between two consecutive clock readings

    Calibration() {
        const std::int64_t begin = clock_ns();
        const std::uint64_t first = ticks();
        std::vector<double> readings;
        while (clock_ns() - begin < 50'000'000) {
            const std::uint64_t reading = ticks();
            readings.push_back(static_cast<double>(ticks() - reading));
        }
        ns_per_tick = static_cast<double>(clock_ns() - begin) / static_cast<double>(ticks() - first);
        reading = static_cast<std::uint64_t>(median(readings));
    }
};

// ------------------------------------------------------------------------------------------------------------ messages

std::uint64_t mix(std::uint64_t x) {
    x = (x ^ (x >> 30U)) * 0xbf58476d1ce4e5b9U;
    x = (x ^ (x >> 27U)) * 0x94d049bb133111ebU;
    return x ^ (x >> 31U);
}

qc_key make_key(std::uint64_t number) {
    const std::uint64_t halves[2] = {mix(number + 0x9e3779b97f4a7c15U), mix(~number)};
    qc_key key;
    std::memcpy(&key, halves, sizeof key);
    return key;
}

// Imitates the memory accesses that a broker makes between two messages.
class OtherWork {
  public:
    void operator()() {
        for (int i = 0; i < 256; ++i) {
            state_ = state_ * 6364136223846793005U + 1442695040888963407U;
            lines_[state_ >> 44U][0] += 1;
        }
    }

  private:
    struct alignas(64) Line : std::array<std::uint64_t, 8> {};
    std::vector<Line> lines_{std::size_t{1} << 20U};
    std::uint64_t state_ = 1;
};

// Runs a chain of dependent computations that does not access memory.
void compute(std::uint64_t steps) {
    for (std::uint64_t i = 0, state = steps; i < steps; ++i) {
        state = mix(state);
        asm volatile("" : "+r"(state));
    }
    finish();
}

double time_compute(std::uint64_t steps) {
    const std::int64_t begin = clock_ns();
    for (int i = 0; i < 2000; ++i) compute(steps);
    return static_cast<double>(clock_ns() - begin) / 2000;
}

// A reference for the cost of a cache miss. It writes one random cache line in a table as large as queuecore's index.
class OneCacheLine {
  public:
    using Entry = int;
    static constexpr const char* name = "(one random cache line)";

    explicit OneCacheLine(std::int64_t window) : count_(static_cast<std::size_t>(window / gap) * 10 / 64) {
        constexpr std::size_t huge_page = 2U << 20U;
        const std::size_t bytes = (count_ * 64 + huge_page - 1) / huge_page * huge_page;
        lines_.reset(static_cast<Line*>(std::aligned_alloc(huge_page, bytes)));
        if (count_ > 500'000) madvise(lines_.get(), bytes, MADV_HUGEPAGE);
        std::memset(lines_.get(), 0, bytes);
    }
    Entry insert(const qc_key& key, std::int64_t) {
        std::uint64_t random = 0;
        std::memcpy(&random, &key, sizeof random);
        return static_cast<int>(++lines_[random % count_][0]);
    }
    void erase(Entry, std::int64_t) {}

  private:
    using Line = std::uint64_t[8];
    struct Free {
        void operator()(Line* lines) const { std::free(lines); }
    };
    std::size_t count_;
    std::unique_ptr<Line[], Free> lines_;
};

// Linux provides requested huge pages in the background, at about 50 per minute. A broker runs long enough to get them
// all, but a benchmark does not, so this function collapses the pages immediately. That requires Linux 6.1 or later.
void get_huge_pages() {
    constexpr std::uintptr_t size = 2U << 20U;
    constexpr int collapse = 25;  // MADV_COLLAPSE
    std::ifstream regions("/proc/self/smaps");
    std::string line;
    std::uintptr_t begin = 0, end = 0;
    while (std::getline(regions, line)) {
        std::uintptr_t first = 0, last = 0;
        if (std::sscanf(line.c_str(), "%zx-%zx ", &first, &last) == 2) {
            begin = (first + size - 1) / size * size;
            end = last;
        } else if (line.rfind("VmFlags:", 0) == 0 && line.find(" hg") != std::string::npos) {
            for (; begin + size <= end; begin += size) madvise(reinterpret_cast<void*>(begin), size, collapse);
        }
    }
}

// Keeps a map at a constant number of entries. Each message is erased 1,000 messages after its insert, and expires
// after `entries` further messages.
template <typename Engine>
class Stream {
  public:
    explicit Stream(std::uint64_t entries) : engine_(static_cast<std::int64_t>(entries) * gap) {}

    Engine& engine() { return engine_; }
    std::int64_t now() const { return static_cast<std::int64_t>(sent_) * gap; }

    void message(const qc_key& key) {
        typename Engine::Entry& entry = ring_[sent_ % live_messages];
        if (sent_ >= live_messages) engine_.erase(entry, now());
        entry = engine_.insert(key, now());
        ++sent_;
    }

    void send(std::uint64_t count) {
        for (std::uint64_t i = 0; i < count; ++i) message(make_key(sent_));
    }

    // Returns the time per message in nanoseconds.
    double time_tight(std::uint64_t count) {
        return time_after(count, [](const qc_key&) {});
    }

    // Like time_tight, but includes a call of `before` per message.
    template <typename Before>
    double time_after(std::uint64_t count, Before before) {
        std::int64_t spent = 0;
        std::array<qc_key, 1024> keys;
        for (std::uint64_t done = 0; done < count; done += keys.size()) {
            for (std::size_t i = 0; i < keys.size(); ++i) keys[i] = make_key(sent_ + i);
            const std::int64_t begin = clock_ns();
            for (const qc_key& key : keys) {
                before(key);
                message(key);
                finish();
            }
            spent += clock_ns() - begin;
        }
        return static_cast<double>(spent) / static_cast<double>(count / keys.size() * keys.size());
    }

    double time_between(std::uint64_t count, OtherWork& work, const Calibration& calibration) {
        std::uint64_t spent = 0;
        for (std::uint64_t i = 0; i < count; ++i) {
            const qc_key key = make_key(sent_);
            work();
            const std::uint64_t begin = ticks();
            message(key);
            spent += ticks() - begin - calibration.reading;
        }
        return static_cast<double>(spent) * calibration.ns_per_tick / static_cast<double>(count);
    }

    // Times inserts in batches of 64, which only queuecore supports.
    double time_batches(std::uint64_t count) {
        std::int64_t spent = 0;
        std::array<qc_key, batch> keys;
        std::array<typename Engine::Entry, batch> entries;
        std::vector<typename Engine::Entry> live;
        for (std::size_t i = 0; i < live_messages; ++i) live.push_back(ring_[(sent_ + i) % live_messages]);
        for (std::uint64_t done = 0; done < count; done += batch) {
            for (std::size_t i = 0; i < batch; ++i) keys[i] = make_key(sent_ + i);
            const std::int64_t begin = clock_ns();
            engine_.erase_batch(live.data() + done, batch);
            engine_.insert_batch(keys.data(), batch, now(), entries.data());
            finish();
            spent += clock_ns() - begin;
            live.insert(live.end(), entries.begin(), entries.end());
            sent_ += batch;
        }
        for (std::size_t i = 0; i < live_messages; ++i) {
            ring_[(sent_ + i) % live_messages] = live[live.size() - live_messages + i];
        }
        return static_cast<double>(spent) / static_cast<double>(count / batch * batch);
    }

    // Returns the duration of one insert, in ticks.
    std::uint64_t time_insert(const Calibration& calibration) {
        const qc_key key = make_key(sent_);
        typename Engine::Entry& entry = ring_[sent_ % live_messages];
        engine_.erase(entry, now());
        const std::uint64_t begin = ticks();
        entry = engine_.insert(key, now());
        const std::uint64_t spent = ticks() - begin;
        ++sent_;
        return spent - std::min(spent, calibration.reading);
    }

    void erase_live() {
        for (typename Engine::Entry& entry : ring_) engine_.erase(entry, now());
    }

  private:
    Engine engine_;
    std::uint64_t sent_ = 0;
    std::array<typename Engine::Entry, live_messages> ring_{};
};

// ------------------------------------------------------------------------------------------------------------- results

struct Row {
    std::string name;
    double value;
    const char* unit;
};
std::vector<Row> rows;

void add(const std::string& name, double value, const char* unit) { rows.push_back({name, value, unit}); }

void write_rows(const std::string& path) {
    std::filesystem::create_directories(std::filesystem::path(path).parent_path());
    std::ofstream file(path);
    file << "{\"rows\": [";
    for (std::size_t i = 0; i < rows.size(); ++i) {
        file << (i == 0 ? "\n" : ",\n") << "  {\"name\": \"" << rows[i].name << "\", \"value\": " << rows[i].value
             << ", \"unit\": \"" << rows[i].unit << "\"}";
    }
    file << "\n]}\n";
}

// ------------------------------------------------------------------------------------------------------------ measures

struct Plan {
    std::vector<std::pair<std::string, std::uint64_t>> sizes;
    std::uint64_t tight, between;
    int rounds;
};

struct Result {
    const char* name;
    std::vector<double> tight, between;
};

// Fills the maps one after another, and then measures them alternately.
template <typename... Engines>
void compare(const Plan& plan, const std::string& size, std::uint64_t entries, OtherWork& work, const Calibration& calibration) {
    std::tuple<Stream<Engines>...> streams((static_cast<void>(Engines::name), entries)...);
    std::vector<Result> results{{Engines::name, {}, {}}...};
    const auto for_each = [&](auto measure) {
        std::size_t number = 0;
        std::apply([&](auto&... stream) { (measure(stream, results[number++]), ...); }, streams);
    };
    for_each([&](auto& stream, Result&) { stream.send(entries + settle); });
    get_huge_pages();
    for (int round = 0; round < plan.rounds; ++round) {
        for_each([&](auto& stream, Result& result) {
            stream.time_tight(plan.tight / 8);
            result.tight.push_back(stream.time_tight(plan.tight));
        });
        for_each([&](auto& stream, Result& result) {
            result.between.push_back(stream.time_between(plan.between, work, calibration));
        });
    }
    const double opponent[2] = {median(results[1].tight), median(results[1].between)};
    for (const Result& result : results) {
        const double tight = median(result.tight), between = median(result.between);
        const auto [low, high] = std::minmax_element(result.tight.begin(), result.tight.end());
        std::printf("%-6s %-26s %7.0f  (%.0f to %.0f) %9.0f\n", size.c_str(), result.name, tight, *low, *high, between);
        add("ns_tight_" + size + " " + result.name, tight, "ns");
        add("ns_between_" + size + " " + result.name, between, "ns");
    }
    std::fflush(stdout);
    add("tight_" + size, median(results[0].tight) / opponent[0], "ratio");
    add("between_" + size, median(results[0].between) / opponent[1], "ratio");
}

std::uint64_t resident_bytes() {
    std::uint64_t total = 0, resident = 0;
    std::ifstream("/proc/self/statm") >> total >> resident;
    return resident * 4096;
}

// The durations of single inserts, in ticks. Each insert is repeated in three identical histories.
struct InsertTimes {
    // The fastest of the three. This filters out interrupts, which take longer than an insert but do not hit all three.
    // It can also favour the library, because the first history trains the branch predictor for the others.
    std::vector<std::uint64_t> fastest;
    // The first history's duration, including any interrupts.
    std::vector<std::uint64_t> unfiltered;
};

// Times `count` inserts after `untimed` messages, and sorts the times.
InsertTimes time_inserts(std::uint64_t entries, std::uint64_t untimed, std::uint64_t count, const Calibration& calibration) {
    std::array<Stream<Queuecore>, 3> streams{Stream<Queuecore>(entries), Stream<Queuecore>(entries), Stream<Queuecore>(entries)};
    for (auto& stream : streams) stream.send(untimed);
    get_huge_pages();
    InsertTimes times{std::vector<std::uint64_t>(count), std::vector<std::uint64_t>(count)};
    for (std::uint64_t i = 0; i < count; ++i) {
        times.unfiltered[i] = streams[0].time_insert(calibration);
        times.fastest[i] = std::min({times.unfiltered[i], streams[1].time_insert(calibration), streams[2].time_insert(calibration)});
    }
    std::sort(times.fastest.begin(), times.fastest.end());
    std::sort(times.unfiltered.begin(), times.unfiltered.end());
    return times;
}

// Measures the 99.99th percentile of insert latency at a steady size, and the maximum while a history grows to that
// size.
void measure_pauses(const std::string& size, std::uint64_t entries, const Calibration& calibration) {
    const auto add_both = [&](const std::string& name, const InsertTimes& times, std::size_t slower_inserts) {
        const std::size_t rank = times.fastest.size() - slower_inserts - 1;
        add(name + "_ns", static_cast<double>(times.fastest[rank]) * calibration.ns_per_tick, "ns");
        add(name + "_unfiltered_ns", static_cast<double>(times.unfiltered[rank]) * calibration.ns_per_tick, "ns");
    };
    constexpr std::uint64_t count = 1'000'000;
    add_both("insert_p9999_" + size, time_inserts(entries, entries + settle, count, calibration), count / 10'000);
    add_both("insert_slowest_" + size, time_inserts(entries, live_messages, entries, calibration), 0);
}

// Measures one history as it grows from empty to its largest size and shrinks again.
void live_and_die(const Plan& plan, const Calibration& calibration) {
    const auto& [size, entries] = plan.sizes.back();
    const std::uint64_t resident_before = resident_bytes();
    Stream<Queuecore> stream(entries);
    double worst_bytes = 0;
    const auto look = [&] {
        const qc_history_stats stats = stream.engine().stats();
        const std::uint64_t stored = stats.live + stats.remembered;
        if (stored >= 100'000) worst_bytes = std::max(worst_bytes, static_cast<double>(stats.bytes) / static_cast<double>(stored));
        return stats.bytes;
    };
    for (std::uint64_t sent = 0; sent < entries; sent += 1000) {
        stream.send(1000);
        look();
    }
    stream.send(settle);
    get_huge_pages();
    std::vector<double> singles, batches;
    for (int round = 0; round < plan.rounds; ++round) {
        singles.push_back(stream.time_tight(plan.tight));
        batches.push_back(stream.time_batches(plan.tight));
    }
    const std::uint64_t peak = look(), resident_peak = resident_bytes();
    stream.erase_live();
    while (stream.engine().gc(2 * stream.now())) look();
    const double left = static_cast<double>(look()) / static_cast<double>(peak);
    const double resident_left = static_cast<double>(resident_bytes()) - static_cast<double>(resident_before);
    const double resident_fraction = std::max(0.0, resident_left) / static_cast<double>(resident_peak - resident_before);

    add("message_" + size + "_ns", median(singles), "ns");
    add("batch64_" + size + "_vs_single", median(batches) / median(singles), "ratio");
    add("bytes_per_entry_worst", worst_bytes, "B");
    add("entries_moved_worst", static_cast<double>(stream.engine().stats().max_moved), "entries");
    add("drained_fraction", std::max(left, resident_fraction), "ratio");
    measure_pauses(size, entries, calibration);
}

// Reports the median and the interquartile range.
void add_ratio(const std::string& name, std::vector<double> ratios) {
    std::sort(ratios.begin(), ratios.end());
    add(name, median(ratios), "ratio");
    add(name + "_spread", ratios[ratios.size() * 3 / 4] - ratios[ratios.size() / 4], "ratio");
}

// Reports the time with a prefetch relative to the time without, both for the library's calls alone and including the
// other work.
void compare_prefetch(const std::string& size, std::uint64_t entries) {
    Stream<Queuecore> stream(entries);
    stream.send(entries + settle);
    get_huge_pages();
    std::uint64_t steps = 10;
    while (std::min({time_compute(steps), time_compute(steps), time_compute(steps)}) < 200) ++steps;
    std::vector<double> calls, total;
    for (int round = 0; round < 101; ++round) {
        const double without = stream.time_after(2048, [&](const qc_key&) { compute(steps); });
        const double work = time_compute(steps);
        const double with = stream.time_after(2048, [&](const qc_key& key) {
            stream.engine().prefetch(key);
            compute(steps);
        });
        calls.push_back((with - work) / (without - work));
        total.push_back(with / without);
    }
    add_ratio("prefetch_" + size, calls);
    add("prefetch_" + size + "_with_work", median(total), "ratio");
}

// Measures the time to restore a history, relative to inserting the same keys in batches. The two alternate.
double restore_ratio(std::uint64_t entries) {
    Queuecore restored(gap), inserted(gap);
    std::vector<qc_key> keys(64 * batch);
    std::vector<qc_record> records(keys.size());
    std::array<qc_entry, batch> added;
    std::int64_t restoring = 0, inserting = 0;
    for (std::uint64_t done = 0; done < entries; done += keys.size()) {
        for (std::size_t i = 0; i < keys.size(); ++i) records[i].key = keys[i] = make_key(done + i);
        const std::int64_t begin = clock_ns();
        for (std::size_t i = 0; i < keys.size(); i += batch) restored.restore(&records[i], batch, 0);
        const std::int64_t middle = clock_ns();
        for (std::size_t i = 0; i < keys.size(); i += batch) inserted.insert_batch(&keys[i], batch, 0, added.data());
        restoring += middle - begin;
        inserting += clock_ns() - middle;
    }
    return static_cast<double>(restoring) / static_cast<double>(inserting);
}

void compare_all(const Plan& plan, const Calibration& calibration) {
    OtherWork work;
    std::printf("ns per message, 1,000 live messages     tight                 with other work between messages\n");
    for (const auto& [size, entries] : plan.sizes) {
#ifdef HAS_BOOST_FLAT_MAP
        compare<Queuecore, Blazingmq, StdMap, BoostMap, Hashbrown, OneCacheLine>(plan, size, entries, work, calibration);
#else
        compare<Queuecore, Blazingmq, StdMap, Hashbrown, OneCacheLine>(plan, size, entries, work, calibration);
#endif
        compare_prefetch(size, entries);
    }
    const auto& [largest, most] = plan.sizes.back();
    add_ratio("restore_" + largest, {restore_ratio(most), restore_ratio(most), restore_ratio(most)});
#ifndef HAS_BOOST_FLAT_MAP
    std::printf("boost::unordered_flat_map is left out: it needs Boost 1.81 (Debian: libboost1.81-dev)\n");
#endif
    std::printf("\n");
}

}  // namespace

int main(int argc, char** argv) {
    const auto has_option = [&](const std::string& option) { return std::find(argv, argv + argc, option) != argv + argc; };
    const bool is_quick = has_option("--quick");
    if (argc < 2) {
        std::fprintf(stderr, "usage: bench-history RESULT.json [--quick] [--alone]\n");
        return 2;
    }
    Plan plan{{{"100k", 100'000}, {"1m", 1'000'000}}, 40'000, 8'000, 9};
    if (!is_quick) plan = {{{"100k", 100'000}, {"1m", 1'000'000}, {"6m", 6'000'000}, {"20m", 20'000'000}}, 40'000, 10'000, 9};

    const Calibration calibration;
    // Measure this first, while the process has no freed memory to reuse.
    live_and_die(plan, calibration);
    if (!has_option("--alone")) compare_all(plan, calibration);
    std::printf("insert_*: each insert counts with the fastest of three equal histories, unless the row is unfiltered\n");
    for (const Row& row : rows) {
        if (row.name.rfind("ns_", 0) != 0) std::printf("%-34s %12.3f %s\n", row.name.c_str(), row.value, row.unit);
    }
    write_rows(argv[1]);
}
