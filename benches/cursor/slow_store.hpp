// A backlog in SQLite behind a delay, which a worker thread reads.
#pragma once

#include <string>

// Prints a table. Returns the lowest throughput of read-ahead, relative to that of a double buffer.
double measure_slow_store(const std::string& file);
