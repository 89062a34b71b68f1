#include "conclusions.hpp"

#include "output/text.hpp"

#include <algorithm>
#include <cmath>

namespace {

enum class Order { less, same, more };

// How one kind of figure is shown and compared.
struct Scale {
    const char* unit;
    int decimals;
    double noise; // figures are the same if they differ by at most this part of the larger one
    const char *less, *same, *more;

    std::string text(double value) const { return with_commas(value, decimals) + unit; }

    Order order(double ours, double theirs) const {
        if (text(ours) == text(theirs) || std::abs(ours - theirs) <= noise * std::max(ours, theirs)) return Order::same;
        return ours < theirs ? Order::less : Order::more;
    }

    std::string words(Order order) const { return order == Order::less ? less : order == Order::same ? same : more; }
};

constexpr double noise_of_times = 0.1;
constexpr Scale memory{" MB", 1, 0, "less than", "about as much as", "more than"};
constexpr Scale pauses{" ms", 1, noise_of_times, "shorter than", "about as long as", "longer than"};
constexpr Scale percent{" %", 0, 0, "less than", "about as much as", "more than"};
constexpr Scale count{"", 0, 0, "fewer than", "as many as", "more than"};
constexpr Scale rate{"", 1, noise_of_times, "slower than", "about as fast as", "faster than"};
constexpr Scale throughput{"", 0, noise_of_times, "slower than", "about as fast as", "faster than"};

// "fewer than the incident (9) and more than the report's fix (1)"
std::string against_both(const Outcome& outcome, const Scale& scale) {
    const auto against = [&](const std::string& rival, double theirs) {
        return scale.words(scale.order(outcome.queuecore, theirs)) + " " + rival + " (" + scale.text(theirs) + ")";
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
    const Order order = rate.order(ours, theirs);
    return order != Order::same && theirs > 0 ? with_commas(ours / theirs, 1) + " times as fast as" : rate.words(order);
}

std::vector<std::string> losses_and_ties(const std::vector<CounterRates>& below_the_limit, const Outcome& at_the_limit) {
    std::vector<std::string> clauses;
    for (const Order order : {Order::less, Order::same}) {
        for (const auto& [name, rival] : {std::pair{the_incident, &Outcome::incident}, std::pair{the_fix, &Outcome::fix}}) {
            std::vector<std::string> runs;
            for (const auto& [threads, rates] : below_the_limit) {
                if (rate.order(rates.queuecore, rates.*rival) == order) runs.push_back("with " + count_of(threads, "thread"));
            }
            if (rate.order(at_the_limit.queuecore, at_the_limit.*rival) == order) runs.emplace_back("at the limit");
            if (!runs.empty()) clauses.push_back(rate.words(order) + " " + name + " " + listed(runs));
        }
    }
    return clauses;
}

} // namespace

Outcome outcome_of(const Table& table, std::size_t column, std::size_t incident_row, std::size_t fix_row) {
    const auto value = [&](const Row& row) { return row.values[column].value_or(0); };
    return {value(table.rows[incident_row]), value(table.rows[fix_row]), value(table.rows.back())};
}

std::string conclude_history(const Outcome& megabytes, const Outcome& pause_milliseconds) {
    const std::string all_three = "The incident, the report's fix and queuecore";
    const std::string of_memory = largest(megabytes) < 1 ? all_three + " each need less than 1 MB."
                                                         : "queuecore needs " + memory.text(megabytes.queuecore) + ": " +
                                                               against_both(megabytes, memory) + ".";
    const std::string of_pauses = largest(pause_milliseconds) < 1 ? all_three + " each pause for less than 1 ms."
                                                                  : "queuecore's longest pause is " + pauses.text(pause_milliseconds.queuecore) +
                                                                        ": " + against_both(pause_milliseconds, pauses) + ".";
    return of_memory + " " + of_pauses;
}

std::string conclude_usage(const std::vector<CounterRates>& below_the_limit, const Outcome& at_the_limit, bool is_disturbed) {
    if (is_disturbed) return "This run does not show which counter is faster, since its threads did not have the processors to themselves.";
    const auto& [threads, rates] = *std::max_element(below_the_limit.begin(), below_the_limit.end(),
                                                     [](const auto& a, const auto& b) { return a.threads < b.threads; });
    const std::vector<std::string> exceptions = losses_and_ties(below_the_limit, at_the_limit);
    return "With " + count_of(threads, "thread") + " far below the limit, queuecore is " + ratio_or_order(rates.queuecore, rates.incident) +
           " the incident's lock and " + ratio_or_order(rates.queuecore, rates.fix) + " the report's fix, an atomic number. " +
           (exceptions.empty() ? "It is faster than both in every run, also at the limit."
                               : "Where it does not win, it is " + listed(exceptions, ", and ") + ".");
}

std::string conclude_cursor(const Outcome& reads, const Outcome& most_percent, const Outcome& messages_per_second,
                            const Outcome& delivered_beside_idle_queue) {
    return "queuecore loads the backlog in " + count_of(reads.queuecore, "read") + ": " + against_both(reads, count) +
           ". For that, it takes up to " + percent.text(most_percent.queuecore) + " of the limit: " + against_both(most_percent, percent) +
           ". Its throughput is " + throughput.text(messages_per_second.queuecore) + " messages a second: " +
           against_both(messages_per_second, throughput) +
           ". Beside an idle queue it delivers " + count_of(delivered_beside_idle_queue.queuecore, "message") + ": " +
           against_both(delivered_beside_idle_queue, count) + ".";
}

std::string conclude_group(double queues, const Drain& fix, const Drain& group) {
    return "With " + count_of(queues, "queue") + ", a group needs " + count_of(group.round_trips, "round trip") + " and " +
           count_of(group.reads, "read") + ", where the report's fix needs " + count.text(fix.round_trips) + " and " + count.text(fix.reads) + ".";
}
