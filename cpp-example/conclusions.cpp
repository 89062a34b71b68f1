#include "conclusions.hpp"

#include "scales.hpp"

#include <array>

using namespace scales;

namespace {

// The names that prose uses for the baselines, which tables label "before" and "proposed fix".
constexpr const char* the_original = "the original design";
constexpr const char* the_fix = "the proposed fix";

// Returns a phrase such as "fewer than the original design and more than the proposed fix".
std::string against_both(const Outcome& outcome, const Scale& scale) {
    const Order to_original = scale.order(outcome.queuecore, outcome.incident), to_fix = scale.order(outcome.queuecore, outcome.fix);
    if (to_original == to_fix) return scale.words(to_fix) + " both " + the_original + " and " + the_fix;
    return scale.words(to_original) + " " + the_original + " and " + scale.words(to_fix) + " " + the_fix;
}

double largest(const Outcome& outcome) { return std::max({outcome.incident, outcome.fix, outcome.queuecore}); }

constexpr std::array baselines{std::pair{the_original, &Outcome::incident}, std::pair{the_fix, &Outcome::fix}};

// Returns a phrase such as "3.0 times as fast as the proposed fix" for each baseline with a clear result. A disturbed
// row only supports "faster than".
std::vector<std::string> speedups(const Outcome& rates) {
    std::vector<std::string> clauses;
    for (const auto& [name, baseline] : baselines) {
        const double theirs = rates.*baseline;
        const std::optional<Order> order = millions.order_despite(rates.ratio_error, rates.queuecore, theirs);
        if (!order) continue;
        const bool has_ratio = order != Order::same && theirs > 0 && rates.ratio_error == 1;
        clauses.push_back((has_ratio ? with_commas(rates.queuecore / theirs, 1) + " times as fast as" : millions.words(*order)) + " " +
                          name);
    }
    return clauses;
}

// Returns a phrase such as "slower than the proposed fix with 1 thread" for each baseline that has rows with this
// ordering. An empty ordering selects the unclear rows.
std::vector<std::string> rows_in(std::optional<Order> order, const std::vector<CounterRates>& below_the_limit,
                                 const Outcome& at_the_limit) {
    std::vector<std::string> clauses;
    for (const auto& [name, baseline] : baselines) {
        std::vector<std::string> rows;
        for (const auto& [threads, rates] : below_the_limit) {
            if (millions.order_despite(rates.ratio_error, rates.queuecore, rates.*baseline) == order) rows.push_back(with_threads(threads));
        }
        if (throughput.order_despite(at_the_limit.ratio_error, at_the_limit.queuecore, at_the_limit.*baseline) == order) {
            rows.emplace_back(at_the_memory_limit);
        }
        if (!rows.empty()) clauses.push_back((order ? millions.words(*order) : "faster than") + " " + name + " " + listed(rows));
    }
    return clauses;
}

} // namespace

std::string conclude_history(const Outcome& megabytes, const Outcome& pause_milliseconds) {
    const std::string all_three = "The original design, the proposed fix and queuecore";
    const std::string of_memory = largest(megabytes) < memory.negligible
                                      ? all_three + " each use less than 1 MB."
                                      : "queuecore uses " + memory.text(megabytes.queuecore) + ", " + against_both(megabytes, memory) + ".";
    const std::string of_pauses = largest(pause_milliseconds) < pauses.negligible
                                      ? all_three + " each pause for less than 1 ms."
                                      : "queuecore pauses for at most " + pauses.text(pause_milliseconds.queuecore) + ", " +
                                            against_both(pause_milliseconds, pauses) + ".";
    return of_memory + " " + of_pauses;
}

std::string conclude_usage(const std::vector<CounterRates>& below_the_limit, const Outcome& at_the_limit) {
    const auto& [threads, rates] = *std::max_element(below_the_limit.begin(), below_the_limit.end(), has_fewer_threads);
    const std::vector<std::string> headline = speedups(rates), unclear = rows_in(std::nullopt, below_the_limit, at_the_limit);
    std::vector<std::string> exceptions = rows_in(Order::less, below_the_limit, at_the_limit);
    for (const std::string& tie : rows_in(Order::same, below_the_limit, at_the_limit)) exceptions.push_back(tie);
    if (exceptions.empty() && rows_in(Order::more, below_the_limit, at_the_limit).empty()) {
        return "This run does not show which tracker is faster, because the demo did not have full use of the CPUs.";
    }

    std::string text;
    if (!headline.empty())
        text = "With " + count_of(threads, "thread") + " and no memory pressure, queuecore is " + listed(headline) + ". ";
    if (exceptions.empty() && unclear.empty()) text += "It is faster than both in every measurement, including at the memory limit. ";
    if (!exceptions.empty()) text += "The tracker does not win every measurement: it is " + listed(exceptions, ", and ") + ". ";
    if (!unclear.empty()) text += "This run was too disturbed to show whether the tracker is " + listed(unclear, ", or ") + ". ";
    text.pop_back();
    return text;
}

std::string conclude_cursor(const CursorOutcomes& outcomes) {
    const Outcome& delivered = outcomes.delivered_beside_idle_queue;
    return "While an idle queue fills memory, queuecore delivers " + count_of(delivered.queuecore, "message") + " and " + the_fix +
           " delivers " + count.text(delivered.fix) + ". Without the idle queue, queuecore drains the backlog in " +
           count_of(outcomes.reads.queuecore, "store read") + ", " + against_both(outcomes.reads, count) + ". It is " +
           against_both(outcomes.messages_per_second, throughput) + ".";
}

std::string conclude_group(double queues, const Drain& fix, const Drain& group) {
    const auto amount = [](double ours, double theirs) { return ours < theirs ? "fewer" : ours > theirs ? "more" : "the same number of"; };
    return "In the prefetch workload with " + count_of(queues, "queue") + ", it requires " + amount(group.round_trips, fix.round_trips) +
           " round trips and " + amount(group.reads, fix.reads) + " store reads compared with " + the_fix + ".";
}
