#include "terminal.hpp"

#include "text.hpp"

#include <cstdio>

namespace {

constexpr std::size_t line_width = 99;

void print_paragraph(std::FILE* out, const std::string& text) {
    for (const std::string& line : wrapped(text, line_width)) std::fprintf(out, "  %s\n", line.c_str());
}

// A row of one cell is a heading, and may be wider than its column.
void print_table(std::FILE* out, const std::vector<std::vector<std::string>>& cells) {
    std::vector<int> widths(cells.front().size());
    for (const auto& row : cells) {
        if (row.size() == 1) continue;
        for (std::size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], static_cast<int>(row[i].size()));
    }
    for (const auto& row : cells) {
        std::fprintf(out, "%s%-*s", row.size() == 1 ? "  " : "    ", widths[0], row[0].c_str());
        for (std::size_t i = 1; i < row.size(); ++i) std::fprintf(out, "   %*s", widths[i], row[i].c_str());
        std::fputs("\n", out);
    }
}

} // namespace

void print_introduction(std::FILE* out) {
    for (const std::string& line : wrapped(about_the_baselines, line_width)) std::fprintf(out, "%s\n", line.c_str());
    std::fflush(out);
}

void print_report(std::FILE* out, const Report& report) {
    std::fprintf(out, "\n%s: %s\n", report.display_name().c_str(), report.title.c_str());
    print_paragraph(out, "Incident report: " + report.url);
    print_paragraph(out, report.setup);
    for (const auto& [name, meaning] : report.legend) std::fprintf(out, "    %s: %s\n", name.c_str(), meaning.c_str());
    print_paragraph(out, "Simulated: " + report.simulated);
    for (const Table& table : report.tables) {
        std::fputs("\n", out);
        print_paragraph(out, table.caption);
        print_table(out, cells_of(table));
    }
    std::fputs("\n", out);
    print_paragraph(out, "Conclusion: " + report.conclusion);
    std::fflush(out);
}

void print_summary(std::FILE* out, const std::vector<Report>& reports) {
    std::fprintf(out, "\nSummary. %s\n", about_the_verdicts);
    std::vector<std::vector<std::string>> cells{summary_titles};
    for (const Report& report : reports) {
        if (!report.warning.empty()) print_paragraph(out, "WARNING: " + report.warning);
        cells.push_back({report.display_name() + ": " + report.title});
        for (const Finding& finding : report.findings) cells.push_back(cells_of(finding));
    }
    print_table(out, cells);
    for (const Report& report : reports) print_paragraph(out, report.summary_note);
}
