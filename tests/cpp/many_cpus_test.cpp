// A simulation: how often would a tracker move a cache line between the CPUs of a large machine? `make bench BENCH=usage` prints it.
//
// One thread plays all CPUs. After each call, the tracker's memory is compared with a copy. A line that has changed, and that
// another CPU changed last, is a transfer. Reads are not seen, and neither is a lock that a call takes and releases.
#include "../harness/sample.hpp"
#include "../harness/played_cpus.h"
#include <queuecore.hpp>

#include <array>
#include <deque>
#include <random>

namespace {

constexpr std::uint64_t KiB = 1024, MiB = 1024 * KiB;
int cpu;

struct Arena {
    using Line = std::array<std::uint64_t, 8>;
    static constexpr std::size_t size = 1024;
    alignas(128) std::array<Line, size> lines{}, before{};
    std::array<int, size> writer{};
    std::size_t used = 0;

    queuecore::Usage tracker(std::uint64_t limit) {
        qc_usage_options options{};
        options.limit_bytes = limit;
        options.allocator = {allocate, [](void*, void*, std::size_t, std::size_t) {}, this};
        return queuecore::Usage(options);
    }
    static void* allocate(void* context, std::size_t bytes, std::size_t /*align*/) {
        Arena& arena = *static_cast<Arena*>(context);
        CHECK(arena.used + bytes / 64 + 2 <= size);
        return &arena.lines[std::exchange(arena.used, arena.used + (bytes + 127) / 128 * 2)];
    }
    int transfers() {
        int count = 0;
        for (std::size_t block = 0; block < used; block += 32) {
            if (std::memcmp(&lines[block], &before[block], 32 * sizeof(Line)) == 0) continue;
            for (std::size_t at = block; at < block + 32; ++at) {
                if (lines[at] == before[at]) continue;
                before[at] = lines[at];
                count += std::exchange(writer[at], cpu) != cpu ? 1 : 0;
            }
        }
        return count;
    }
};

enum class Producer { counts, reserves, asks_mark, reads_percent, has_timer };

// A timer reads the percentage every 100 ms. At 100,000 messages a second, that is once in so many calls.
constexpr int calls_between_timers = 20'000;

struct Row {
    int cpus;
    std::uint64_t limit, message;
    double at_most, at_most_with_mark;
};

// Half of the CPUs produce, the others consume. The usage rests at five places from 30 % to 58 %.
double transfers_per_1000_calls(const Row& row, Producer producer) {
    Arena arena;
    queuecore::Usage broker = arena.tracker(row.limit);
    std::mt19937_64 random(1); // NOLINT(cert-msc32-c,cert-msc51-cpp): the same run each time
    std::deque<std::uint64_t> in_flight;
    constexpr int calls = 12'000, warm_up = 4'000, places = 5;
    int transfers = 0;
    broker.increase(row.limit * 233 / 1000);
    for (int i = 0; i < places * (warm_up + calls); ++i) {
        const int step = i % (warm_up + calls);
        if (step == 0) broker.increase(row.limit * 69 / 1000);
        const bool produces = in_flight.size() < 20 + random() % 20;
        cpu = static_cast<int>(random() % (row.cpus / 2)) * 2 + (produces ? 0 : 1);
        if (produces) {
            in_flight.push_back(row.message / 2 + random() % row.message);
            CHECK(!broker.is_full());
            if (producer == Producer::asks_mark) CHECK(broker.is_below(70));
            if (producer == Producer::reads_percent) CHECK(broker.percent() < 70);
            if (producer == Producer::reserves) CHECK(broker.reserve(in_flight.back()) == QC_OK);
            if (producer != Producer::reserves) broker.increase(in_flight.back());
        } else {
            broker.decrease(in_flight.front());
            in_flight.pop_front();
        }
        if (producer == Producer::has_timer && i % calls_between_timers == 0) CHECK(broker.percent() < 70);
        const int seen = arena.transfers();
        if (step >= warm_up) transfers += seen;
    }
    return 1000.0 * transfers / (places * calls);
}

void print_and_check(const Row& row) {
    const double counts = transfers_per_1000_calls(row, Producer::counts);
    const double reserves = transfers_per_1000_calls(row, Producer::reserves);
    const double mark = transfers_per_1000_calls(row, Producer::asks_mark);
    const double percent = transfers_per_1000_calls(row, Producer::reads_percent);
    const double timer = transfers_per_1000_calls(row, Producer::has_timer);
    std::printf("%5d %10lu %12lu %13lu %9.1f %8.1f %9.1f %8.1f %13.1f\n", row.cpus, row.limit / MiB, row.message / KiB,
                row.limit / row.message / static_cast<std::uint64_t>(row.cpus), counts, reserves, mark, percent, timer);
    CHECK(std::fflush(stdout) == 0);
    CHECK(counts <= row.at_most && reserves <= row.at_most && mark <= row.at_most_with_mark && percent <= 1050);
    CHECK(timer <= percent / 4);
}

void taking_turns_is_no_contention() {
    for (const int messages_in_a_row : {1, 300}) {
        Arena arena;
        queuecore::Usage queue = arena.tracker(64 * MiB);
        const std::size_t at_first = arena.used;
        for (cpu = 0; cpu < 256; ++cpu) {
            for (int i = 0; i < messages_in_a_row; ++i) CHECK(queue.try_acquire(KiB));
        }
        CHECK(arena.used == at_first);
    }
}

} // namespace

int main(int /*count*/, char** arguments) {
    if (CACHES_CPU_NUMBER) return std::puts("SKIPPED: one thread cannot simulate many CPUs on aarch64") < 0;
    play_cpus(arguments, [] { return cpu; });
    // Every call writes an atomic counter, so its cache line moves unless the same CPU has made the previous call.
    std::printf("CALCULATED: an atomic counter has %.0f cache-line transfers per 1,000 calls on 64 CPUs\n", 1000.0 * 63 / 64);
    std::puts("SIMULATION: the tracker's cache-line transfers per 1,000 calls");
    std::puts(" CPUs  limit MiB  message KiB  messages/CPU  increase  reserve  is_below  percent  from a timer");
    // In rising order, since the library remembers the CPUs that it has seen.
    for (const Row& row :
         {Row{8, 64 * MiB, KiB, 20, 20}, Row{8, 64 * MiB, 10 * KiB, 20, 20}, Row{64, 717 * MiB, KiB, 20, 20},
          Row{64, 717 * MiB, 10 * KiB, 20, 20}, Row{64, 717 * MiB, 100 * KiB, 100, 100}, Row{64, 64 * MiB, KiB, 20, 20},
          Row{256, 717 * MiB, KiB, 20, 20}, Row{256, 717 * MiB, 10 * KiB, 20, 40}, Row{256, 717 * MiB, 100 * KiB, 150, 400}}) {
        if (!is_sample || row.cpus == 8) print_and_check(row);
    }
    taking_turns_is_no_contention();
}
