#include "page.hpp"

#include "chart.hpp"
#include "text.hpp"

#include <sstream>

namespace {

const char* const head = R"(<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>queuecore demo</title>
<style>
:root { color-scheme: light dark }
body { font: 17px/1.5 system-ui, sans-serif; max-width: 49em; margin: 2em auto; padding: 0 1em }
h1 { font-size: 1.5em } h2 { font-size: 1.2em; margin-top: 2.5em }
.warning { padding: .5em .8em; border-left: 4px solid #d97706; background: #d9770622 }
svg { display: block; width: 100%; max-width: 30em; height: auto; margin: 1.5em 0 }
table { border-collapse: collapse; font-variant-numeric: tabular-nums }
tr { border-bottom: 1px solid #8884 }
td, th { padding: .2em .5em; text-align: right; vertical-align: bottom } th:first-child { text-align: left; white-space: nowrap }
#summary { width: 100% } #summary td { white-space: nowrap }
#summary [scope=row] { font-weight: normal; white-space: normal } #summary [colspan] { padding-top: .8em; white-space: normal }
.better td:last-child { background: #2da44e33 } .worse td:last-child { background: #d9770633 }
@media (max-width: 45em) {
  table, tbody, tr, th { display: block }
  /* Six columns do not fit on a phone, so each row becomes a list. */
  .details tr:first-child, .details td:empty { display: none }
  .details tr { padding: .4em 0 } .details th { padding: 0 }
  .details td { display: flex; justify-content: space-between; gap: 1em; padding: 0 0 0 1em }
  .details td::before { content: attr(data-title); text-align: left }
  /* The summary keeps its columns, below the name of each row. */
  #summary { font-size: min(15px, 4vw) } #summary tr:first-child { font-size: .9em }
  #summary tr { display: grid; grid-template-columns: repeat(3, minmax(0, 5fr)) minmax(0, 4fr); align-items: end }
  #summary td, #summary th { padding: .1em .2em; white-space: normal } #summary th:first-child { grid-column: 1 / -1 }
}
</style>
<h1>Broker incidents, with and without queuecore</h1>
)";

std::string paragraph(const std::string& text) { return "<p>" + text + "</p>\n"; }

std::string to_html(const Table& table) {
    const auto cells = cells_of(table);
    std::string html = "<table class=\"details\">\n";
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

std::string warning_of(const Report& report) {
    return report.warning.empty() ? "" : "<p class=\"warning\"><b>Warning:</b> " + report.warning + "</p>\n";
}

std::string legend_of(const Report& report) {
    std::ostringstream html;
    for (const auto& [name, meaning] : report.legend) html << "<li><b>" << name << ":</b> " << meaning << "\n";
    return "<ul>\n" + html.str() + "</ul>\n";
}

std::string summary_of(const std::vector<Report>& reports) {
    std::ostringstream html;
    html << "<table id=\"summary\">\n<tr>";
    for (const std::string& title : summary_titles) html << "<th>" << title << "</th>";
    for (const Report& report : reports) {
        html << "\n<tr><th colspan=\"" << summary_titles.size() << "\"><a href=\"#" << report.name << "\">" << report.display_name()
             << "</a>: " << report.title << "</th>";
        for (const Finding& finding : report.findings) {
            const std::vector<std::string> cells = cells_of(finding);
            html << "\n<tr class=\"" << finding.verdict << R"("><th scope="row">)" << cells[0] << "</th>";
            for (std::size_t i = 1; i < cells.size(); ++i) html << "<td>" << cells[i] << "</td>";
        }
    }
    html << "\n</table>\n";
    for (const Report& report : reports) html << warning_of(report) << (report.summary_note.empty() ? "" : paragraph(report.summary_note));
    return html.str();
}

} // namespace

std::string to_page(const std::vector<Report>& reports) {
    std::string page = head + summary_of(reports) + paragraph(std::string(about_the_verdicts) + " " + about_the_baselines);
    for (const Report& report : reports) {
        page += "<h2 id=\"" + report.name + "\">" + report.display_name() + ": " + report.title + "</h2>\n";
        page += paragraph("<b>Conclusion:</b> " + report.conclusion);
        page += paragraph("<a href=\"" + report.url + "\">Read the incident report</a>");
        page += paragraph(report.setup) + legend_of(report) + paragraph("<b>Simulated:</b> " + report.simulated);
        if (report.line_chart) page += to_svg(*report.line_chart);
        for (const BarChart& chart : report.bar_charts) page += to_svg(chart);
        for (const Table& table : report.tables) page += paragraph(table.caption) + to_html(table);
    }
    return page + "</html>\n";
}
