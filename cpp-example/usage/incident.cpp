#include "incident.hpp"

#include "../../benches/activemq_counters.hpp"
#include "../../benches/message_pattern.hpp"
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

} // namespace

Report replay_usage(const UsageSettings& settings) {
    Table table{"below_the_limit",
                "Far below the limit: millions of messages a second, and queuecore's as a multiple. The report measured in Java on 64 "
                "cores: with 1, 8, 32 and 64 threads, 19.4, 6.3, 5.5 and 5.8 for the incident, and 93.8, 34.5, 14.3 and 24.3 for the "
                "report's fix.",
                {{"lock", the_incident, 1},
                 {"atomic", the_fix, 1},
                 {"queuecore", "queuecore", 1},
                 {"times_lock", std::string("x ") + the_incident, 1},
                 {"times_atomic", std::string("x ") + the_fix, 1}},
                {}};
    BarChart chart{"Far below the limit: millions of messages a second", {}};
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
        Progress progress("usage, far below the limit");
        for (const int threads : settings.threads) {
            progress.update(static_cast<double>(table.rows.size()) / static_cast<double>(settings.threads.size()));
            const auto [lock, atomic, ours] = watched([&] { return measure(threads); });
            rates.push_back({threads, {lock, atomic, ours}});
            const std::string name = count_of(threads, "thread");
            table.rows.push_back({{name, name}, {lock, atomic, ours, ours / lock, ours / atomic}});
            chart.groups.push_back({{name + ", " + the_incident, lock}, {name + ", " + the_fix, atomic}, {name + ", queuecore", ours}});
        }
    }
    const Table at_limit = watched(run_at_limit);

    Report report;
    report.name = "usage";
    report.title = "Threads queue on the lock of one memory counter";
    report.url = "https://github.com/apache/activemq/pull/2671";
    const bool is_disturbed = !disturbance.warning().empty();
    report.findings = summarize_usage(rates, outcome_of(at_limit, 0), is_disturbed);
    report.conclusion = conclude_usage(rates, outcome_of(at_limit, 0), is_disturbed);
    report.legend = {{the_incident, "ActiveMQ's read-write lock"}, {the_fix, "an atomic number"}};
    report.setup = "16 destinations share a limit of 123 GB, which is 48 % used. For each message, a thread counts 1 KiB, asks for "
                   "the state of both levels, and frees it.";
    report.simulated = "the broker. Threads, counters and times are real; each figure is the median of " + with_commas(rounds) +
                       " rounds. The threads share " + count_of(processors, "processor") + ", and only so many contend at once.";
    report.settings = {{"processors", processors}};
    report.warning = disturbance.warning();
    report.disturbance = {{"others_percent", disturbance.others_percent}, {"throttled_percent", disturbance.throttled_percent}};
    report.tables = {table, at_limit};
    report.bar_charts = {chart, {"At the limit: messages a second", {bars_of(at_limit, 0)}}};
    return report;
}
