#include "summary.hpp"

#include "scales.hpp"

namespace {

Finding judge(const std::string& measure, const Outcome& outcome, const Scale& scale, Order better) {
    const std::optional<Order> order = scale.order_despite(outcome.ratio_error, outcome.queuecore, outcome.fix);
    const char* verdict = !order ? "unclear" : order == Order::same ? "tie" : order == better ? "better" : "worse";
    return {measure, scale.text(outcome.incident), scale.text(outcome.fix), scale.text(outcome.queuecore), verdict};
}

// A contender that stalls makes few reads, which must not count as a win.
Finding judge_reads_beside_idle_queue(const CursorOutcomes& outcomes) {
    const Outcome& delivered = outcomes.delivered_beside_idle_queue;
    Finding finding = judge("Store reads while an idle queue fills memory", outcomes.reads_beside_idle_queue, scales::count, Order::less);
    if (delivered.fix < delivered.queuecore) {
        finding.fix = "stalled";
        finding.verdict = "better";
    } else if (delivered.queuecore < delivered.fix) {
        finding.queuecore = "stalled";
        finding.verdict = "worse";
    }
    return finding;
}

} // namespace

std::vector<Finding> summarize_history(const Outcome& megabytes, const Outcome& pause_milliseconds) {
    return {judge("Memory", megabytes, scales::memory, Order::less),
            judge("Maximum pause", pause_milliseconds, scales::pauses, Order::less)};
}

std::vector<Finding> summarize_usage(const std::vector<CounterRates>& below_the_limit, const Outcome& at_the_limit) {
    const auto [fewest, most] = std::minmax_element(below_the_limit.begin(), below_the_limit.end(), has_fewer_threads);
    std::vector<Finding> findings;
    for (const auto& [threads, rates] : below_the_limit) {
        const bool has_lost = scales::millions.order(rates.queuecore, rates.fix) == Order::less;
        if (threads == fewest->threads || threads == most->threads || has_lost) {
            findings.push_back(judge("Messages per second, " + count_of(threads, "thread"), rates, scales::millions, Order::more));
        }
    }
    findings.push_back(judge("Messages per second, at the memory limit", at_the_limit, scales::throughput, Order::more));
    return findings;
}

std::vector<Finding> summarize_cursor(const CursorOutcomes& outcomes) {
    return {judge("Store reads to drain a backlog", outcomes.reads, scales::count, Order::less),
            judge("Messages per second", outcomes.messages_per_second, scales::throughput, Order::more),
            judge("Peak memory, relative to the limit", outcomes.most_percent, scales::percent, Order::less),
            judge("Delivered while an idle queue fills memory", outcomes.delivered_beside_idle_queue, scales::count, Order::more),
            judge_reads_beside_idle_queue(outcomes)};
}
