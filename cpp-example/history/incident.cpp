#include "incident.hpp"

#include "../conclusions.hpp"
#include "../output/text.hpp"
#include "../progress.hpp"
#include "../summary.hpp"
#include "maps.hpp"
#include "stopwatch.hpp"

#include <cmath>
#include <deque>

namespace {

constexpr double cleanup_interval = 5;     // seconds between two cleanups of the scheduler
constexpr double until_acknowledged = 0.01;
constexpr double points_of_a_line = 280;

std::int64_t nanoseconds(double seconds) { return std::llround(seconds * 1e9); }

qc_key message_id(std::uint64_t number) {
    const std::uint64_t halves[2] = {number * 0x9E3779B97F4A7C15, ~number * 0xC2B2AE3D27D4EB4F};
    qc_key key;
    std::memcpy(key.bytes, halves, sizeof key.bytes);
    return key;
}

// Returns when the stall begins. The history should have reached its steady-state size by then.
double stall_begin(const HistorySettings& settings) {
    return std::min(settings.window + 3 * cleanup_interval, settings.duration / 2);
}

// Runs the dispatcher's loop, and adds a row to the table and a line to the chart.
template <typename Map>
void replay(const Label& label, Map map, const HistorySettings& settings, Table& table, LineChart& chart) {
    const auto rate = static_cast<double>(settings.rate);
    const auto in_flight = static_cast<std::size_t>(rate * until_acknowledged);
    std::deque<typename Map::Message> unacknowledged;
    std::optional<std::uint64_t> cleanup_before; // the cleanup event waits in the FIFO, ahead of this message
    double next_cleanup = cleanup_interval, next_point = 0;
    MapSize most{};
    Line line{label.name, {}};
    Stopwatch stopwatch;
    Progress progress("Deduplication, " + label.name);

    for (std::uint64_t message = 0;; ++message) {
        // The dispatcher is exactly as fast as the producers, so the backlog from the stall never shrinks.
        const double arrival = static_cast<double>(message) / rate;
        const double lag = arrival < stall_begin(settings) ? 0 : settings.stall;
        const double second = arrival + lag;
        if (second >= settings.duration) break;
        const std::int64_t now = nanoseconds(second);
        const auto end_of_fifo = message + static_cast<std::uint64_t>(std::llround(lag * rate));

        if (!cleanup_before && second >= next_cleanup) {
            cleanup_before = end_of_fifo;
            next_cleanup = second + cleanup_interval;
        }
        while (cleanup_before && *cleanup_before <= message) {
            bool has_more = false;
            stopwatch.time([&] { has_more = map.clean_up(now); });
            cleanup_before = has_more ? std::optional(end_of_fifo) : std::nullopt;
        }
        stopwatch.time([&] {
            unacknowledged.push_back(map.insert(message_id(message), message, now));
            if (unacknowledged.size() > in_flight) {
                map.acknowledge(unacknowledged.front(), now);
                unacknowledged.pop_front();
            }
        });

        const MapSize size = map.size();
        most = {std::max(most.ids, size.ids), std::max(most.bytes, size.bytes)};
        if (second >= next_point) {
            line.points.emplace_back(second, static_cast<double>(size.ids));
            next_point = second + settings.duration / points_of_a_line;
            progress.update(second / settings.duration);
        }
    }
    table.rows.push_back({label, {static_cast<double>(most.ids), static_cast<double>(most.bytes) / 1e6, stopwatch.longest_milliseconds()}});
    chart.lines.push_back(line);
}

} // namespace

Report replay_history(const HistorySettings& settings) {
    Table table{"maps",
                "Peak values during the run:",
                {{"most_ids", "IDs in memory"}, {"megabytes", "memory (MB)", 1}, {"longest_pause_ms", "maximum pause (ms)", 1}},
                {}};
    LineChart chart{"Message IDs in memory", {}, "stall of " + short_decimal(settings.stall) + " s", stall_begin(settings)};
    const std::int64_t window = nanoseconds(settings.window);
    const std::string large_batches = "batches of 1,000,000";
    replay({"batches of 1,000", before_label}, RivalMap(window, 1'000, false), settings, table, chart);
    replay({"batches of 1,000,000", large_batches}, RivalMap(window, 1'000'000, false), settings, table, chart);
    replay({"cleanup on insert", fix_label}, RivalMap(window, 1'000, true), settings, table, chart);
    replay({"queuecore", "queuecore"}, QueuecoreMap(window), settings, table, chart);
    constexpr std::size_t incident = 0, fix = 2;
    const Outcome megabytes = outcome_of(table, 1, incident, fix), pauses = outcome_of(table, 2, incident, fix);
    if (settings.rate == 80'000 && settings.duration == 300) {
        table.rows.insert(table.rows.begin(), {{"the report's broker", "BlazingMQ, as reported"}, {20e6, 3060, std::nullopt}});
    }

    const auto rate = static_cast<double>(settings.rate);
    Report report;
    report.name = "history";
    report.component = "Deduplication";
    report.title = "Cleanup of expired message IDs falls behind";
    report.url = "https://github.com/bloomberg/blazingmq/pull/498";
    report.findings = summarize_history(megabytes, pauses);
    report.conclusion = conclude_history(megabytes, pauses);
    report.legend = {{before_label, "BlazingMQ's original design, which removes expired IDs in batches of 1,000"},
                     {large_batches, "the same design with larger batches, an alternative in the report"},
                     {fix_label, "batches of 1,000, plus cleanup on insert"},
                     {"queuecore", "the deduplication history, which removes up to four expired IDs per insert"}};
    report.setup = "A broker running at full capacity receives " + count_of(rate, "message") + " per second for " +
                   short_decimal(settings.duration) + " s, with a deduplication window of " + short_decimal(settings.window) +
                   " s (the report does not state its window). After " + short_decimal(stall_begin(settings)) +
                   " s, the dispatcher thread stalls for " + short_decimal(settings.stall) + " s.";
    report.simulated = "the clock, the producers and the dispatcher's event queue. The hash maps, their memory use and their pauses are "
                       "real, but a pause does not affect the simulated clock. Pauses exclude time that the CPU spent on other processes.";
    report.settings = {{"rate", rate}, {"stall", settings.stall}, {"duration", settings.duration}, {"window", settings.window}};
    report.tables = {table};
    report.line_chart = chart;
    report.bar_charts = {{"Maximum dispatcher pause (ms)", {bars_of(table, 2)}}};
    return report;
}
