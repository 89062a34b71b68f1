#include "json.hpp"

#include <nlohmann/json.hpp>

#include <cmath>

namespace {

using Json = nlohmann::ordered_json;

// Counts are written without decimals.
Json number(double value) { return value == std::floor(value) ? Json(std::llround(value)) : Json(value); }

Json rows_of(const Table& table) {
    Json rows;
    for (const Row& row : table.rows) {
        for (std::size_t i = 0; i < row.values.size(); ++i) {
            if (const auto value = row.values[i]) rows[row.label.key][table.columns[i].key] = number(*value);
        }
    }
    return rows;
}

} // namespace

std::string to_json(const std::vector<Report>& reports) {
    Json all;
    for (const Report& report : reports) {
        Json& part = all[report.name];
        part["simulated"] = report.simulated;
        part["rivals"] = about_the_baselines;
        for (const auto& [name, value] : report.settings) part["settings"][name] = number(value);
        part["report"] = report.url;
        part["conclusion"] = report.conclusion;
        if (!report.warning.empty()) part["warning"] = report.warning;
        for (const auto& [name, value] : report.disturbance) part["disturbance"][name] = number(value);
        if (report.repeated_rounds) part["repeated_rounds"] = *report.repeated_rounds;
        for (const Table& table : report.tables) part["tables"][table.key] = rows_of(table);
    }
    return all.dump(2) + "\n";
}
