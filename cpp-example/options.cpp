#include "options.hpp"

#include "output/text.hpp"

#include <CLI/CLI.hpp>

#include <map>
#include <set>

#include <unistd.h>

namespace {

// Unlike CLI::Range, it refuses "nan", and its message has no powers of ten.
CLI::Validator between(double least, double most, const std::string& unit = "") {
    const std::string range = "from " + short_decimal(least) + " to " + short_decimal(most) + unit;
    const auto check = [=](const std::string& text) {
        char* end = nullptr;
        const double value = std::strtod(text.c_str(), &end);
        // CLI11 would read 010 as 8.
        if (text.size() > 1 && text[0] == '0' && text[1] != '.') return "\"" + text + "\" must not begin with 0";
        const bool is_valid = !text.empty() && *end == '\0' && value >= least && value <= most;
        return is_valid ? std::string() : "\"" + text + "\" is not a number " + range;
    };
    return {check, ""};
}

void add_time(CLI::App& command, const std::string& name, double& seconds, double least, const std::string& help) {
    const std::map<std::string, double> units{{"ms", 0.001}, {"s", 1}, {"min", 60}, {"h", 3600}};
    auto* option = command.add_option(name, seconds, help)->type_name("TIME");
    option->transform(CLI::AsNumberWithUnit(units).description(""))->check(between(least, 86'400, " seconds"));
}

void add_size(CLI::App& command, const std::string& name, std::uint64_t& bytes, double most, const std::string& help) {
    auto* option = command.add_option(name, bytes, help)->type_name("SIZE");
    option->transform(CLI::AsSizeValue(true).description(""))->check(between(64, most, " bytes"));
}

CLI::App* add_history(CLI::App& app, HistorySettings& settings) {
    CLI::App* command = app.add_subcommand("history", "BlazingMQ's cleanup of old message IDs falls behind");
    command->add_option("--rate", settings.rate, "Messages a second")->check(between(1, 1e7));
    add_time(*command, "--stall", settings.stall, 0, "How long the dispatcher stalls, once");
    add_time(*command, "--duration", settings.duration, 1, "How long the run is on the simulated clock");
    add_time(*command, "--window", settings.window, 0.001, "How long an ID is remembered");
    return command;
}

CLI::App* add_usage(CLI::App& app, UsageSettings& settings) {
    CLI::App* command = app.add_subcommand("usage", "ActiveMQ's threads queue on the lock of one memory counter");
    auto* threads = command->add_option("--threads", settings.threads, "The numbers of threads: one row each");
    threads->type_name("LIST")->default_str("1,8,32,64")->delimiter(',')->allow_extra_args(false)->check(between(1, 4096));
    return command;
}

CLI::App* add_cursor(CLI::App& app, CursorSettings& settings) {
    CLI::App* command = app.add_subcommand("cursor", "A stored queue loads one message at a time, or starves");
    command->add_option("--queues", settings.queues, "Busy queues that share the limit")->check(between(1, 1e5));
    add_size(*command, "--limit", settings.limit, 1e12, "The broker's memory limit. The backlog is six times as large");
    command->add_option("--page", settings.page, "The most messages of one read")->check(between(1, 65'536));
    add_size(*command, "--message-size", settings.message_size, 1e8, "The size of each message");
    return command;
}

void require_memory(const std::string& options, double bytes) {
    const double memory = static_cast<double>(sysconf(_SC_PHYS_PAGES)) * static_cast<double>(sysconf(_SC_PAGESIZE));
    if (bytes > memory) {
        throw CLI::ValidationError(options, "the run may need " + size_text(bytes) + ", and this machine has " + size_text(memory));
    }
}

// What no value shows by itself.
void check_together(const HistorySettings& history, const UsageSettings& usage, const CursorSettings& cursor) {
    const std::set<int> different(usage.threads.begin(), usage.threads.end());
    if (different.size() < usage.threads.size()) throw CLI::ValidationError("--threads", "it has a number twice");
    if (history.stall >= history.duration / 2) throw CLI::ValidationError("--stall", "it must be less than half of --duration");
    if (cursor.message_size > cursor.limit / 10) throw CLI::ValidationError("--message-size", "it must be at most a tenth of --limit");
    require_memory("--rate and --duration", history.most_bytes());
    require_memory("--limit, --page, --queues and --message-size", cursor.most_bytes());
}

} // namespace

Options parse_options(int count, char** arguments) {
    CLI::App app("Replays three incidents of message brokers, with queuecore and with our reimplementations of its rivals.\n"
                 "Without a subcommand it replays all three, in about 20 seconds.\n",
                 "queuecore-demo");
    app.option_defaults()->always_capture_default();
    app.set_help_flag();
    app.set_help_all_flag("-h,--help", "Show this help");
    app.failure_message([](const CLI::App*, const CLI::Error& error) {
        return "queuecore-demo: " + std::string(error.what()) + "\nRun it with --help to see the options.\n";
    });
    app.footer("A TIME is in seconds, or has a unit: 100ms, 5min. A SIZE is in bytes, or a whole number with a unit: 10kB, 64MiB.\n"
               "The run of BlazingMQ's report: queuecore-demo history --rate 80000 --duration 5min");
    app.fallthrough();

    Options options;
    app.add_option("FOLDER", options.folder, "Where to write index.html, with charts. For a subcommand, its name by default");
    app.add_option("--json", options.json_file, "Also write the results to this file")->type_name("FILE");
    HistorySettings history;
    UsageSettings usage;
    CursorSettings cursor;
    const CLI::App* history_command = add_history(app, history);
    const CLI::App* usage_command = add_usage(app, usage);
    const CLI::App* cursor_command = add_cursor(app, cursor);
    try {
        app.parse(count, arguments);
        if (options.folder.empty() && app.get_subcommands().empty()) throw CLI::RequiredError("FOLDER or a subcommand");
        check_together(history, usage, cursor);
    } catch (const CLI::ParseError& error) {
        std::exit(app.exit(error) == 0 ? 0 : 2);
    }

    const bool wants_all = app.get_subcommands().empty();
    if (options.folder.empty()) options.folder = app.get_subcommands().front()->get_name();
    if (wants_all || history_command->parsed()) options.history = history;
    if (wants_all || usage_command->parsed()) options.usage = usage;
    if (wants_all || cursor_command->parsed()) options.cursor = cursor;
    return options;
}
