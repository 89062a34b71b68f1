// Runs the workloads of tests/loads for compare.py.
//
//   costs               lists the workloads
//   costs NAME          prints the costs of each of its seeds on one line
//   costs NAME SEED     the same for one seed
#include "../../tests/harness/seeds.hpp"
#include "../../tests/loads/full_broker.hpp"
#include "../../tests/loads/ordinary.hpp"
#include "../../tests/loads/random_brokers.hpp"
#include "../../tests/loads/restarts.hpp"
#include "../../tests/loads/shrinking_windows.hpp"
#include "../../tests/loads/unusual_consumers.hpp"
#include "../../tests/loads/waits_beside_caches.hpp"
#include "../../tests/loads/waits_beside_windows.hpp"

#include <print>

namespace {

struct Family {
    std::string name;
    std::function<Outcome(std::uint64_t seed)> play;
    Count full_count = 0; // of seeds; 0 for a named workload
    std::uint64_t first_seed = 0;
};

Outcome play_restart(std::uint64_t seed) {
    Restart restart(seed);
    restart.load.has_settings = seed % 2 == 0;
    return drain(restart);
}

Outcome play_restart_with_rejections(std::uint64_t seed) {
    Restart restart(seed);
    paging::add_rejections(restart.load, seed);
    return drain(restart);
}

template <std::size_t groups>
Outcome play_broker_with_rejections(std::uint64_t seed) {
    paging::Workload load = paging::seeded_workload(seed);
    paging::add_rejections(load, seed);
    for (std::size_t at = 0; at < load.queues.size(); ++at) load.queues[at].group = at % groups;
    return paging::play(load, groups);
}

std::vector<Family> families() {
    using ordinary::Variant;
    using random_brokers::Calls;
    std::vector<Family> all;
    for (const paging::Workload& load : paging::named_workloads()) {
        all.emplace_back(load.name, [load](std::uint64_t /*seed*/) { return paging::play(paging::without_settings(load)); });
    }
    // No policy has been tuned on the seeds from 1,000 of `brokers`, or on those from 5,000 of `restarts`.
    all.append_range(std::initializer_list<Family>{
        {"brokers", [](std::uint64_t seed) { return paging::play(paging::without_settings(paging::seeded_workload(seed))); }, 100, 1'000},
        {"restarts", play_restart, 150, 5'000},
        {"rejections", play_broker_with_rejections<1>, 50, 40'000},
        {"rejections_in_4_groups", play_broker_with_rejections<4>, 50, 40'000},
        {"rejections_in_restarts", play_restart_with_rejections, 50, 40'000},
        {"crowded_restarts", unusual_consumers::play_crowded_restart, 100},
        {"batches_one_by_one", unusual_consumers::play_batches, 100},
        {"no_acknowledgements", unusual_consumers::play_without_acknowledgements, 100},
        {"polls", unusual_consumers::play_polls, 100},
        {"ordinary", ordinary::play<Variant::plain>, 100},
        {"ordinary_reserved", ordinary::play<Variant::reserved>, 100},
        {"ordinary_all_wake", ordinary::play<Variant::all_wake>, 100},
        {"full_broker_batches", full_broker::play_batches, full_broker::batch_seeds},
        {"full_broker_slow_consumers", full_broker::play_slow_consumers, 8},
        {"random_basic", random_brokers::play<Calls::basic>, 500},
        {"random_advanced", random_brokers::play<Calls::advanced>, 500},
        {"random_releasing", random_brokers::play<Calls::releasing>, 500},
        {"reservations", beside_windows::play<Call::reserve>, 300},
        {"admissions", beside_windows::play<Call::admit>, 300},
        {"producers_beside_caches", beside_caches::play_producer, 300},
        {"standing_notifications", beside_caches::play_standing_notice, 300},
        {"stalls", shrinking_windows::play_stall, 300},
        {"slow_disk", shrinking_windows::play_slow_disk, 300},
    });
    return all;
}

void print_costs(const Family& family, std::uint64_t seed) {
    const Outcome outcome = family.play(seed);
    const Counts& counts = outcome.counts;
    std::println("{} {} {} {} {} {} {:d} {} {}", seed, counts.reads, counts.loaded, counts.delivered, outcome.time, counts.longest_wait,
                 outcome.hangs, outcome.peak_percent, std::exchange(all_deliveries, 0));
    std::fflush(stdout); // so that compare.py can tell which seed has crashed
}

} // namespace

int main(int count, char** arguments) {
    for (const Family& family : families()) {
        if (count == 1) std::println("{}", family.name);
        if (count == 1 || family.name != arguments[1]) continue;
        if (count > 2) print_costs(family, parse_number(arguments[2]));
        else if (family.full_count == 0) print_costs(family, 0);
        else
            for (const std::uint64_t seed : seeds(family.full_count / 10 + 1, family.full_count, family.first_seed))
                print_costs(family, seed);
    }
}
