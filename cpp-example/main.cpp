// Replays three incidents with and without queuecore. See README.md.
#include "options.hpp"
#include "output/chart.hpp"
#include "output/file.hpp"
#include "output/json.hpp"
#include "output/page.hpp"
#include "output/terminal.hpp"

#include <cstdio>
#include <filesystem>
#include <iostream>
#include <stdexcept>

namespace {

void run(const Options& options) {
    const std::string page = options.folder + "/index.html";
    const std::string chart = options.folder + "/incident.svg";
    std::filesystem::create_directories(options.folder);
    // Check the paths first, so that a wrong one does not lose the results of a long run.
    if (!options.json_file.empty()) require_writable(options.json_file);
    require_writable(page);
    if (options.history) require_writable(chart);
    if (is_same_file(options.json_file, page) || (options.history && is_same_file(options.json_file, chart))) {
        throw std::runtime_error("--json " + options.json_file + " would overwrite the demo's page or chart. Choose another name.");
    }

    std::FILE* const terminal = options.prints_json ? stderr : stdout;
    std::vector<Report> reports;
    const auto add = [&](Report report) {
        print_report(terminal, report);
        reports.push_back(std::move(report));
    };
    print_introduction(terminal);
    if (options.history) add(replay_history(*options.history));
    if (options.usage) add(replay_usage(*options.usage));
    if (options.cursor) add(replay_cursor(*options.cursor, options.folder));

    for (const Report& report : reports) {
        if (report.line_chart) write_file(chart, to_svg(*report.line_chart));
    }
    write_file(page, to_page(reports));
    if (!options.json_file.empty()) write_file(options.json_file, to_json(reports));
    if (options.prints_json && !(std::cout << to_json(reports) << std::flush)) {
        throw std::runtime_error("cannot write the JSON to standard output");
    }
    std::fprintf(terminal, "\nResults with charts: %s\n", page.c_str());
    print_summary(terminal, reports);
}

} // namespace

int main(int count, char** arguments) {
    try {
        run(parse_options(count, arguments));
    } catch (const std::exception& error) {
        std::fprintf(stderr, "queuecore-demo: %s\n", error.what());
        return 1;
    }
}
