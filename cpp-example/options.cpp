#include "options.hpp"

#include "arguments/near_miss.hpp"
#include "arguments/numbers.hpp"
#include "arguments/split_values.hpp"
#include "output/text.hpp"

#include <CLI/CLI.hpp>
#include <queuecore.h>

#include <algorithm>
#include <filesystem>
#include <iomanip>
#include <iostream>
#include <limits>
#include <set>
#include <sstream>

#include <unistd.h>

namespace {

// A kind of value, and what an error says about it.
struct Kind {
    std::optional<double> (*read)(const std::string&);
    const char* type_name;
    const char* examples;
    const char* unit;
};

const Kind a_count{read_count, "COUNT", "a whole number such as 500, 80k or 1.5M", ""};
const Kind a_list{read_count, "LIST", a_count.examples, ""};
const Kind a_size{read_bytes, "SIZE", "a size such as 512, 10kB or 1.5GiB", " bytes"};
const Kind a_time{read_seconds, "TIME", "a time such as 0.5, 100ms, 30s, 5m or 1h", " seconds"};

// Replaces the text by a plain number, which CLI11 then stores.
CLI::Validator between(double least, double most, const Kind& kind = a_count) {
    const auto convert = [=](std::string& text) {
        const std::optional<double> value = kind.read(text);
        if (!value) return "\"" + text + "\" is not " + kind.examples;
        if (*value < least || *value > most) {
            return "\"" + text + "\" is outside the range " + short_decimal(least) + " to " + short_decimal(most) + kind.unit;
        }
        std::ostringstream plain;
        plain << std::setprecision(std::numeric_limits<double>::digits10) << *value;
        text = plain.str();
        return std::string();
    };
    return {convert, ""};
}

template <typename Number>
void add_count(CLI::App& command, const std::string& name, Number& count, double most, const std::string& help) {
    command.add_option(name, count, help)->type_name(a_count.type_name)->transform(between(1, most));
}

void add_time(CLI::App& command, const std::string& name, double& seconds, double least, const std::string& help) {
    command.add_option(name, seconds, help)->type_name(a_time.type_name)->transform(between(least, 86'400, a_time));
}

void add_size(CLI::App& command, const std::string& name, std::uint64_t& bytes, double most, const std::string& help) {
    command.add_option(name, bytes, help)->type_name(a_size.type_name)->transform(between(64, most, a_size));
}

CLI::App* add_history(CLI::App& app, HistorySettings& settings) {
    CLI::App* command = app.add_subcommand("history", "Deduplication: BlazingMQ's cleanup of expired message IDs falls behind");
    add_count(*command, "--rate", settings.rate, 1e7, "Messages published per second");
    add_time(*command, "--stall", settings.stall, 0, "Length of the dispatcher's single stall");
    add_time(*command, "--duration", settings.duration, 1, "Length of the run, in simulated time");
    add_time(*command, "--window", settings.window, 0.001, "Deduplication window: how long an ID is remembered");
    return command;
}

CLI::App* add_usage(CLI::App& app, UsageSettings& settings) {
    CLI::App* command = app.add_subcommand("usage", "Memory tracker: ActiveMQ's threads contend for a single lock");
    auto* threads = command->add_option("--threads", settings.threads, "Thread counts to measure, separated by commas");
    threads->type_name(a_list.type_name)->default_str("1,8,32,64")->delimiter(',')->allow_extra_args(false)->transform(between(1, 4096));
    return command;
}

CLI::App* add_cursor(CLI::App& app, CursorSettings& settings) {
    CLI::App* command = app.add_subcommand("cursor", "Paging: ActiveMQ reads a backlog one message at a time, or starves the queue");
    command->alias("group");
    add_count(*command, "--queues", settings.queues, 1e5, "Number of active queues that share the memory limit");
    add_size(*command, "--limit", settings.limit, 1e12,
             "The broker's memory limit. The backlog is six times as large,\nwith at least one message per queue");
    add_count(*command, "--page", settings.page, 65'536, "Page size: maximum number of messages per store read");
    add_size(*command, "--message-size", settings.message_size, 1e8, "Size of each message");
    return command;
}

NumberReaders number_readers(const CLI::App& app) {
    NumberReaders readers;
    for (const CLI::App* command : app.get_subcommands({})) {
        for (const CLI::Option* option : command->get_options()) {
            for (const Kind& kind : {a_count, a_list, a_size, a_time}) {
                if (option->get_type_name() == kind.type_name) readers[option->get_name()] = kind.read;
            }
        }
    }
    return readers;
}

// In "--threads 1 8", the 8 was hardly meant as a folder. But the folder may come anywhere, so this is no error.
void point_out_folder_after_value(const std::string& folder, const JoinedWords& typed) {
    const auto value = typed.after_values.find(folder);
    if (value == typed.after_values.end() || folder[0] == '.' || folder[0] == '/') return;
    std::cerr << "queuecore-demo: using \"" << folder << "\" as the output directory, not as part of \"" << value->second
              << "\". If that is what you meant, write ./" << folder << " to hide this note.\n";
}

const std::string the_incidents = "The incidents are history, usage and cursor.";

std::optional<std::string> meant_incident(const std::string& word) {
    for (const char* name : {"history", "usage", "cursor"}) {
        if (is_near_miss(word, name)) return name;
    }
    // Near misses of these short words would be common names of folders.
    const std::string lower = CLI::ignore_case(word);
    if (lower == "all") return "all";
    if (lower == "group" || lower == "groups") return "cursor";
    return std::nullopt;
}

std::string not_an_incident(const std::string& word) {
    const auto meant = meant_incident(word);
    return "\"" + word + "\" is not an incident. " + (meant ? "Did you mean " + *meant + "? " : "") + the_incidents;
}

// Any other word may name a new folder.
void refuse_mistyped_incident(const std::string& folder) {
    std::error_code ignored;
    const auto meant = meant_incident(folder);
    if (!meant || meant == folder || std::filesystem::is_directory(folder, ignored)) return;
    throw CLI::ValidationError(not_an_incident(folder) + "\nTo create an output directory with that name, write ./" + folder);
}

void refuse_surplus(const std::vector<std::string>& words, const std::string& folder, const JoinedWords& typed) {
    for (const std::string& word : words) {
        if (word == "--") continue;
        if (word[0] != '-') {
            std::string message = not_an_incident(word);
            if (typed.after_values.count(word) > 0) message += "\nIt is also not a valid unit for " + typed.after_values.at(word);
            throw CLI::ValidationError(message.append("\nThe output directory is already set to ").append(folder));
        }
        throw CLI::ValidationError(word + " is not a valid option here. Put each incident's options after its name. " + the_incidents);
    }
}

void require_memory(const std::string& options, double bytes) {
    const double memory = static_cast<double>(sysconf(_SC_PHYS_PAGES)) * static_cast<double>(sysconf(_SC_PAGESIZE));
    if (bytes > memory) {
        throw CLI::ValidationError(options,
                                   "the run may require " + size_text(bytes) + " of memory, but this machine has " + size_text(memory));
    }
}

// What no value shows by itself.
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

// Whether a word stands where a folder could. After `make demo ARGS=word`, it follows the folder.
bool has_word(const CLI::App& app, const std::string& folder, const std::string& word) {
    const std::vector<std::string> surplus = app.remaining(true);
    return folder == word || std::find(surplus.begin(), surplus.end(), word) != surplus.end();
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
    app.footer("A COUNT is a whole number, with k for thousands or M for millions: 500, 80k, 1.5M.\n"
               "A TIME is in seconds unless it has a unit: 100ms, 30s, 5m or 5min, 1.5h.\n"
               "A SIZE is in bytes unless it has a decimal unit (10kB, 64M) or a binary one (4KiB, 1.5GiB).\n\n"
               "Write DIRECTORY as a path if it could be mistaken for a misspelled incident (./cursors),\n"
               "a command (./all, ./group, ./help, ./version) or the unit of the preceding number (./min).\n\n"
               "To replay the workload in BlazingMQ's report: queuecore-demo history --rate 80000 --duration 5min");
    app.fallthrough();

    Options options;
    app.add_option(
        "DIRECTORY", options.folder,
        "Output directory for index.html, the page with charts.\nDefaults to the incident's name, or to \"incidents\" for all three");
    app.add_option("--json", options.json_file,
                   "Also write the results as JSON. If FILE is -, the JSON goes to\nstandard output and the text to standard error")
        ->type_name("FILE");
    HistorySettings history;
    UsageSettings usage;
    CursorSettings cursor;
    const CLI::App* history_command = add_history(app, history);
    const CLI::App* usage_command = add_usage(app, usage);
    const CLI::App* cursor_command = add_cursor(app, cursor);
    const CLI::App* all_command = app.add_subcommand("all", "Replay all three incidents");
    app.allow_extras(); // for refuse_surplus. Subcommands that exist by now pass theirs up
    const JoinedWords typed = join_units({arguments + 1, arguments + count}, number_readers(app));
    try {
        app.parse(std::vector<std::string>(typed.words.rbegin(), typed.words.rend())); // CLI11 takes them from the back
        if (has_word(app, options.folder, "help")) throw CLI::CallForAllHelp();
        if (has_word(app, options.folder, "version")) throw CLI::CallForVersion(app.version(), 0);
        refuse_mistyped_incident(options.folder);
        refuse_surplus(app.remaining(true), options.folder, typed);
        if (options.folder.empty() && app.get_subcommands().empty()) {
            throw CLI::ValidationError("Specify an output directory or an incident. " + the_incidents);
        }
        check_together(history, usage, cursor);
    } catch (const CLI::ParseError& error) {
        std::exit(app.exit(error) == 0 ? 0 : 2);
    }

    point_out_folder_after_value(options.folder, typed);
    const bool wants_all = app.get_subcommands().empty() || all_command->parsed();
    if (options.folder.empty()) options.folder = wants_all ? "incidents" : app.get_subcommands().front()->get_name();
    options.prints_json = options.json_file == "-";
    if (options.prints_json) options.json_file.clear();
    if (wants_all || history_command->parsed()) options.history = history;
    if (wants_all || usage_command->parsed()) options.usage = usage;
    if (wants_all || cursor_command->parsed()) options.cursor = cursor;
    return options;
}
