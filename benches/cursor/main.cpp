// Measures what a cursor saves:
//
//   whole pages   consumers read a backlog, once in pages and once one message at a time, as ActiveMQ's cursor did
//   idle queue    the same backlog, alone and beside an idle queue that holds 70 % of the broker's memory
//   cached        push, pull and acknowledgement of messages that stay in memory, through the C functions
//   full broker   a consumer holds all that fits and acknowledges one message at a time, against the report's fix
//   slow store    a group with and without read-ahead, against a double buffer
//   scaling       calls with ten times the queues, or held messages
//
// The variants take turns. The results are medians, or ratios of medians.
#include "full_broker.hpp"
#include "samples.hpp"
#include "scaling.hpp"
#include "slow_store.hpp"
#include "stores.hpp"

#include <algorithm>
#include <array>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <fstream>
#include <vector>

namespace {

constexpr std::int64_t broker_limit = 64 << 20;
constexpr std::size_t prefetch = 32;

struct Backlog {
    Samples rate;       // messages per second
    Samples store_time; // seconds per message

    // Consumers read all messages, and acknowledge each.
    void read(MeasuredStore& store, std::uint64_t messages, const queuecore::Usage& broker, std::uint32_t page_messages) {
        const queuecore::Usage usage(0, &broker);
        qc_cursor_options options{};
        options.page_messages = page_messages;
        queuecore::Cursor cursor(usage, store, options);
        cursor.open(1, messages);
        store.spent = Seconds(0);
        const auto begin = Clock::now();
        std::array<qc_message, prefetch> held;
        for (std::uint64_t delivered = 0; delivered < messages;) {
            const std::size_t count = cursor.pull(held.data(), held.size());
            for (std::size_t i = 0; i < count; ++i) {
                if (!cursor.ack(held[i].sequence)) std::abort();
                store.discard(held[i]);
            }
            delivered += count;
        }
        const auto total = static_cast<double>(messages);
        rate.values.push_back(total / Seconds(Clock::now() - begin).count());
        store_time.values.push_back(store.spent.count() / total);
    }
};

class Results {
  public:
    explicit Results(const char* file) : file_(file) { file_ << "{\"rows\": ["; }
    ~Results() { file_ << "\n]}\n"; }

    void add(const char* name, double value, const char* unit, const char* text) {
        std::printf("  %-62s %8.2f\n", text, value);
        file_ << separator_ << "  {\"name\": \"" << name << "\", \"value\": " << value << ", \"unit\": \"" << unit << "\"}";
        separator_ = ",\n";
    }

