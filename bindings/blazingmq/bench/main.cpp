// Compares the per-message cost of the drop-in for BlazingMQ's map with that of our reimplementation of the original.
// Both run the broker's sequence: check for a duplicate, insert, find the message when it is acknowledged, erase it,
// and call gc() periodically. 1,000 messages are live, and the number of entries is constant.
//
//   tight     processes messages back to back
//   between   touches 256 random cache lines in 64 MB between messages, to imitate a broker's other work. Only the
//             map's calls are timed
//
// patterns.hpp covers the broker's other access patterns. The maps are measured alternately, and the results are
// medians.
#include "../../../tests/harness/median.hpp"
#include "patterns.hpp"

#include <array>
#include <cstdio>
#include <fstream>
#include <string>

namespace {

constexpr std::uint64_t live_messages = 1000;
constexpr std::uint64_t gc_every = 128;

void other_work() {
    static std::vector<std::array<std::uint64_t, 8>> lines(std::size_t{1} << 20U);
    static std::uint64_t state = 1;
    for (int i = 0; i < 256; ++i) {
        state = state * 6364136223846793005U + 1442695040888963407U;
        ++lines[state >> 44U][0];
    }
}

// Returns the overhead of reading the clock, measured as the interval between two consecutive readings.
double reading_ns() {
    std::vector<double> readings;
    for (int i = 0; i < 10'000; ++i) {
        const double begin = clock_ns();
        readings.push_back(clock_ns() - begin);
    }
    return median(readings);
}

template <typename Map>
struct Stream {
    Map map;
    std::uint64_t sent = 0;
    std::vector<double> tight, between;

    explicit Stream(std::uint64_t entries) : map(static_cast<std::int64_t>(entries) * gap) {
        run(entries + entries / 8, false);
    }

    void message(const Key& key, const Key& oldest) {
        const std::int64_t now = static_cast<std::int64_t>(sent) * gap;
        map.insert(key, now);
        if (sent++ >= live_messages) map.acknowledge(oldest, now);
        if (sent % gc_every == 0) map.gc(now);
    }

    // Returns nanoseconds per message.
    double run(std::uint64_t count, bool has_other_work) {
        static const double reading = reading_ns();
        std::array<Key, 1024> keys, oldest;
        double spent = 0;
        std::uint64_t done = 0;
        for (; done < count; done += keys.size()) {
            for (std::size_t i = 0; i < keys.size(); ++i) {
                keys[i] = make_key(sent + i);
                oldest[i] = make_key(sent + i - live_messages);
            }
            if (!has_other_work) spent -= clock_ns();
            for (std::size_t i = 0; i < keys.size(); ++i) {
                if (has_other_work) {
                    other_work();
                    spent -= clock_ns() + reading;
                }
                message(keys[i], oldest[i]);
                if (has_other_work) spent += clock_ns();
            }
            if (!has_other_work) spent += clock_ns();
        }
        return spent / static_cast<double>(done);
    }

    void measure() {
        tight.push_back(run(150'000, false));
        between.push_back(run(50'000, true));
    }
    double bytes() const { return static_cast<double>(map.bytes()) / static_cast<double>(map.entries()); }
};

template <typename Pattern, typename Add>
void compare(const Pattern& pattern, const Add& add) {
    std::vector<double> ours, theirs, ratios;
    DropIn drop_in(pattern.window);
    Reimplementation reimplementation(pattern.window);
    // The first round warms up the memory pools.
    pattern.run(drop_in);
    pattern.run(reimplementation);
    drop_in.allocator.allocations = 0;
    for (int round = 0; round < 7; ++round) {
        ours.push_back(pattern.run(drop_in));
        theirs.push_back(pattern.run(reimplementation));
        ratios.push_back(ours.back() / theirs.back());
    }
    const double allocations = 1000.0 * drop_in.allocator.allocations / (ours.size() * pattern.messages());
    const auto [least, most] = std::minmax_element(ratios.begin(), ratios.end());
    const std::string name = pattern.name + ("_" + std::to_string(pattern.size));
    std::printf("%-16s %12.0f %17.0f %6.2f (%.2f to %.2f) %18.2f %9zu\n", name.c_str(), median(ours),
                median(theirs), median(ratios), *least, *most, allocations, drop_in.bytes() / 1024);
    add(name, median(ratios), "ratio");
    add("allocations_" + name, allocations, "per 1,000 messages");
    add("bytes_left_" + name, drop_in.bytes(), "B");
}

}  // namespace

int main(int argc, char** argv) {
    if (argc != 2) {
        std::fprintf(stderr, "usage: bench-blazingmq RESULT.json\n");
        return 2;
    }
    std::ofstream file(argv[1]);
    file << "{\"rows\": [";
    const char* separator = "\n";
    const auto add = [&](const std::string& name, double value, const char* unit) {
        file << separator << "  {\"name\": \"" << name << "\", \"value\": " << value;
        file << ", \"unit\": \"" << unit << "\"}";
        separator = ",\n";
    };
    std::printf("%16s %12s %17s %21s %18s %9s\n", "", "drop-in, ns", "reimplementation", "ratio",
                "allocations/1,000", "KiB left");
    for (const std::uint64_t size : {1, 10}) compare(Broadcast{size}, add);
    for (const std::uint64_t size : {1000, 10'000}) compare(Proxy{size}, add);
    for (const std::uint64_t size : {300'000, 3'000'000}) compare(Backlog{size}, add);

    std::printf("\n%22s %12s %12s %14s\n", "", "tight, ns", "between, ns", "bytes/entry");
    for (const auto& [size, entries] : {std::pair("1m", 1'000'000), std::pair("20m", 20'000'000)}) {
        Stream<DropIn> ours(entries);
        Stream<Reimplementation> theirs(entries);
        for (int round = 0; round < 7; ++round) {
            ours.measure();
            theirs.measure();
        }
        const auto report = [&, size = size](const auto& stream, const char* name) {
            const double tight = median(stream.tight), between = median(stream.between);
            const double bytes = stream.bytes();
            std::printf("%-4s %-17s %12.0f %12.0f %14.1f\n", size, name, tight, between, bytes);
            add("ns_tight_" + std::string(size) + " " + name, tight, "ns");
            add("ns_between_" + std::string(size) + " " + name, between, "ns");
            add("bytes_" + std::string(size) + " " + name, bytes, "B");
        };
        report(ours, DropIn::name);
        report(theirs, Reimplementation::name);
        add("tight_" + std::string(size), median(ours.tight) / median(theirs.tight), "ratio");
        add("between_" + std::string(size), median(ours.between) / median(theirs.between), "ratio");
        add("bytes_" + std::string(size), ours.bytes() / theirs.bytes(), "ratio");
    }
    file << "\n]}\n";
}
