// A report on standard output.
#pragma once

#include "../report.hpp"

void print_report(const Report& report);
