// Writes results so that an interrupted run leaves existing files intact. The first two functions throw if the file
// cannot be written.
#pragma once

#include <string>

// Checks the path without changing an existing file or leaving a new one behind.
void require_writable(const std::string& path);
// Signals such as Ctrl-C are deferred until the file is complete. No other thread may be running.
void write_file(const std::string& path, const std::string& text);

// The file need not exist yet. Returns false if either path is empty or cannot be resolved.
bool is_same_file(const std::string& first, const std::string& second);
