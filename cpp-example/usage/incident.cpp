#include "incident.hpp"

#include "activemq_counters.hpp"
#include "message_pattern.hpp"
#include "../conclusions.hpp"
#include "../median.hpp"
#include "../output/text.hpp"
#include "../progress.hpp"
#include "../summary.hpp"
#include "at_limit.hpp"
#include "disturbance.hpp"
#include <queuecore.hpp>

namespace {

constexpr std::chrono::milliseconds one_run{60};

// Millions of messages a second.
Outcome measure(int threads) {
    std::vector<double> lock, atomic, ours;
    for (int round = 0; round < rounds; ++round) {
        lock.push_back(messages_per_second<LockedCounter>(threads, one_run));
        atomic.push_back(messages_per_second<AtomicCounter<>>(threads, one_run));
        ours.push_back(messages_per_second<queuecore::Usage>(threads, one_run));
    }
    return {median(lock) / 1e6, median(atomic) / 1e6, median(ours) / 1e6};
}

// Scripts look rows up by this JSON key, so it must not follow changes to the label.
std::string row_key(int threads) { return with_commas(threads) + (threads == 1 ? " thread" : " threads"); }

} // namespace

Report replay_usage(const UsageSettings& settings) {
    Table table{"below_the_limit",
                "Throughput without memory pressure, in millions of messages per second, and queuecore's speedup over each baseline. "
                "For comparison, the report's Java benchmark on 64 cores, with 1, 8, 32 and 64 threads, measured 19.4, 6.3, 5.5 and 5.8 "
                "before the proposed fix, and 93.8, 34.5, 14.3 and 24.3 with it.",
                {{"lock", before_label, 1},
                 {"atomic", fix_label, 1},
                 {"queuecore", "queuecore", 1},
                 {"times_lock", std::string("speedup vs. ") + before_label, 1},
                 {"times_atomic", std::string("speedup vs. ") + fix_label, 1}},
                {}};
    BarChart chart{"Throughput without memory pressure (millions of messages per second)", {}};
    std::vector<CounterRates> rates;
    const std::set<int> permitted = permitted_processors();
    const auto processors = static_cast<double>(permitted.size());
    Disturbance disturbance;
    const auto watched = [&](auto measurement) {
        const ProcessorTimes before = read_processor_times(permitted);
        auto result = measurement();
        disturbance.add(before, read_processor_times(permitted));
        return result;
    };
    {
        Progress progress("Memory tracker, without memory pressure");
        for (const int threads : settings.threads) {
            progress.update(static_cast<double>(table.rows.size()) / static_cast<double>(settings.threads.size()));
            const auto [lock, atomic, ours] = watched([&] { return measure(threads); });
            rates.push_back({threads, {lock, atomic, ours}});
            const std::string name = count_of(threads, "thread");
            table.rows.push_back({{row_key(threads), name}, {lock, atomic, ours, ours / lock, ours / atomic}});
            chart.groups.push_back({{name + ", " + before_label, lock}, {name + ", " + fix_label, atomic}, {name + ", queuecore", ours}});
        }
    }
    const Table at_limit = watched(run_at_limit);

    Report report;
    report.name = "usage";
    report.component = "Memory tracker";
    report.title = "Threads contend for a single lock";
    report.url = "https://github.com/apache/activemq/pull/2671";
    const bool is_disturbed = !disturbance.warning().empty();
    report.findings = summarize_usage(rates, outcome_of(at_limit, 0), is_disturbed);
    report.conclusion = conclude_usage(rates, outcome_of(at_limit, 0), is_disturbed);
    report.legend = {{before_label, "ActiveMQ's original design, a counter behind a read-write lock"},
                     {fix_label, "an atomic counter"},
                     {"queuecore", "the memory tracker"}};
    report.setup = "16 queues share a memory limit of 123 GB, of which 48 % is in use. For each message, a thread adds 1 KiB to its "
                   "queue's tracker, checks whether the queue or the broker is at its limit, and releases the bytes.";
    report.simulated = "the broker. The threads, trackers and timings are real, and each figure is the median of " + with_commas(rounds) +
                       " rounds. The threads share " + count_of(processors, "CPU") + ", which limits how many can contend at once.";
    report.settings = {{"processors", processors}};
    report.warning = disturbance.warning();
    report.disturbance = {{"others_percent", disturbance.others_percent}, {"throttled_percent", disturbance.throttled_percent}};
    report.tables = {table, at_limit};
    report.bar_charts = {chart, {"Throughput at the memory limit (messages per second)", {bars_of(at_limit, 0)}}};
    return report;
}
