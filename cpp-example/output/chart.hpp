// Draws charts that follow the reader's light or dark mode. queuecore is blue.
#pragma once

#include "../report.hpp"

std::string to_svg(const LineChart& chart);
std::string to_svg(const BarChart& chart);
