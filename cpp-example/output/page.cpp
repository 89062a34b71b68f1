#include "page.hpp"

#include "chart.hpp"
#include "text.hpp"

namespace {

const char* const head = R"(<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>queuecore demo</title>
<style>
:root { color-scheme: light dark }
body { font: 17px/1.5 system-ui, sans-serif; max-width: 46em; margin: 2em auto; padding: 0 1em }
h1 { font-size: 1.5em } h2 { font-size: 1.2em; margin-top: 2.5em }
.warning { padding: .5em .8em; border-left: 4px solid #d97706; background: #d9770622 }
svg { display: block; width: 100%; max-width: 30em; height: auto; margin: 1.5em 0 }
table { border-collapse: collapse; font-variant-numeric: tabular-nums }
tr { border-bottom: 1px solid #8884 }
td, th { padding: .2em .5em; text-align: right; vertical-align: bottom } th:first-child { text-align: left; white-space: nowrap }
/* Six columns do not fit on a phone, so each row becomes a list. */
@media (max-width: 45em) {
  table, tbody, tr, th { display: block }
  tr:first-child, td:empty { display: none }
  tr { padding: .4em 0 } td, th { padding: 0 }
  td { display: flex; justify-content: space-between; gap: 1em; padding-left: 1em }
  td::before { content: attr(data-title); text-align: left }
}
</style>
<h1>Broker incidents, with queuecore and without</h1>
)";

std::string paragraph(const std::string& text) { return "<p>" + text + "</p>\n"; }

std::string to_html(const Table& table) {
    const auto cells = cells_of(table);
    std::string html = "<table>\n";
    for (std::size_t row = 0; row < cells.size(); ++row) {
        html += "<tr>";
        for (std::size_t column = 0; column < cells[row].size(); ++column) {
            const bool is_title = row == 0 || column == 0;
            html += is_title ? "<th>" + cells[row][column] + "</th>"
                             : "<td data-title=\"" + cells[0][column] + "\">" + cells[row][column] + "</td>";
        }
        html += "\n";
    }
    return html + "</table>\n";
}

} // namespace

std::string to_page(const std::vector<Report>& reports) {
    std::string page = head + paragraph(about_the_rivals);
    for (const Report& report : reports) {
        page += "<h2>" + report.name + ": " + report.title + "</h2>\n";
        if (!report.warning.empty()) page += "<p class=\"warning\"><b>Warning:</b> " + report.warning + "</p>\n";
        page += paragraph("<b>Conclusion:</b> " + report.conclusion);
        page += paragraph("<a href=\"" + report.url + "\">The report of the incident</a>");
        page += paragraph(report.setup) + paragraph("<b>Simulated:</b> " + report.simulated);
        if (report.line_chart) page += to_svg(*report.line_chart);
        for (const BarChart& chart : report.bar_charts) page += to_svg(chart);
        for (const Table& table : report.tables) page += paragraph(table.caption) + to_html(table);
    }
    return page + "</html>\n";
}
