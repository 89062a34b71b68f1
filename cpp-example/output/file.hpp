// Writes results so that an interrupted run leaves the files as they were. Both calls throw if the file cannot be written.
#pragma once

#include <string>

// Changes nothing, and leaves no new file.
void require_writable(const std::string& path);
// Signals such as Ctrl-C wait until the file is whole. No other thread may be running.
void write_file(const std::string& path, const std::string& text);
