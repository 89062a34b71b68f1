// Compares four designs for topics under one memory limit. The simulation is deterministic.
//
//   bench-fan-out                               the named workloads, and seeds 1000 to 1049
//   bench-fan-out seeds FIRST_SEED COUNT        the totals of other seeds
//   bench-fan-out neighbours FIRST_SEED COUNT   the seeds in which ordinary queues suffer most from the log cache
#include "../../../tests/harness/seeds.hpp"
#include "cases.hpp"
#include "logs.hpp"
#include "lru.hpp"
#include "refs.hpp"

#include <array>

namespace {

struct Row {
    std::string name;
    std::array<Result, 5> results;
};

Row compare(const std::string& name, const Workload& workload) {
    return {name,
            {simulate<Logs>(workload), simulate<Queues>(workload), simulate<Queues>(workload, Queues::Pages::large),
             simulate_best<Lru>(workload), simulate_best<Refs>(workload)}};
}

// Sums the reads and the times, and takes the highest peak.
Row compare_seeds(const std::string& first, const std::string& count) {
    Row total{count + " seeded brokers from seed " + first, {}};
    for_each_seed(first, count, [&](std::uint64_t seed) {
        const Row row = compare("", seeded_broker(seed));
        for (std::size_t i = 0; i < row.results.size(); ++i) {
            for (const auto sum : {&Result::reads, &Result::store_seconds, &Result::mean_seconds, &Result::fewest_reads}) {
                total.results[i].*sum += row.results[i].*sum;
            }
            total.results[i].peak_mib = std::max(total.results[i].peak_mib, row.results[i].peak_mib);
        }
    });
    return total;
}

void print_table(const char* title, const std::vector<Row>& rows, double Result::* measure, int decimals) {
    std::printf("| %s | Logs | Queues | Queues, large pages | LRU | Refs |\n|---|--:|--:|--:|--:|--:|\n", title);
    for (const Row& row : rows) {
        std::printf("| %s |", row.name.c_str());
        for (const Result& result : row.results) std::printf(" %.*f |", decimals, result.*measure);
        std::puts("");
    }
    std::puts("");
}

void print_tables(const std::vector<Row>& rows) {
    print_table("Store reads", rows, &Result::reads, 0);
    print_table("Seconds of store time", rows, &Result::store_seconds, 1);
    print_table("Mean seconds until a healthy client finishes", rows, &Result::mean_seconds, 1);
    print_table("Peak MiB allocated", rows, &Result::peak_mib, 1);
    const Result &logs = rows.back().results[0], &lru = rows.back().results[3];
    std::printf("In the seeded brokers, logs make %.2f times the reads of LRU, or %.2f if LRU is tuned for the fewest reads.\n\n",
                logs.reads / std::max(lru.reads, 1.0), logs.reads / std::max(lru.fewest_reads, 1.0));
}

void print_neighbours(const char* first, const char* count) {
    struct Seed {
        std::uint64_t number;
        double beside_queues, beside_logs;
    };
    std::multimap<double, Seed, std::greater<>> worst;
    for_each_seed(first, count, [&](std::uint64_t number) {
        const Workload workload = seeded_broker(number);
        if (std::none_of(workload.logs.begin(), workload.logs.end(), [](const Log& log) { return log.is_queue; })) return;
        const Seed seed{number, simulate<Queues>(workload).queue_reads, simulate<Logs>(workload).queue_reads};
        worst.emplace(seed.beside_logs / std::max(seed.beside_queues, 1.0), seed);
    });
    std::printf("Reads of ordinary queues, in the worst of the %zu seeds that have any queues:\n\n", worst.size());
    std::puts(
        "| Seed | Beside a queue per subscriber | Beside logs | Ratio | Beside logs with a quarter of the limit |\n|---|--:|--:|--:|--:|");
    while (worst.size() > 5) worst.erase(std::prev(worst.end()));
    for (const auto& [ratio, seed] : worst) {
        std::printf("| %ju | %.0f | %.0f | %.2f | %.0f |\n", std::uintmax_t{seed.number}, seed.beside_queues, seed.beside_logs, ratio,
                    simulate<Logs>(seeded_broker(seed.number), 25).queue_reads);
    }
    std::puts("");
}

} // namespace

int main(int count, char** arguments) {
    mallopt(M_TRIM_THRESHOLD, 1 << 30); // returning memory to the system would dominate the run time
    const std::string mode = count == 4 ? arguments[1] : "";
    if (mode == "seeds") {
        print_tables({compare_seeds(arguments[2], arguments[3])});
    } else if (mode == "neighbours") {
        print_neighbours(arguments[2], arguments[3]);
    } else if (count == 1) {
        std::vector<Row> rows;
        for (const auto& [name, describe] : cases) {
            Workload workload;
            describe(workload);
            rows.push_back(compare(name, workload));
        }
        rows.push_back(compare_seeds("1000", "50"));
        print_tables(rows);
        print_neighbours("1000", "50");
    } else {
        std::fputs("usage: bench-fan-out [seeds|neighbours FIRST_SEED COUNT]\n", stderr);
        return 2;
    }
}
