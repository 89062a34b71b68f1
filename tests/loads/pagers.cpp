// Compares the store reads of a group with those of two hand-written pagers. Time is simulated, so each run gives the same
// counts. benches/README.md publishes the tables that these tests print.
#include "../harness/median.hpp"
#include "case.hpp"
#include "paging_workloads.hpp"
#include "simple_pager.hpp"

#include <iomanip>

namespace {

using paging::Workload;

enum Pager { group, adaptive, lru };

double ratio(Count count, Count base) { return static_cast<double>(count) / static_cast<double>(std::max<Count>(base, 1)); }

struct Comparison {
    Comparison& operator+=(const Comparison& other) {
        least_reads += other.least_reads;
        for (const auto& [pager, counts] : other.pagers) pagers[pager] += counts;
        return *this;
    }

    double group_to_better_competitor() const {
        const Count reads = pagers.at(adaptive).reads;
        return ratio(pagers.at(group).reads, pagers.contains(lru) ? std::min(reads, pagers.at(lru).reads) : reads);
    }

    // The pagers can deliver different numbers of messages in the same time. This is the lowest of their bounds.
    Count least_reads = 0;
    std::map<Pager, Counts> pagers;
};

template <typename Group>
Counts play(const Workload& load, Count& least_reads) {
    paging::Run<Group> run(load);
    run.run(load.duration);
    least_reads = std::min(least_reads, run.least_reads());
    return run.totals();
}

Comparison compare(const Workload& load) {
    restart_timeout();
    Comparison row{.least_reads = UINT64_MAX, .pagers = {}};
    row.pagers[group] = play<queuecore::Group>(paging::without_settings(load), row.least_reads);
    row.pagers[adaptive] = play<SimplePager<PageSizes::adaptive>>(load, row.least_reads);
    // This one reads so many rows that it would take most of the time.
    if (is_full_scale()) row.pagers[lru] = play<SimplePager<PageSizes::whole>>(load, row.least_reads);
    return row;
}

void print(const std::string& name, const Comparison& row) {
    std::cout << std::left << std::setw(22) << name << std::right << std::setw(8) << row.least_reads;
    for (const Counts& counts : row.pagers | std::views::values) {
        std::cout << std::setw(10) << counts.reads << " /" << std::setw(6) << ratio(counts.loaded, counts.delivered);
    }
    std::cout << std::endl;
}

void print_heading() {
    std::cout << std::fixed << std::setprecision(2) << "Store reads / rows read per delivered message\n" << std::setw(30) << "lower bound";
    for (const char* pager : {"group", "adaptive", "LRU"}) std::cout << std::setw(18) << pager;
    std::cout << std::endl;
}

constexpr double max_ratio = 1.7;

TEST_CASE("pagers_are_not_much_better_in_named_workloads") {
    print_heading();
    Comparison all;
    for (const Workload& load : paging::named_workloads()) {
        const Comparison row = compare(load);
        print(load.name, row);
        all += row;
        CHECK(row.group_to_better_competitor() <= max_ratio);
    }
    // A change to the harness or to the competitors must not make the group look better by weakening them.
    CHECK_AT_MOST(all.pagers[lru].reads, 710'000);
    CHECK_AT_MOST(all.pagers[adaptive].reads, 120'000);
}

TEST_CASE("pagers_are_not_much_better_in_seeded_brokers") {
    print_heading();
    Comparison all;
    std::vector<double> ratios;
    for (const std::uint64_t seed : seeds(4, 100)) {
        const Comparison row = compare(paging::seeded_workload(seed));
        all += row;
        ratios.push_back(row.group_to_better_competitor());
    }
    print(std::to_string(ratios.size()) + " seeded workloads", all);
    const auto [lowest, highest] = std::ranges::minmax(ratios);
    std::cout << "The group to the better competitor, in the best, median and worst seed: " << lowest << ", " << median(ratios) << ", "
              << highest << '\n';
    CHECK(highest <= max_ratio);
    // A few seeds can all be without memory pressure.
    if (ratios.size() >= 100) CHECK_AT_MOST(all.pagers[group].reads, all.pagers[adaptive].reads);
}

} // namespace
