// Parses the command line.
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

// Exits after --help, and exits with status 2 after reporting an invalid argument.
Options parse_options(int count, char** arguments);
