// Writes results so that an interrupted run leaves the files as they were. The first two calls throw if the file cannot be written.
#pragma once

#include <string>

// Changes nothing, and leaves no new file.
void require_writable(const std::string& path);
// Signals such as Ctrl-C wait until the file is whole. No other thread may be running.
void write_file(const std::string& path, const std::string& text);

// The file need not exist yet. False if a path is empty, or cannot be resolved.
bool is_same_file(const std::string& first, const std::string& second);
