#include "conclusions.hpp"

#include "scales.hpp"

using namespace scales;

namespace {

// What sentences call the baselines that tables label "before" and "proposed fix".
constexpr const char* the_original = "the original design";
constexpr const char* the_fix = "the proposed fix";

// "fewer than the original design and more than the proposed fix"
std::string against_both(const Outcome& outcome, const Scale& scale) {
    const Order to_original = scale.order(outcome.queuecore, outcome.incident), to_fix = scale.order(outcome.queuecore, outcome.fix);
    if (to_original == to_fix) return scale.words(to_fix) + " both " + the_original + " and " + the_fix;
    return scale.words(to_original) + " " + the_original + " and " + scale.words(to_fix) + " " + the_fix;
}

double largest(const Outcome& outcome) { return std::max({outcome.incident, outcome.fix, outcome.queuecore}); }

// "a, b and c"
std::string listed(const std::vector<std::string>& items, const std::string& before_last = " and ") {
    std::string text;
    for (std::size_t i = 0; i < items.size(); ++i) text += (i == 0 ? "" : i + 1 == items.size() ? before_last : ", ") + items[i];
    return text;
}

std::string ratio_or_order(double ours, double theirs) {
    const Order order = millions.order(ours, theirs);
    return order != Order::same && theirs > 0 ? with_commas(ours / theirs, 1) + " times as fast as" : millions.words(order);
}

std::vector<std::string> losses_and_ties(const std::vector<CounterRates>& below_the_limit, const Outcome& at_the_limit) {
    std::vector<std::string> clauses;
    for (const Order order : {Order::less, Order::same}) {
        for (const auto& [name, rival] : {std::pair{the_original, &Outcome::incident}, std::pair{the_fix, &Outcome::fix}}) {
            std::vector<std::string> runs;
            for (const auto& [threads, rates] : below_the_limit) {
                if (millions.order(rates.queuecore, rates.*rival) == order) runs.push_back("with " + count_of(threads, "thread"));
            }
            if (throughput.order(at_the_limit.queuecore, at_the_limit.*rival) == order) runs.emplace_back("at the memory limit");
            if (!runs.empty()) clauses.push_back(millions.words(order) + " " + name + " " + listed(runs));
        }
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

std::string conclude_usage(const std::vector<CounterRates>& below_the_limit, const Outcome& at_the_limit, bool is_disturbed) {
    if (is_disturbed) return "This run does not show which tracker is faster, because the demo did not have full use of the CPUs.";
    const auto& [threads, rates] = *std::max_element(below_the_limit.begin(), below_the_limit.end(), has_fewer_threads);
    const std::vector<std::string> exceptions = losses_and_ties(below_the_limit, at_the_limit);
    return "With " + count_of(threads, "thread") + " and no memory pressure, queuecore is " +
           ratio_or_order(rates.queuecore, rates.incident) + " " + the_original + " and " + ratio_or_order(rates.queuecore, rates.fix) +
           " " + the_fix + ". " +
           (exceptions.empty() ? "It is faster than both in every measurement, including at the memory limit."
                               : "It does not win every measurement: it is " + listed(exceptions, ", and ") + ".");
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