  private:
    std::ofstream file_;
    const char* separator_ = "\n";
};

void print(const char* name, Backlog& backlog) {
    std::printf("  %-24s %9.0f messages/s (%.0f to %.0f) %8.2f us in the store per message\n", name,
                backlog.rate.median(), backlog.rate.at(0.1), backlog.rate.at(0.9), backlog.store_time.median() * 1e6);
}

Samples measure_cached() {
    const queuecore::Usage broker(broker_limit);
    const queuecore::Usage usage(0, &broker);
    SlowStore store;
    queuecore::Cursor cursor(usage, store);
    std::array<qc_message, prefetch> held;
    Samples nanoseconds;
    std::uint64_t last = 0;
    for (int round = 0; round < 101; ++round) {
        constexpr int messages = 1 << 16;
        const std::clock_t begin = std::clock();
        for (int done = 0; done < messages; done += prefetch) {
            for (std::size_t i = 0; i < prefetch; ++i) {
                const qc_message message{++last, 0, body_bytes, 0};
                int kept = 0;
                if (qc_cursor_push(cursor.c_ptr(), &message, 0, &kept) != QC_OK || !kept) std::abort();
            }
            std::size_t count = 0;
            if (qc_cursor_pull(cursor.c_ptr(), prefetch, held.data(), &count, nullptr) != QC_OK) std::abort();
            for (std::size_t i = 0; i < count; ++i) {
                if (qc_cursor_ack(cursor.c_ptr(), held[i].sequence) != QC_OK) std::abort();
            }
        }
        nanoseconds.values.push_back(static_cast<double>(std::clock() - begin) * (1e9 / CLOCKS_PER_SEC) / messages);
    }
    return nanoseconds;
}

void run(const std::string& file) {
    constexpr std::uint64_t messages = 50'000, fewer = 2'000;
    constexpr int rounds = 9;
    Sqlite sqlite(file + ".db", messages);
    SlowStore slow;
    const queuecore::Usage broker(broker_limit);
    Backlog pages, one_by_one, slow_pages, slow_one_by_one, alone, beside_idle;
    for (int round = 0; round < rounds; ++round) {
        pages.read(sqlite, messages, broker, 0);
        one_by_one.read(sqlite, messages, broker, 1);
        slow_pages.read(slow, fewer, broker, 0);
        slow_one_by_one.read(slow, fewer, broker, 1);
    }
    for (int round = 0; round < 2 * rounds; ++round) {
        alone.read(sqlite, messages, broker, 0);
        const queuecore::Usage usage(0, &broker);
        queuecore::Cursor idle(usage, slow);
        for (std::uint64_t sequence = 1; broker.bytes() * 10 < broker_limit * 7; ++sequence) {
            idle.push({sequence, 0, body_bytes, 0});
        }
        beside_idle.read(sqlite, messages, broker, 0);
    }
    Samples cached = measure_cached();

    std::puts("A backlog of messages of 1 KiB");
    print("SQLite, pages", pages);
    print("SQLite, one by one", one_by_one);
    print("100 us store, pages", slow_pages);
    print("100 us store, one by one", slow_one_by_one);
    print("SQLite, pages again", alone);
    print("beside an idle queue", beside_idle);
    std::printf("A message that stays in memory\n  push, pull and ack %.1f ns (%.1f to %.1f)\n\n", cached.median(), cached.at(0.1),
                cached.at(0.9));

    const FullBroker full = measure_full_broker(file + ".full.db");
    std::puts("");

    const double read_ahead = measure_slow_store(file + ".slow.db");
    std::puts("");

    const double scaling = measure_scaling();
    std::puts("");

    Results results(file.c_str());
    results.add("store_time_vs_one_by_one", one_by_one.store_time.median() / pages.store_time.median(), "ratio",
                "time in SQLite per message, one by one relative to pages");
    results.add("rate_vs_one_by_one", pages.rate.median() / one_by_one.rate.median(), "ratio",
                "messages per second from SQLite, pages relative to one by one");
    results.add("store_time_vs_one_by_one_slow_store",
                slow_one_by_one.store_time.median() / slow_pages.store_time.median(), "ratio",
                "time in the 100 us store per message, the same");
    results.add("rate_vs_one_by_one_slow_store", slow_pages.rate.median() / slow_one_by_one.rate.median(), "ratio",
                "messages per second from the 100 us store, the same");
    results.add("rate_beside_idle_queue", beside_idle.rate.median() / alone.rate.median(), "ratio",
                "messages per second beside an idle queue relative to alone");
    results.add("cached_message_ns", cached.median(), "ns", "push, pull and acknowledgement of a message in memory, ns");
    results.add("full_broker_cursor_vs_fix", full.cursor, "ratio", "throughput at a full broker, a cursor relative to the fix");
    results.add("full_broker_group_vs_fix", full.group, "ratio", "throughput at a full broker, a group relative to the fix");
    results.add("read_ahead_vs_double_buffer", read_ahead, "ratio", "throughput of read-ahead relative to a double buffer, at least");
    results.add("worst_scaling", scaling, "ratio", "cost with ten times the queues or held messages, at most");
}

} // namespace

int main(int argc, char** argv) {
    if (argc != 2) {
        std::fprintf(stderr, "usage: bench-cursor RESULT.json\n");
        return 2;
    }
    run(argv[1]);
}
