// The results of replaying one incident. The files in output/ render them for the terminal, as HTML and as JSON.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

// The labels of the two main baselines in tables and charts. Labels may be reworded, so never derive a JSON key from one.
inline constexpr const char* before_label = "before";
inline constexpr const char* fix_label = "proposed fix";

struct Column {
    std::string key; // in JSON
    std::string title;
    int decimals = 0;
};

struct Label {
    std::string key; // in JSON; programs depend on it
    std::string name;
};

struct Row {
    Label label;
    std::vector<std::optional<double>> values; // one for each column
};

struct Table {
    std::string key;
    std::string caption;
    std::vector<Column> columns;
    std::vector<Row> rows;
};

struct Line {
    std::string name;
    std::vector<std::pair<double, double>> points; // seconds, and the value then
};

// Values over time, and one moment that is marked. The last line is queuecore's.
struct LineChart {
    std::string caption;
    std::vector<Line> lines;
    std::string event;
    double event_second = 0;
};

struct Bar {
    std::string name;
    double value;
};

// The last bar of each group is queuecore's.
struct BarChart {
    std::string caption;
    std::vector<std::vector<Bar>> groups;
};

// A row of the summary.
struct Finding {
    std::string measure;
    std::string incident, fix, queuecore;
    std::string verdict; // on queuecore, against the proposed fix
};

struct Report {
    std::string name;      // the subcommand, the JSON key and the anchor on the page
    std::string component; // as the manual calls it
    std::string title;
    std::string url; // of the incident's report
    std::vector<Finding> findings;
    std::string summary_note; // what a reader of the findings has to know, or empty
    std::string conclusion;
    std::vector<std::pair<std::string, std::string>> legend; // each name in the tables, and what stands behind it
    std::string setup;
    std::string simulated; // what is not real
    std::vector<std::pair<std::string, double>> settings;
    std::string warning;                                     // which results are imprecise and why, or empty
    std::vector<std::pair<std::string, double>> disturbance; // the figures behind that, for JSON
    std::optional<std::size_t> repeated_rounds;              // for JSON
    std::vector<Table> tables;
    std::optional<LineChart> line_chart;
    std::vector<BarChart> bar_charts;

    std::string display_name() const { return component + " (" + name + ")"; }
};

inline constexpr const char* about_the_baselines =
    "The original design (\"before\") and the proposed fix are our reimplementations, based on the incident reports. "
    "The demo runs no BlazingMQ or ActiveMQ code.";

inline constexpr const char* about_the_verdicts = "The verdict compares queuecore with the fix proposed in the incident report.";

// One column of a table, as a group of bars.
inline std::vector<Bar> bars_of(const Table& table, std::size_t column) {
    std::vector<Bar> bars;
    for (const Row& row : table.rows) {
        if (const auto value = row.values[column]) bars.push_back({row.label.name, *value});
    }
    return bars;
}
