// Plays brokers with groups in simulated time, and prints one line for each seed. tests/loads/run.sh runs it.
#include "../harness/suites.hpp"
#include "idle_queues.hpp"
#include "lent_shares.hpp"
#include "ordinary.hpp"
#include "shrinking_windows.hpp"
#include "waits_beside_caches.hpp"
#include "waits_beside_windows.hpp"

namespace {

using ordinary::Variant;

Suite ordinary_loads(Variant variant) {
    return [variant](std::uint64_t seed) { ordinary::play(seed, variant); };
}

} // namespace

int main(int count, char** arguments) {
    const std::map<std::string, Suite> suites{
        {"plain", ordinary_loads(Variant::plain)},
        {"reserved", ordinary_loads(Variant::reserved)},
        {"mixed_sizes", ordinary_loads(Variant::mixed_sizes)},
        {"short_pages", ordinary_loads(Variant::short_pages)},
        {"two_groups", ordinary_loads(Variant::two_groups)},
        {"all_wake", ordinary_loads(Variant::all_wake)},
        {"batches", lent_shares::play_batches},
        {"slow_consumers", lent_shares::play_slow_consumers},
        {"reservations", [](std::uint64_t seed) { beside_windows::run(seed, Call::reserve); }},
        {"admissions", [](std::uint64_t seed) { beside_windows::run(seed, Call::admit); }},
        {"beside_caches", beside_caches::run_producer},
        {"standing_notices", beside_caches::run_standing_notice},
        {"stalls", shrinking_windows::run_stall},
        {"slow_disk", shrinking_windows::run_slow_disk},
        {"idle_queues", idle_queues::run},
    };
    return run_suite(suites, count, arguments);
}
