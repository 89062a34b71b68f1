// Seeded brokers that make random calls through the C API, on one thread and a simulated clock:
//
//   *_plan(s).hpp  turn a seed into a Plan (plan.hpp), which gives each client its habits (habits.hpp)
//   broker.hpp     carries it out with event loops (loop.hpp), queues (queue.hpp) and producers (requester.hpp)
//   oracle.hpp     checks each call of a queue against the manual, and tracker.hpp the memory bounds
//
// A failure prints its seed, which FIRST_SEED and SEEDS=1 run alone. TRACE=events prints all that the broker observes.
#include "../harness/memory_cap.hpp"
#include "../harness/seeds.hpp"
#include "../harness/test_case.hpp"
#include "random_plans.hpp"
#include "sent_plan.hpp"
#include "skipped_rows_plan.hpp"

#include <array>
#include <csignal>
#include <filesystem>
#include <fstream>

namespace {

using Planner = std::function<Plan(World&)>;

bool traces(std::string_view what) {
    const char* wanted = getenv("TRACE");
    return wanted != nullptr && what == wanted;
}

const World* running = nullptr;

void report_seed(int signal_number) {
    std::cout.flush();
    if (running != nullptr) std::cerr << "FAILED in seed " << running->seed << ", step " << running->now << '\n';
    std::signal(signal_number, SIG_DFL);
    std::raise(signal_number);
}

void run(World world, const Planner& planner, bool drains = true) {
    for (const int signal_number : {SIGABRT, SIGALRM, SIGSEGV}) std::signal(signal_number, report_seed);
    restart_timeout();
    Trace printer(/*prints=*/true);
    if (traces("events")) world.trace = &printer;
    running = &world;
    {
        const Plan plan = planner(world);
        Broker broker(world, plan);
        broker.be_busy();
        if (drains) broker.drain();
    }
    running = nullptr;
}

Totals run_all(const auto& all_seeds, const Planner& planner) {
    Totals totals;
    for (const std::uint64_t seed : all_seeds) run({seed, totals}, planner);
    CHECK(totals.deliveries > 0);
    CHECK(totals.reads > 0);
    CHECK(totals.wake_ups > 0);
    CHECK(totals.checks_near_limit > 0);
    return totals;
}

// ---- Any calls, in any broker

TEST_CASE("random_calls_break_no_promise_of_groups") {
    const Totals totals = run_all(seeds(150, 3'000), groups_plan);
    CHECK(totals.redeliveries > 0);
    CHECK(totals.released > 0);
    CHECK(totals.invalid_pages > 0);
    CHECK(totals.purged > 0);
    CHECK(totals.granted_requests > 0);
}

TEST_CASE("random_calls_with_remove_through_break_no_promise") {
    const Totals totals = run_all(seeds(100, 3'000), [](World& world) {
        Plan plan = groups_plan(world);
        plan.queue_chances.emplace_back(&Queue::expire_through, 1, world.dice.one_of({5, 50}));
        plan.asks_about_missing = true;
        return plan;
    });
    CHECK(totals.expired > 0);
}

TEST_CASE("random_calls_break_no_promise_of_bare_cursors") {
    const Totals totals = run_all(seeds(60, 1'500), bare_cursors_plan);
    CHECK(totals.redeliveries > 0);
    CHECK(totals.invalid_pages > 0);
    CHECK(totals.purged > 0);
}

TEST_CASE("a_bare_cursor_and_its_neighbouring_groups_do_not_harm_each_other") { run_all(seeds(40, 800), bare_neighbour_plan); }
TEST_CASE("absent_borrowers_do_not_starve_queues_at_a_full_broker") { run_all(seeds(30, 600), short_pool_plan); }
TEST_CASE("a_crowd_of_queues_is_not_left_waiting") { run_all(seeds(12, 96), crowd_plan); }
TEST_CASE("a_low_watermark_does_not_stall_readers") { run_all(seeds(4, 60), single_notification_plan); }

// ---- Progress beside hung consumers

Totals run_sent_model(SentMode mode) {
    return run_all(seeds(50, 500), [&](World& world) { return sent_plan(world, mode, setting("RECLAIM_PERCENT", 50)); });
}

TEST_CASE("sent_model_sent_lets_no_hung_consumer_block_others") {
    const Totals totals = run_sent_model(SentMode::sent);
    CHECK(totals.released > 0);
    CHECK(totals.late_sent > 0);
}

// The hangs show that these brokers need `sent`, and so that the other modes test it.
TEST_CASE("sent_model_control_hangs_without_sent_but_stays_within_its_limits") { CHECK(run_sent_model(SentMode::control).hangs > 0); }
TEST_CASE("sent_model_strict_leaks_no_sent_body_that_is_removed") { CHECK(run_sent_model(SentMode::strict).removed_sent > 0); }
TEST_CASE("sent_model_oversize_messages_block_nobody") { CHECK(run_sent_model(SentMode::oversize).oversized > 0); }
TEST_CASE("sent_model_overload_costs_only_progress") { CHECK(run_sent_model(SentMode::overload).oversized > 0); }

// ---- Stores that leave out rows

constexpr std::uint64_t first_skipped_rows_seed = 30'000;

// Returns the totals of brokers that must lose no stored message, and end with a gauge of 0.
Totals run_without_losses(Vanishing vanishing, bool removes_ranges = false) {
    Totals totals;
    for (const std::uint64_t seed : seeds(100, 3'000, first_skipped_rows_seed)) {
        run({seed, totals},
            [&](World& world) { return skipped_rows_plan(world, {.vanishing = vanishing, .removes_ranges = removes_ranges}); });
        const bool has_false_alarm = totals.missing_at_end > 0 || (totals.missing_errors > 0 && vanishing != Vanishing::by_hand);
        if (totals.lost > 0 || has_false_alarm) std::cerr << "FAILED in seed " << seed << '\n';
        CHECK_EQUAL(totals.lost, 0);
        CHECK(!has_false_alarm);
    }
    CHECK(totals.reads > 0);
    CHECK(totals.expired > 0);
    return totals;
}

TEST_CASE("skipped_rows_correct_brokers_lose_nothing_and_never_stop") { CHECK(run_without_losses(Vanishing::never).purged > 0); }
TEST_CASE("skipped_rows_correct_brokers_may_mix_both_kinds_of_removal") { run_without_losses(Vanishing::never, true); }
TEST_CASE("skipped_rows_gone_by_hand_do_not_block_after_skip_missing") { CHECK(run_without_losses(Vanishing::by_hand).skips > 0); }
TEST_CASE("skipped_rows_gone_by_the_stores_own_ttl_stop_no_queue") { run_without_losses(Vanishing::by_own_ttl); }

TEST_CASE("skipped_rows_are_never_suspected_in_random_brokers") {
    run_all(seeds(50, 1'000, first_skipped_rows_seed), [](World& world) {
        Plan plan = groups_plan(world);
        plan.asks_about_missing = true;
        return plan;
    });
}

enum Outcome { no_loss, loss_with_error, loss_with_gauge, silent_loss };

Outcome outcome_of(const Totals& totals) {
    if (totals.lost == 0) return no_loss;
    if (totals.missing_errors > 0 || totals.invalid_pages > 0) return loss_with_error;
    return totals.missing_at_end > 0 ? loss_with_gauge : silent_loss;
}

// The number of brokers with each outcome, for each column of the table.
using Tally = std::array<std::array<int, 4>, 4>;

void print_row(const char* name, const Tally& tally) {
    std::printf("%-25s", name);
    for (const auto& column : tally) std::printf(" %4d %4d %4d %4d|", column[0], column[1], column[2], column[3]);
    std::puts("");
}

// Prints a table of outcomes. A queue must lose nothing if its sequence numbers are consecutive. Otherwise, it must lose
// nothing without an error, unless removals hide that, which has to be rare. The group of 0.3.0 makes no promise for
// queues with removals, and no group makes one for messages that were recovered without a count.
void run_faulty_stores(SkippedRows rows, const auto& all_seeds) {
    constexpr std::pair<Fault, const char*> faults[] = {{Fault::swallows_errors, "error becomes empty page"},
                                                        {Fault::skips_sometimes, "2 % of rows per read"},
                                                        {Fault::text_order, "keys sort as text"},
                                                        {Fault::no_order, "no ORDER BY"},
                                                        {Fault::omits_first, "range omits first"},
                                                        {Fault::omits_last, "range omits last"},
                                                        {Fault::refuses_large, "large first row refused"},
                                                        {Fault::hides_rows, "1 % of rows never read"}};
    std::puts("Brokers that lose nothing / lose messages with an error or an invalid page / with only the gauge / silently");
    std::printf("%-26s %-20s %-20s %-20s %s\n", "", "consecutive", "+ expiry, purges", "gaps", "+ expiry, purges");
    Tally all{};
    Count lost = 0, errors = 0, late = 0, failed_seeds = 0;
    for (const auto& [fault, name] : faults) {
        Tally tally{};
        for (const std::uint64_t seed : all_seeds) {
            Totals totals;
            rows.fault = fault;
            run({seed, totals}, [&](World& world) { return skipped_rows_plan(world, rows); });
            const bool removes = rows.removes_ranges || expires(seed) || purges(seed);
            const Outcome outcome = outcome_of(totals);
            for (Tally* sum : {&tally, &all}) ++(*sum)[2 * has_gaps(seed) + removes][outcome];
            lost += totals.lost;
            if (outcome == silent_loss && rows.is_counted)
                std::cerr << "seed " << seed << " loses " << totals.lost << " silently: " << name << '\n';
            errors += totals.missing_errors;
            late += totals.late;
            const bool may_hide_loss = !rows.is_counted || (removes && (has_gaps(seed) || is_new_engine() == 0));
            if (may_hide_loss || outcome <= (has_gaps(seed) ? loss_with_error : no_loss)) continue;
            std::cerr << "FAILED in seed " << seed << ", which loses " << totals.lost << " messages: " << name << '\n';
            ++failed_seeds;
        }
        print_row(name, tally);
    }
    print_row("all", all);
    const auto silent = static_cast<double>(all[0][silent_loss] + all[1][silent_loss] + all[2][silent_loss] + all[3][silent_loss]);
    const double silent_percent = 100 * silent / static_cast<double>(std::size(faults) * std::ranges::size(all_seeds));
    std::cout << lost << " messages were lost and " << late << " were late; " << silent_percent << " % of the brokers lost some silently\n";
    // One seed can hide a loss with several of the faults, so a small sample needs a wider bound.
    const double most_percent = std::ranges::size(all_seeds) >= 500 ? 0.3 : 1.0;
    if (rows.is_counted && !rows.removes_ranges && is_new_engine() != 0) CHECK(silent_percent <= most_percent);
    CHECK_EQUAL(failed_seeds, 0);
    CHECK(errors > 0);
}

TEST_CASE("skipped_rows_faulty_stores_lose_nothing_silently") { run_faulty_stores({}, seeds(60, 1'000, first_skipped_rows_seed)); }
TEST_CASE("skipped_rows_remove_through_hides_no_loss_among_consecutive_numbers") {
    run_faulty_stores({.removes_ranges = true}, seeds(20, 300, first_skipped_rows_seed));
}
TEST_CASE("skipped_rows_uncounted_queues_of_faulty_stores_still_drain") {
    run_faulty_stores({.is_counted = false}, seeds(20, 300, first_skipped_rows_seed));
}

// ---- Today's decisions. See run.sh.

constexpr Count seeds_per_block = 25;

// Crowds are expensive, and so rare. Their seeds choose their kind, so the divisor is odd.
Plan any_random_plan(World& world) {
    const std::uint64_t seed = world.seed;
    if (seed % 51 == 49) return crowd_plan(world);
    if (seed % 100 == 17) return single_notification_plan(world);
    if (seed % 10 == 3) return short_pool_plan(world);
    if (seed % 10 == 1) return bare_neighbour_plan(world);
    return seed % 5 == 0 ? bare_cursors_plan(world) : groups_plan(world);
}

Plan pinned_plan(World& world) {
    Plan plan = any_random_plan(world);
    plan.probes_sleeping_loops = false; // which would do the work that a wake-up is for
    return plan;
}

// Here, FIRST_SEED and SEEDS count blocks. TRACE=digests prints the lines of digests.txt instead of checking them.
TEST_CASE("rule_paging_decisions_match_their_digests") {
    std::ifstream file(std::filesystem::path(__FILE__).replace_filename("digests.txt"));
    std::vector<std::string> recorded;
    for (std::string line; std::getline(file, line);) recorded.push_back(line);
    for (const Count block : seeds(6, 100)) {
        Totals totals;
        Trace trace(/*prints=*/false);
        for (Count index = 0; index < seeds_per_block; ++index) {
            run({block * seeds_per_block + index, totals, &trace}, pinned_plan, /*drains=*/false);
        }
        const std::string line = std::to_string(block) + ' ' + std::to_string(trace.digest());
        if (traces("digests")) std::cout << line << std::endl;
        if (traces("digests") || traces("events") || (block < recorded.size() && line == recorded[block])) continue;
        std::cerr << "The brokers of block " << block << " behave differently.\n";
        require(false, "`tests/model/run.sh compare COMMIT` shows how. If that is intended, run `tests/model/run.sh update`.");
    }
}

} // namespace
