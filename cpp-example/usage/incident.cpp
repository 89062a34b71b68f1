#include "incident.hpp"

#include "activemq_counters.hpp"
#include "message_pattern.hpp"
#include "../conclusions.hpp"
#include "../output/text.hpp"
#include "../progress.hpp"
#include "../summary.hpp"
#include "at_limit.hpp"
#include "rounds.hpp"
#include <queuecore.hpp>

#include <algorithm>

namespace {

constexpr std::chrono::milliseconds one_run{60};

// The row's results are in millions of messages per second.
RowResult measure(int threads) {
    return measure_row([threads](int /*round*/) {
        return std::vector{messages_per_second<LockedCounter>(threads, one_run) / 1e6,
                           messages_per_second<AtomicCounter<>>(threads, one_run) / 1e6,
                           messages_per_second<queuecore::Usage>(threads, one_run) / 1e6};
    });
}

// The highest value of each JSON key in any row. Scripts rely on `others_percent` to include the steal time.
std::vector<std::pair<std::string, double>> worst_of(const std::vector<RowDisturbance>& rows) {
    double others = 0, throttled = 0, steal = 0;
    for (const RowDisturbance& row : rows) {
        others = std::max(others, row.disturbance.others_percent());
        throttled = std::max(throttled, row.disturbance.throttled_percent);
        steal = std::max(steal, row.disturbance.steal_percent);
    }
    return {{"others_percent", others}, {"throttled_percent", throttled}, {"steal_percent", steal}};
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
    const auto processors = static_cast<double>(permitted_processors().size());
    std::vector<RowDisturbance> disturbances;
    std::vector<Disturbance> repeats;
    const auto note_disturbance = [&](const std::string& workload, const RowResult& result) {
        disturbances.push_back({workload, result.disturbance});
        repeats.insert(repeats.end(), result.repeats.begin(), result.repeats.end());
    };
    {
        Progress progress("Memory tracker, without memory pressure");
        for (const int threads : settings.threads) {
            progress.update(static_cast<double>(table.rows.size()) / static_cast<double>(settings.threads.size()));
            const RowResult result = measure(threads);
            note_disturbance(with_threads(threads), result);
            rates.push_back({threads, result.throughputs()});
            const auto [lock, atomic, ours, ratio_error] = result.throughputs();
            const std::string name = count_of(threads, "thread");
            table.rows.push_back({{row_key(threads), name}, {lock, atomic, ours, ours / lock, ours / atomic}});
            chart.groups.push_back({{name + ", " + before_label, lock}, {name + ", " + fix_label, atomic}, {name + ", queuecore", ours}});
        }
    }
    const RowResult limit_result = run_at_limit();
    note_disturbance(at_the_memory_limit, limit_result);
    const Table at_limit = table_at_limit(limit_result);

    Report report;
    report.name = "usage";
    report.component = "Memory tracker";
    report.title = "Threads contend for a single lock";
    report.url = "https://github.com/apache/activemq/pull/2671";
    report.findings = summarize_usage(rates, limit_result.throughputs());
    report.conclusion = conclude_usage(rates, limit_result.throughputs());
    report.summary_note = note_about(repeats, disturbances.size() * rounds_per_row);
    report.legend = {{before_label, "ActiveMQ's original design, a counter behind a read-write lock"},
                     {fix_label, "an atomic counter"},
                     {"queuecore", "the memory tracker"}};
    report.setup = "16 queues share a memory limit of 123 GB, of which 48 % is in use. For each message, a thread adds 1 KiB to its "
                   "queue's tracker, checks whether the queue or the broker is at its limit, and releases the bytes.";
    report.simulated = "the broker. The threads, trackers and timings are real, and each figure is the median of " +
                       with_commas(rounds_per_row) + " rounds. The threads share " + count_of(processors, "CPU") +
                       ", which limits how many can contend at once.";
    report.settings = {{"processors", processors}};
    report.warning = warning_about(disturbances);
    report.disturbance = worst_of(disturbances);
    report.repeated_rounds = repeats.size();
    report.tables = {table, at_limit};
    report.bar_charts = {chart, {"Throughput at the memory limit (messages per second)", {bars_of(at_limit, 0)}}};
    return report;
}
