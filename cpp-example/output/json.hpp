// Formats the reports as JSON, for other programs:
// {"history": {"settings": {...}, "tables": {"maps": {"queuecore": {"most_ids": ...}}}}}
#pragma once

#include "../report.hpp"

std::string to_json(const std::vector<Report>& reports);
