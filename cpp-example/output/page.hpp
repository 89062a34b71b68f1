// Formats the reports as one HTML page with charts.
#pragma once

#include "../report.hpp"

std::string to_page(const std::vector<Report>& reports);
