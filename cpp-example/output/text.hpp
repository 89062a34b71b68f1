// Formats numbers, paragraphs and tables as text.
#pragma once

#include "../report.hpp"

#include <string>

// Formats 1234567.8 as "1,234,568".
std::string with_commas(double number, int decimals = 0);
// Formats a number with up to six decimals and no trailing zeros, such as "0.1".
std::string short_decimal(double number);
// Formats 1234567 as "1.2 M".
std::string short_number(double number);
// Formats 16777216 as "16 MiB".
std::string size_text(double bytes);
// Formats a count with its noun, such as "1 queue" or "2 queues".
std::string count_of(double count, const std::string& thing);
// Joins items as in "a, b and c".
std::string listed(const std::vector<std::string>& items, const std::string& before_last = " and ");
// Wraps text at the given width. A longer word is not split.
std::vector<std::string> wrapped(const std::string& text, std::size_t width);

// The text of each cell, row by row. The first row has the titles, and the first column the names.
std::vector<std::vector<std::string>> cells_of(const Table& table);

// The titles of the summary's columns, and the cells of one of its rows.
inline const std::vector<std::string> summary_titles{"", before_label, fix_label, "queuecore", "verdict"};
std::vector<std::string> cells_of(const Finding& finding);
