// The command line.
#pragma once

#include "cursor/incident.hpp"
#include "history/incident.hpp"
#include "usage/incident.hpp"

#include <optional>
#include <string>

struct Options {
    std::string folder;
    std::string json_file; // empty: none
    bool prints_json = false;
    // The incidents to replay.
    std::optional<HistorySettings> history;
    std::optional<UsageSettings> usage;
    std::optional<CursorSettings> cursor;
};

// Ends the program after --help, and with status 2 after a message about a wrong argument.
Options parse_options(int count, char** arguments);
