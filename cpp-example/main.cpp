// Replays three incidents, with queuecore and without. See README.md.
#include "options.hpp"
#include "output/chart.hpp"
#include "output/json.hpp"
#include "output/page.hpp"
#include "output/terminal.hpp"

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <system_error>

namespace {

void write(const std::string& path, const std::string& text, std::ios::openmode mode = std::ios::trunc) {
    std::ofstream file(path, mode);
    if (!(file << text << std::flush)) throw std::system_error(errno, std::generic_category(), "cannot write " + path);
}

void run(const Options& options) {
    const std::string page = options.folder + "/index.html";
    std::filesystem::create_directories(options.folder);
    // A wrong path should not cost the results of a long run.
    if (!options.json_file.empty()) write(options.json_file, "", std::ios::app);
    write(page, "", std::ios::app);

    std::vector<Report> reports;
    const auto add = [&](Report report) {
        print_report(report);
        if (report.line_chart) write(options.folder + "/incident.svg", to_svg(*report.line_chart));
        reports.push_back(std::move(report));
    };
    std::puts(about_the_rivals);
    std::fflush(stdout);
    if (options.history) add(replay_history(*options.history));
    if (options.usage) add(replay_usage(*options.usage));
    if (options.cursor) add(replay_cursor(*options.cursor, options.folder));

    write(page, to_page(reports));
    if (!options.json_file.empty()) write(options.json_file, to_json(reports));
    std::printf("\nWith charts: %s\n", page.c_str());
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
