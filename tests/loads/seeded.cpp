// Judges each family of seeded workloads. None of their brokers may have a fault, unless the manual names an exception.
#include "case.hpp"
#include "full_broker.hpp"
#include "ordinary.hpp"
#include "random_brokers.hpp"
#include "shrinking_windows.hpp"
#include "waits_beside_caches.hpp"
#include "waits_beside_windows.hpp"

namespace {

using ordinary::Variant;

// `tolerated` has the percentage of the brokers that may have a fault. Chance adds up to one standard deviation.
// Returns whether a producer has had to wait in any of them.
template <typename Seeds>
bool judge(Outcome (*play)(std::uint64_t), const Seeds& seeds, std::map<std::string, double> tolerated = {}) {
    std::map<std::string, Count> faults;
    Counts total;
    bool has_producer_waited = false;
    for (const std::uint64_t seed : seeds) {
        restart_timeout();
        const Outcome outcome = play(seed);
        total += outcome.counts;
        has_producer_waited |= outcome.has_producer_waited;
        for (const std::string& fault : outcome.faults) {
            std::cout << "seed " << seed << ": " << fault << '\n';
            faults[fault] += 1;
        }
    }
    std::cout << std::ranges::size(seeds) << " brokers make " << total.reads << " reads\n";
    CHECK(total.delivered > 0);
    for (const auto& [fault, count] : faults) {
        const double mean = static_cast<double>(std::ranges::size(seeds)) * tolerated[fault] / 100;
        expect({count, static_cast<Count>(std::ceil(mean + std::sqrt(mean))), fault.c_str()});
        if (std::ranges::size(seeds) >= 300) RULE(CHECK_AT_MOST(count, std::ceil(mean))); // a mutant adds only a few
    }
    return has_producer_waited;
}

TEST_CASE("seeded_ordinary_brokers") { judge(ordinary::play<Variant::plain>, seeds(20, 1'000)); }
TEST_CASE("seeded_mixed_sizes") { judge(ordinary::play<Variant::mixed_sizes>, seeds(7, 200)); }
TEST_CASE("seeded_stores_that_stop_early") { judge(ordinary::play<Variant::short_pages>, seeds(7, 200)); }
TEST_CASE("seeded_two_groups") { judge(ordinary::play<Variant::two_groups>, seeds(7, 200)); }

// docs/at-the-limit.md explains the exceptions that follow.
TEST_CASE("seeded_reserved_writes") { judge(ordinary::play<Variant::reserved>, seeds(7, 200), {{"slow or short pages", 5}}); }
TEST_CASE("seeded_idle_queues_that_wake_together") {
    judge(ordinary::play<Variant::all_wake>, seeds(7, 200), {{"slow or short pages", 5}});
}

TEST_CASE("seeded_batches_at_a_full_broker") { judge(full_broker::play_batches, seeds(100, full_broker::batch_seeds), {{"hang", 20}}); }
TEST_CASE("seeded_slow_consumers_at_a_full_broker") { judge(full_broker::play_slow_consumers, seeds(8, 8)); }

TEST_CASE("seeded_random_brokers_with_basic_calls") { judge(random_brokers::play<random_brokers::Calls::basic>, seeds(50, 500)); }
TEST_CASE("seeded_random_brokers_with_advanced_calls") { judge(random_brokers::play<random_brokers::Calls::advanced>, seeds(50, 500)); }
TEST_CASE("seeded_random_brokers_that_release_bodies") { judge(random_brokers::play<random_brokers::Calls::releasing>, seeds(50, 500)); }

// Another policy may never make these producers wait.
TEST_CASE("seeded_reservations_beside_windows") {
    const bool has_waited = judge(beside_windows::play<Call::reserve>, seeds(30, 700), {{"long wait", 0.4}});
    RULE(CHECK(has_waited));
}
TEST_CASE("seeded_admissions_beside_windows") {
    const bool has_waited = judge(beside_windows::play<Call::admit>, seeds(20, 300));
    RULE(CHECK(has_waited));
}
TEST_CASE("seeded_producers_beside_caches") {
    const bool has_waited = judge(beside_caches::play_producer, seeds(30, 300));
    RULE(CHECK(has_waited));
}
TEST_CASE("seeded_standing_notifications") {
    const bool has_waited = judge(beside_caches::play_standing_notice, seeds(30, 300), {{"long wait", 1}, {"short pages", 2}});
    RULE(CHECK(has_waited));
}

TEST_CASE("seeded_stalls_after_a_large_reservation") { judge(shrinking_windows::play_stall, seeds(50, 300), {{"batch hangs", 10}}); }
TEST_CASE("seeded_large_messages_at_a_slow_disk") { judge(shrinking_windows::play_slow_disk, seeds(50, 300), {{"short pages", 12}}); }

} // namespace
