#include "terminal.hpp"

#include "text.hpp"

#include <cstdio>

namespace {

constexpr std::size_t line_width = 99;

void print_paragraph(const std::string& text) {
    for (const std::string& line : wrapped(text, line_width)) std::printf("  %s\n", line.c_str());
}

void print_table(const Table& table) {
    const auto cells = cells_of(table);
    std::vector<int> widths(cells.front().size());
    for (const auto& row : cells) {
        for (std::size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], static_cast<int>(row[i].size()));
    }
    for (const auto& row : cells) {
        std::printf("    %-*s", widths[0], row[0].c_str());
        for (std::size_t i = 1; i < row.size(); ++i) std::printf("   %*s", widths[i], row[i].c_str());
        std::puts("");
    }
}

} // namespace

void print_report(const Report& report) {
    std::printf("\n%s: %s\n", report.name.c_str(), report.title.c_str());
    print_paragraph("The report: " + report.url);
    print_paragraph(report.setup);
    print_paragraph("Simulated: " + report.simulated);
    for (const Table& table : report.tables) {
        std::puts("");
        print_paragraph(table.caption);
        print_table(table);
    }
    std::puts("");
    if (!report.warning.empty()) print_paragraph("WARNING: " + report.warning);
    print_paragraph("Conclusion: " + report.conclusion);
    std::fflush(stdout);
}
