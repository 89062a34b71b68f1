// Measures how fast a worker thread drains a backlog from SQLite with added latency.
#pragma once

#include <string>

// Prints a table. Returns the lowest throughput of read-ahead, relative to that of a double buffer.
double measure_slow_store(const std::string& file);
