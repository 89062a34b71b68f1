// Prints the store reads of both policies and of two hand-written pagers, for `make bench-paging`. Time is simulated, so
// each run gives the same counts. LOADS sets the number of seeded workloads.
#include "case.hpp"
#include "paging_workloads.hpp"
#include "simple_pager.hpp"

#include <array>
#include <iomanip>

namespace {

using paging::Workload;

struct Row {
    Row& operator+=(const Row& other) {
        least_reads += other.least_reads;
        for (std::size_t pager = 0; pager < pagers.size(); ++pager) pagers[pager] += other.pagers[pager];
        return *this;
    }

    double ratio_to_better_competitor(std::size_t pager) const {
        return static_cast<double>(pagers[pager].reads) / static_cast<double>(std::min(pagers[2].reads, pagers[3].reads));
    }

    // The pagers can deliver different numbers of messages in the same time. This is the lowest of their bounds.
    Count least_reads = 0;
    std::array<Counts, 4> pagers{}; // equal quotas, weighted quotas, LRU and adaptive
};

template <typename Group>
Counts play(const Workload& load, PagingPolicy policy, Count& least_reads) {
    paging::Run<Group> run(load, {policy});
    run.run(load.duration);
    least_reads = std::min(least_reads, run.least_reads());
    return run.totals();
}

Row compare(const Workload& load) {
    Count least_reads = UINT64_MAX;
    const std::array pagers{play<queuecore::Group>(load, PagingPolicy::equal_quotas, least_reads),
                            play<queuecore::Group>(load, PagingPolicy::weighted_quotas, least_reads),
                            play<SimplePager<PageSizes::whole>>(load, {}, least_reads),
                            play<SimplePager<PageSizes::adaptive>>(load, {}, least_reads)};
    return {least_reads, pagers};
}

void print(const std::string& name, const Row& row) {
    std::cout << std::left << std::setw(22) << name << std::right << std::setw(8) << row.least_reads;
    for (const Counts& counts : row.pagers) {
        const double rows = static_cast<double>(counts.loaded) / static_cast<double>(counts.delivered);
        std::cout << std::setw(10) << counts.reads << " /" << std::setw(6) << rows;
    }
    std::cout << std::endl;
}

} // namespace

int main() {
    std::cout << std::fixed << std::setprecision(2) << "Store reads / rows read per delivered message\n" << std::setw(30) << "lower bound";
    for (const char* pager : {"equal quotas", "weighted quotas", "LRU", "adaptive"}) std::cout << std::setw(18) << pager;
    std::cout << std::endl;
    Row named;
    for (const Workload& load : paging::named_workloads()) {
        const Row row = compare(load);
        print(load.name, row);
        named += row;
    }
    // A change to the harness or to the competitors must not make the group look better by weakening them.
    CHECK_AT_MOST(named.pagers[2].reads, 710'000);
    CHECK_AT_MOST(named.pagers[3].reads, 120'000);

    const Count seeds = seed_count(100);
    Row all;
    std::vector<double> of_equal, of_weighted;
    for (std::uint64_t seed = 0; seed < seeds; ++seed) {
        const Row row = compare(paging::seeded_workload(seed));
        all += row;
        CHECK_AT_MOST(row.pagers[1].reads, row.pagers[0].reads * 105 / 100 + 10);
        CHECK_AT_MOST(10 * row.pagers[1].reads, 17 * std::min(row.pagers[2].reads, row.pagers[3].reads));
        of_equal.push_back(row.ratio_to_better_competitor(0));
        of_weighted.push_back(row.ratio_to_better_competitor(1));
    }
    if (seeds == 0) return 0;
    print(std::to_string(seeds) + " seeded workloads", all);
    std::cout << "\nReads of a seeded workload relative to the better competitor: lowest, median, highest\n";
    for (auto [policy, ratios] : {std::pair{"equal quotas", of_equal}, {"weighted quotas", of_weighted}}) {
        std::sort(ratios.begin(), ratios.end());
        std::cout << policy << ": " << ratios.front() << ", " << ratios[ratios.size() / 2] << ", " << ratios.back() << '\n';
    }
    // A few seeds can all be without memory pressure.
    if (seeds >= 100) CHECK_AT_MOST(10 * all.pagers[1].reads, 7 * all.pagers[0].reads);
}
