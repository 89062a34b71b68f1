// Compares the recommended setup with that of 0.2.8, whose unsent bodies filled the memory and shortened the pages.
#include "restarts.hpp"

#include "case.hpp"

namespace {

double ratio(Count count, Count base) { return static_cast<double>(count) / static_cast<double>(base); }

} // namespace

int main() {
    const DeliveryRules of_0_2_8{UINT64_MAX, false};
    const Count seeds = seed_count(200);
    Cost before, after;
    double most_reads = 0, most_time = 0;
    for (std::uint64_t seed = 0; seed < seeds; ++seed) {
        Restart restart(seed);
        const Cost now = drain(restart, PagingPolicy::weighted_quotas, {});
        restart.load.reclaims = false;
        const Cost old = drain(restart, PagingPolicy::equal_quotas, of_0_2_8);
        before = {before.reads + old.reads, before.time + old.time};
        after = {after.reads + now.reads, after.time + now.time};
        most_reads = std::max(most_reads, ratio(now.reads, old.reads));
        most_time = std::max(most_time, ratio(now.time, old.time));
    }
    const double reads = ratio(after.reads, before.reads), time = ratio(after.time, before.time);
    std::printf("%lu restarts: %.3f of the reads in %.3f of the time; the worst have %.2f and %.2f\n", seeds, reads, time, most_reads, most_time);
    return reads <= 0.85 && time <= 1.01 ? 0 : 1;
}
