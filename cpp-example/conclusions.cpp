#include "conclusions.hpp"

#include "scales.hpp"

using namespace scales;

namespace {

// "fewer than the incident and more than the report's fix"
std::string against_both(const Outcome& outcome, const Scale& scale) {
    const auto against = [&](const char* rival, double theirs) {
        return scale.words(scale.order(outcome.queuecore, theirs)) + " " + rival;
    };
    return against(the_incident, outcome.incident) + " and " + against(the_fix, outcome.fix);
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
        for (const auto& [name, rival] : {std::pair{the_incident, &Outcome::incident}, std::pair{the_fix, &Outcome::fix}}) {
            std::vector<std::string> runs;
            for (const auto& [threads, rates] : below_the_limit) {
                if (millions.order(rates.queuecore, rates.*rival) == order) runs.push_back("with " + count_of(threads, "thread"));
            }
            if (throughput.order(at_the_limit.queuecore, at_the_limit.*rival) == order) runs.emplace_back("at the limit");
            if (!runs.empty()) clauses.push_back(millions.words(order) + " " + name + " " + listed(runs));
        }
    }
    return clauses;
}

} // namespace

std::string conclude_history(const Outcome& megabytes, const Outcome& pause_milliseconds) {
    const std::string all_three = "The incident, the report's fix and queuecore";
    const std::string of_memory = largest(megabytes) < memory.negligible
        ? all_three + " each need less than 1 MB."
        : "queuecore needs " + memory.text(megabytes.queuecore) + ": " + against_both(megabytes, memory) + ".";
    const std::string of_pauses = largest(pause_milliseconds) < pauses.negligible
        ? all_three + " each pause for less than 1 ms."
        : "queuecore's longest pause is " + pauses.text(pause_milliseconds.queuecore) + ": " + against_both(pause_milliseconds, pauses) + ".";
    return of_memory + " " + of_pauses;
}

std::string conclude_usage(const std::vector<CounterRates>& below_the_limit, const Outcome& at_the_limit, bool is_disturbed) {
    if (is_disturbed) return "This run does not show which counter is faster, since its threads did not have the processors to themselves.";
    const auto& [threads, rates] = *std::max_element(below_the_limit.begin(), below_the_limit.end(), has_fewer_threads);
    const std::vector<std::string> exceptions = losses_and_ties(below_the_limit, at_the_limit);
    return "With " + count_of(threads, "thread") + " far below the limit, queuecore is " + ratio_or_order(rates.queuecore, rates.incident) +
           " " + the_incident + " and " + ratio_or_order(rates.queuecore, rates.fix) + " " + the_fix + ". " +
           (exceptions.empty() ? "It is faster than both in every run, also at the limit."
                               : "Where it does not win, it is " + listed(exceptions, ", and ") + ".");
}

std::string conclude_cursor(const CursorOutcomes& outcomes) {
    const Outcome& delivered = outcomes.delivered_beside_idle_queue;
    return "Beside an idle queue, queuecore's group delivers " + count_of(delivered.queuecore, "message") + ", and " + the_fix + " " +
           count.text(delivered.fix) + ". Alone, the group needs " + count_of(outcomes.reads.queuecore, "read") + ": " +
           against_both(outcomes.reads, count) + ". It is " + against_both(outcomes.messages_per_second, throughput) + ".";
}

std::string conclude_group(double queues, const Drain& fix, const Drain& group) {
    const auto amount = [](double ours, double theirs) { return ours < theirs ? "fewer" : ours > theirs ? "more" : "as many"; };
    return "With " + count_of(queues, "queue") + ", it needs " + amount(group.round_trips, fix.round_trips) + " round trips and " +
           amount(group.reads, fix.reads) + " reads, compared with " + the_fix + ".";
}
