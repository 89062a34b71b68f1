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
            return "\"" + text + "\" is not in the range from " + short_decimal(least) + " to " + short_decimal(most) + kind.unit;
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
    CLI::App* command = app.add_subcommand("history", "BlazingMQ's cleanup of old message IDs falls behind");
    add_count(*command, "--rate", settings.rate, 1e7, "Messages a second");
    add_time(*command, "--stall", settings.stall, 0, "How long the dispatcher stalls, once");
    add_time(*command, "--duration", settings.duration, 1, "How long the run is on the simulated clock");
    add_time(*command, "--window", settings.window, 0.001, "How long an ID is remembered");
    return command;
}

CLI::App* add_usage(CLI::App& app, UsageSettings& settings) {
    CLI::App* command = app.add_subcommand("usage", "ActiveMQ's threads queue on the lock of one memory counter");
    auto* threads = command->add_option("--threads", settings.threads, "The numbers of threads: one row each");
    threads->type_name(a_list.type_name)->default_str("1,8,32,64")->delimiter(',')->allow_extra_args(false)->transform(between(1, 4096));
    return command;
}

CLI::App* add_cursor(CLI::App& app, CursorSettings& settings) {
    CLI::App* command = app.add_subcommand("cursor", "A stored queue loads one message at a time, or starves");
    command->alias("group");
    add_count(*command, "--queues", settings.queues, 1e5, "Busy queues that share the limit");
    add_size(*command, "--limit", settings.limit, 1e12,
             "The broker's memory limit. The backlog is six times that, and at least a message for each queue");
    add_count(*command, "--page", settings.page, 65'536, "The most messages of one read");
    add_size(*command, "--message-size", settings.message_size, 1e8, "The size of each message");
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

// In "--threads 1 8", the 8 was hardly meant as a folder. But scripts do put one there, so this is no error.
void point_out_folder_after_value(const std::string& folder, const JoinedWords& typed) {
    const auto value = typed.after_values.find(folder);
    if (value == typed.after_values.end() || folder[0] == '.' || folder[0] == '/') return;
    std::cerr << "queuecore-demo: \"" << folder << "\" is the folder for the page, and no part of \"" << value->second
              << "\". If you meant a folder, write ./" << folder << " to hide this note.\n";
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
    throw CLI::ValidationError(not_an_incident(folder) + "\nFor a new folder of that name, write ./" + folder);
}

void refuse_surplus(const std::vector<std::string>& words, const std::string& folder, const JoinedWords& typed) {
    for (const std::string& word : words) {
        if (word == "--") continue;
        if (word[0] != '-') {
            std::string message = not_an_incident(word);
            if (typed.after_values.count(word) > 0) message += "\nNor is it a unit for " + typed.after_values.at(word);
            throw CLI::ValidationError(message.append("\nThe folder is already ").append(folder));
        }
        throw CLI::ValidationError(word + " is not an option here. An incident's options follow its name. " + the_incidents);
    }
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
    CLI::App app("Replays three incidents of message brokers, with queuecore and with our reimplementations of its rivals.\n"
                 "Without a subcommand it replays all three, in about half a minute.\n",
                 "queuecore-demo");
    app.option_defaults()->always_capture_default();
    app.set_help_flag();
    app.set_help_all_flag("-h,--help", "Show this help");
    app.set_version_flag("--version", "queuecore-demo " + library_version(), "Show the version");
    app.failure_message([](const CLI::App*, const CLI::Error& error) {
        return "queuecore-demo: " + std::string(error.what()) + "\nRun it with --help to see the options.\n";
    });
    app.footer("A COUNT is a whole number, with k for thousands or M for millions: 500, 80k, 1.5M.\n"
               "A TIME is in seconds, or has a unit: 100ms, 30s, 5m or 5min, 1.5h.\n"
               "A SIZE is in bytes, or has a unit: 10kB and 64M count in 1,000s, 4KiB and 1.5GiB in 1,024s.\n"
               "A new FOLDER whose name is nearly an incident's needs a slash: ./cursors\n"
               "So does a FOLDER named all, group, help or version, or like the unit of the number before it: ./min\n"
               "The run of BlazingMQ's report: queuecore-demo history --rate 80000 --duration 5min");
    app.fallthrough();

    Options options;
    app.add_option("FOLDER", options.folder,
                   "Where to write index.html, with charts. By default the incident's name, or \"incidents\" for all");
    app.add_option("--json", options.json_file,
                   "Also write the results to this file. With -, to standard output, and the text to standard error")
        ->type_name("FILE");
    HistorySettings history;
    UsageSettings usage;
    CursorSettings cursor;
    const CLI::App* history_command = add_history(app, history);
    const CLI::App* usage_command = add_usage(app, usage);
    const CLI::App* cursor_command = add_cursor(app, cursor);
    const CLI::App* all_command = app.add_subcommand("all", "All three incidents");
    app.allow_extras(); // for refuse_surplus. Subcommands that exist by now pass theirs up
    const JoinedWords typed = join_units({arguments + 1, arguments + count}, number_readers(app));
    try {
        app.parse(std::vector<std::string>(typed.words.rbegin(), typed.words.rend())); // CLI11 takes them from the back
        if (has_word(app, options.folder, "help")) throw CLI::CallForAllHelp();
        if (has_word(app, options.folder, "version")) throw CLI::CallForVersion(app.version(), 0);
        refuse_mistyped_incident(options.folder);
        refuse_surplus(app.remaining(true), options.folder, typed);
        if (options.folder.empty() && app.get_subcommands().empty()) {
            throw CLI::ValidationError("Name a folder or an incident. " + the_incidents);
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
