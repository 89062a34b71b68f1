#include "options.hpp"

#include "output/text.hpp"

#include <CLI/CLI.hpp>
#include <queuecore.h>

#include <map>
#include <regex>
#include <set>

#include <unistd.h>

namespace {

const std::string the_incidents = "The incidents are history, usage and cursor.";

CLI::Validator matches(const char* pattern, const std::string& expected) {
    const auto check = [=](const std::string& text) {
        return std::regex_match(text, std::regex(pattern)) ? "" : "\"" + text + "\" is not " + expected;
    };
    return {check, ""};
}

// CLI11 alone would read "010" as octal, "MiB" as 1 MiB, and a negative number modulo 2^64.
constexpr const char* whole_number = "(0|[1-9][0-9]*) ?[a-zA-Z]*";
// After applying a unit to a double, CLI11 keeps only six digits. Its range check accepts "nan".
constexpr const char* time_span = R"([0-9]+(\.[0-9]+)?|[0-9]{1,6} ?[a-zA-Z]+)";

// Checks the syntax, applies the unit, and checks the range. CLI11 runs the last transform first.
template <typename Number>
CLI::Option* add_number(CLI::App& command, const std::string& name, Number& number, const std::string& help, const CLI::Validator& syntax,
                        const CLI::Validator& units, const CLI::Validator& range) {
    return command.add_option(name, number, help)->transform(units.description(""))->transform(syntax)->check(range.description(""));
}

template <typename Number>
CLI::Option* add_count(CLI::App& command, const std::string& name, Number& count, std::uint64_t most, const std::string& help) {
    const std::map<std::string, std::uint64_t> units{{"k", 1000}, {"m", 1'000'000}};
    const auto syntax = matches(whole_number, "a whole number without leading zeros, such as 500, 80k or 2M");
    return add_number(command, name, count, help, syntax, CLI::AsNumberWithUnit(units), CLI::Range(std::uint64_t{1}, most))
        ->type_name("COUNT");
}

void add_time(CLI::App& command, const std::string& name, double& seconds, double least, const std::string& help) {
    const std::map<std::string, double> units{{"ms", 0.001}, {"s", 1}, {"m", 60}, {"min", 60}, {"h", 3600}};
    const auto syntax = matches(time_span, "a number of seconds, such as 0.5, or up to six digits and a unit, such as 100ms or 90min");
    add_number(command, name, seconds, help, syntax, CLI::AsNumberWithUnit(units), CLI::Range(least, 86'400.0))->type_name("TIME");
}

void add_size(CLI::App& command, const std::string& name, std::uint64_t& bytes, std::uint64_t most, const std::string& help) {
    const auto syntax = matches(whole_number, "a whole number without leading zeros, such as 512, 10kB or 1536MiB");
    add_number(command, name, bytes, help, syntax, CLI::AsSizeValue(/*kb_is_1000=*/true), CLI::Range(std::uint64_t{64}, most))
        ->type_name("SIZE");
}

CLI::App* add_history(CLI::App& app, HistorySettings& settings) {
    CLI::App* command = app.add_subcommand("history", "Deduplication: BlazingMQ's cleanup of expired message IDs falls behind");
    add_count(*command, "--rate", settings.rate, 10'000'000, "Messages published per second");
    add_time(*command, "--stall", settings.stall, 0, "Length of the dispatcher's single stall");
    add_time(*command, "--duration", settings.duration, 1, "Length of the run, in simulated time");
    add_time(*command, "--window", settings.window, 0.001, "Deduplication window: how long an ID is remembered");
    return command;
}

CLI::App* add_usage(CLI::App& app, UsageSettings& settings) {
    CLI::App* command = app.add_subcommand("usage", "Memory tracker: ActiveMQ's threads contend for a single lock");
    auto* threads = add_count(*command, "--threads", settings.threads, 4096, "Thread counts to measure, separated by commas");
    threads->type_name("LIST")->default_str("1,8,32,64")->delimiter(',')->allow_extra_args(false);
    return command;
}

CLI::App* add_cursor(CLI::App& app, CursorSettings& settings) {
    CLI::App* command = app.add_subcommand("cursor", "Paging: ActiveMQ reads a backlog one message at a time, or starves the queue");
    command->alias("group");
    add_count(*command, "--queues", settings.queues, 100'000, "Number of active queues that share the memory limit");
    add_size(*command, "--limit", settings.limit, 1'000'000'000'000,
             "The broker's memory limit. The backlog is six times as large,\nwith at least one message per queue");
    add_count(*command, "--page", settings.page, 65'536, "Page size: maximum number of messages per store read");
    add_size(*command, "--message-size", settings.message_size, 100'000'000, "Size of each message");
    return command;
}

void require_memory(const std::string& options, double bytes) {
    const double memory = static_cast<double>(sysconf(_SC_PHYS_PAGES)) * static_cast<double>(sysconf(_SC_PAGESIZE));
    if (bytes > memory) {
        throw CLI::ValidationError(options,
                                   "the run may require " + size_text(bytes) + " of memory, but this machine has " + size_text(memory));
    }
}

// Checks the constraints that no single option's validator can check.
void check_together(const HistorySettings& history, const UsageSettings& usage, const CursorSettings& cursor) {
    const std::set<int> different(usage.threads.begin(), usage.threads.end());
    if (different.size() < usage.threads.size()) throw CLI::ValidationError("--threads", "each thread count may appear only once");
    if (history.stall >= history.duration / 2) throw CLI::ValidationError("--stall", "must be less than half of --duration");
    if (cursor.message_size > cursor.limit / 10) throw CLI::ValidationError("--message-size", "must be at most a tenth of --limit");
    require_memory("--rate and --duration", history.most_bytes());
    require_memory("--limit, --page, --queues and --message-size", cursor.most_bytes());
}

std::string library_version() {
    const std::uint32_t version = qc_version();
    return std::to_string(version >> 16) + "." + std::to_string(version >> 8 & 0xff) + "." + std::to_string(version & 0xff);
}

} // namespace

Options parse_options(int count, char** arguments) {
    CLI::App app("Replays three message broker incidents, comparing queuecore with our reimplementations of the\n"
                 "original design (\"before\") and of the fix in the incident report (\"proposed fix\").\n"
                 "Given only a DIRECTORY, it replays all three, which takes about half a minute.\n",
                 "queuecore-demo");
    app.option_defaults()->always_capture_default();
    app.set_help_flag();
    app.set_help_all_flag("-h,--help", "Show this help");
    app.set_version_flag("--version", "queuecore-demo " + library_version(), "Show the version");
    app.failure_message([](const CLI::App*, const CLI::Error& error) {
        return "queuecore-demo: " + std::string(error.what()) + "\nRun with --help to see the options.\n";
    });
    app.footer("A COUNT is a whole number, with k for thousands or M for millions: 500, 80k, 2M.\n"
               "A TIME is a number of seconds (0.5), or a whole number with a unit: 100ms, 30s, 5m or 5min, 2h.\n"
               "A SIZE is a whole number of bytes, or of a decimal unit (10kB, 64M) or a binary one (4KiB, 2GiB).\n\n"
               "To replay the workload in BlazingMQ's report: queuecore-demo history --rate 80000 --duration 5min");
    app.fallthrough();

    Options options;
    // If any word could be the directory, so would a mistyped incident, or the unit in "--duration 2 min".
    app.add_option("DIRECTORY", options.folder,
                   "Output directory for index.html, the page with charts, such as ./out.\n"
                   "Defaults to the incident's name, or to \"incidents\" for all three")
        ->check(matches(R"(\.\.?|\.{0,2}/.*)", "an incident or a path. " + the_incidents +
                                                   "\nStart a directory with ./ or /, and write a unit without a space, as in 2min."));
    app.add_option("--json", options.json_file,
                   "Also write the results as JSON. If FILE is -, the JSON goes to\nstandard output and the text to standard error")
        ->type_name("FILE")
        ->check(matches("-|[^-].*", "a file name")); // CLI11 would take the next option for it
    HistorySettings history;
    UsageSettings usage;
    CursorSettings cursor;
    const CLI::App* history_command = add_history(app, history);
    const CLI::App* usage_command = add_usage(app, usage);
    const CLI::App* cursor_command = add_cursor(app, cursor);
    const CLI::App* all_command = app.add_subcommand("all", "Replay all three incidents");
    try {
        app.parse(count, arguments);
        if (options.folder.empty() && app.get_subcommands().empty()) {
            throw CLI::ValidationError("Specify an output directory or an incident. " + the_incidents);
        }
        check_together(history, usage, cursor);
    } catch (const CLI::ParseError& error) {
        std::exit(app.exit(error) == 0 ? 0 : 2);
    }

    const bool wants_all = app.get_subcommands().empty() || all_command->parsed();
    if (options.folder.empty()) options.folder = wants_all ? "incidents" : app.get_subcommands().front()->get_name();
    options.prints_json = options.json_file == "-";
    if (options.prints_json) options.json_file.clear();
    if (wants_all || history_command->parsed()) options.history = history;
    if (wants_all || usage_command->parsed()) options.usage = usage;
    if (wants_all || cursor_command->parsed()) options.cursor = cursor;
    return options;
}
