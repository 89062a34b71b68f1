// Numbers as people type them. Units may have any case, and a space before them. A text that cannot be read gives nothing.
#pragma once

#include <optional>
#include <string>

// "500", "80k", "1.5M". The result must be whole.
std::optional<double> read_count(const std::string& text);
// "512", "10kB", "64M", "1.5GiB", to the nearest byte.
std::optional<double> read_bytes(const std::string& text);
// "0.5", "100ms", "5m", "1.5h".
std::optional<double> read_seconds(const std::string& text);
