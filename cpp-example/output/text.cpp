#include "text.hpp"

#include <array>
#include <cmath>
#include <iomanip>
#include <sstream>

namespace {

// Divides the number by the factor until it is smaller than the factor, and appends the matching unit.
std::string scaled(double number, double factor, const std::array<const char*, 5>& units) {
    std::size_t unit = 0;
    for (; number >= factor && unit + 1 < units.size(); ++unit) number /= factor;
    return short_decimal(number < 10 ? std::round(number * 100) / 100 : std::round(number)) + units[unit];
}

} // namespace

std::string with_commas(double number, int decimals) {
    std::ostringstream stream;
    stream << std::fixed << std::setprecision(decimals) << number;
    std::string text = stream.str();
    for (std::size_t end = std::min(text.find('.'), text.size()); end > 3; end -= 3) text.insert(end - 3, ",");
    return text;
}

std::string short_decimal(double number) {
    std::string text = with_commas(number, 6);
    text.erase(text.find_last_not_of('0') + 1);
    if (text.back() == '.') text.pop_back();
    return text;
}

std::string short_number(double number) { return scaled(number, 1000, {"", " k", " M", " G", " T"}); }

std::string size_text(double bytes) { return scaled(bytes, 1024, {" bytes", " KiB", " MiB", " GiB", " TiB"}); }

std::string count_of(double count, const std::string& thing) { return with_commas(count) + " " + thing + (count == 1 ? "" : "s"); }

std::string listed(const std::vector<std::string>& items, const std::string& before_last) {
    std::string text;
    for (std::size_t i = 0; i < items.size(); ++i) text += (i == 0 ? "" : i + 1 == items.size() ? before_last : ", ") + items[i];
    return text;
}

std::vector<std::string> wrapped(const std::string& text, std::size_t width) {
    std::vector<std::string> lines;
    std::istringstream words(text);
    for (std::string word; words >> word;) {
        if (lines.empty() || lines.back().size() + 1 + word.size() > width) {
            lines.push_back(word);
        } else {
            lines.back() += " " + word;
        }
    }
    return lines;
}

std::vector<std::vector<std::string>> cells_of(const Table& table) {
    std::vector<std::vector<std::string>> cells{{""}};
    for (const Column& column : table.columns) cells.back().push_back(column.title);
    for (const Row& row : table.rows) {
        cells.push_back({row.label.name});
        for (std::size_t i = 0; i < row.values.size(); ++i) {
            const std::optional<double> value = row.values[i];
            cells.back().push_back(value ? with_commas(*value, table.columns[i].decimals) : "");
        }
    }
    return cells;
}

std::vector<std::string> cells_of(const Finding& finding) {
    return {finding.measure, finding.incident, finding.fix, finding.queuecore, finding.verdict};
}
