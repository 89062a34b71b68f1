// Formats the reports as plain text.
#pragma once

#include "../report.hpp"

#include <cstdio>

void print_introduction(std::FILE* out);
void print_report(std::FILE* out, const Report& report);
void print_summary(std::FILE* out, const std::vector<Report>& reports);
