// bench-broker [TEXT]: measures the reference broker end to end, in all workloads or in those whose name contains TEXT.
// A message counts once its delete has committed. The database is in $TMPDIR, which should be on a real disk.
// ROUNDS sets how often each workload runs; the default is 5.
#include "../../../tests/harness/median.hpp"
#include "run.hpp"

#include <cstdio>

namespace {

std::vector<Workload> workloads() {
    std::vector<Workload> all;
    // Each workload with IDs directly follows the same one without.
    const auto add_pair = [&](const std::string& name, const std::function<void(Workload&)>& set) {
        Workload workload{name};
        set(workload);
        all.push_back(workload);
        workload.name += ", IDs";
        workload.has_ids = true;
        all.push_back(workload);
    };
    add_pair("live, 256 B", [](Workload& /*defaults*/) {});
    add_pair("live, 1 KiB", [](Workload& w) { w.bytes = 1024; });
    add_pair("drain, 256 B", [](Workload& w) { w.backlog = 200'000; });
    add_pair("drain, 1 KiB", [](Workload& w) { w.backlog = 200'000, w.bytes = 1024; });
    add_pair("5 ms more per commit", [](Workload& w) { w.commit_delay = std::chrono::milliseconds(5); });
    add_pair("1,000 queues", [](Workload& w) { w.queues = 1000, w.window = 8; });
    add_pair("1,000 queues, drain", [](Workload& w) { w.queues = 1000, w.window = 8, w.backlog = 400'000; });
    add_pair("ten times as long", [](Workload& w) { w.seconds *= 10; });
    add_pair("ten times the backlog", [](Workload& w) { w.backlog = 2'000'000; });

    const auto add_beside = [&](const std::string& name, Idle idle, std::size_t queues) -> Workload& {
        Workload& workload = all.emplace_back(Workload{"beside " + name});
        workload.idle_queues = 1000;
        workload.idle = idle;
        workload.queues = queues;
        if (queues == 1) workload.window = UINT32_MAX; // it fills the write budget
        return workload;
    };
    add_beside("idle queues, 16 busy", Idle::no_consumers, 16);
    add_beside("idle queues, 16 busy, default page_messages", Idle::no_consumers, 16).page_messages = 200;
    add_beside("idle queues, 1 busy", Idle::no_consumers, 1);
    add_beside("hung consumers, 16 busy", Idle::hung_consumers, 16);
    add_beside("hung consumers, 1 busy", Idle::hung_consumers, 1);
    add_beside("hung consumers, 1 busy, default page_bytes", Idle::hung_consumers, 1).page_bytes = 1 << 20;
    add_beside("hung consumers with backlogs, 16 busy", Idle::hung_with_backlogs, 16);
    add_beside("hung consumers with backlogs, 1 busy", Idle::hung_with_backlogs, 1);
    return all;
}

// Prints the median and the range.
void print_cell(std::vector<double> values, int decimals) {
    std::sort(values.begin(), values.end());
    if (values.empty() || values.back() < 0) std::printf(" |");
    else std::printf(" %.*f (%.*f-%.*f) |", decimals, median(values), decimals, values.front(), decimals, values.back());
}

void print_row(const Workload& workload, const std::vector<Result>& results, const std::vector<Result>* without_ids) {
    const auto column = [&](double Result::* field, double scale = 1) {
        std::vector<double> values;
        values.reserve(results.size());
        for (const Result& result : results) values.push_back(result.*field * scale);
        return values;
    };
    std::vector<double> ratios;
    for (std::size_t round = 0; without_ids != nullptr && round < without_ids->size(); ++round) {
        ratios.push_back(results[round].per_second / (*without_ids)[round].per_second);
    }
    std::printf("| %s |", workload.name.c_str());
    print_cell(column(&Result::per_second, 1e-3), 0);
    print_cell(column(&Result::ratio_to_store), 2);
    print_cell(ratios, 2);
    print_cell(column(&Result::transactions_per_message), 4);
    print_cell(column(&Result::confirm_p99_ms), 0);
    print_cell(column(&Result::percent_read), 1);
    print_cell(column(&Result::lag, 1e-3), 1);
    std::puts("");
}

void measure_throughput(const std::vector<Workload>& all, const std::string& filter, int rounds) {
    const auto is_selected = [&](const Workload& workload) { return workload.name.find(filter) != std::string::npos; };
    std::vector<std::vector<Result>> results(all.size());
    for (int round = 1; round <= rounds; ++round) {
        std::fprintf(stderr, "Round %d of %d\n", round, rounds);
        for (std::size_t i = 0; i < all.size(); ++i) {
            if (is_selected(all[i])) results[i].push_back(Run(all[i]).measure());
        }
    }
    std::puts("\n| Workload | Thousand messages/s | Relative to the store alone | Relative to no IDs | Transactions per message |"
              " Confirm p99, ms | Read from the store, % | Highest consumer lag, thousands |\n|---|---:|---:|---:|---:|---:|---:|---:|");
    for (std::size_t i = 0; i < all.size(); ++i) {
        if (is_selected(all[i])) print_row(all[i], results[i], all[i].has_ids ? &results[i - 1] : nullptr);
    }
}

} // namespace

int main(int count, char** arguments) {
    const std::string filter = count > 1 ? arguments[1] : "";
    const char* rounds_text = std::getenv("ROUNDS");
    const int rounds = rounds_text != nullptr ? std::stoi(rounds_text) : 5;
    const std::vector<Workload> all = workloads();
    const auto is_selected = [&](const Workload& workload) { return workload.name.find(filter) != std::string::npos; };
    if (count > 2 || rounds < 1 || std::none_of(all.begin(), all.end(), is_selected)) {
        std::fputs("usage: [ROUNDS=N] bench-broker [part of a workload's name]\n", stderr);
        for (const Workload& workload : all) std::fprintf(stderr, "  %s\n", workload.name.c_str());
        return 2;
    }
    std::printf("Medians (ranges) of %d rounds, with SQLite %s.\n", rounds, sqlite3_libversion());
    measure_throughput(all, filter, rounds);
}
