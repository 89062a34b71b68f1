#include "chart.hpp"

#include "text.hpp"

#include <algorithm>
#include <cmath>
#include <sstream>

namespace {

// The chart is narrow enough to stay readable when a phone scales it down.
constexpr double width = 420, line_height = 18;
constexpr std::size_t letters_of_a_caption_line = 44;

const char* const style = R"(<style>
text { font: 14px system-ui, sans-serif; fill: #444 } path { fill: none }
.grid { stroke: #ddd } .event { stroke: #888; stroke-dasharray: 4 }
.incident { stroke: #c2570c } .other { stroke: #aaa } .fix { stroke: #555 } .own { stroke: #0969da }
@media (prefers-color-scheme: dark) {
  text { fill: #bbb } .grid { stroke: #444 }
  .incident { stroke: #f0883e } .other { stroke: #666 } .fix { stroke: #ccc } .own { stroke: #58a6ff }
}
</style>
)";

// A baseline has the same colour in all charts.
std::string colour(const std::string& name, bool is_own) {
    if (is_own) return "own";
    if (name.find(before_label) != std::string::npos) return "incident";
    return name.find(fix_label) != std::string::npos ? "fix" : "other";
}

class Svg {
  public:
    Svg(const std::string& caption, double height) {
        svg_ << R"(<svg xmlns="http://www.w3.org/2000/svg" role="img" viewBox="0 0 )" << width << ' ' << height << "\">\n"
             << "<title>" << caption << "</title>\n"
             << style;
        double y = 15;
        for (const std::string& line : wrapped(caption, letters_of_a_caption_line)) {
            text(0, y, R"(<tspan font-weight="bold">)" + line + "</tspan>");
            y += line_height;
        }
    }

    void text(double x, double y, const std::string& words, const char* anchor = "start") {
        svg_ << "<text x=\"" << x << "\" y=\"" << y << "\" text-anchor=\"" << anchor << "\">" << words << "</text>\n";
    }

    void line(const std::string& kind, double thickness, const std::vector<std::pair<double, double>>& points) {
        svg_ << "<path class=\"" << kind << "\" stroke-width=\"" << thickness << "\" d=\"M";
        for (const auto& [x, y] : points) svg_ << x << ' ' << y << ' ';
        svg_ << "\"/>\n";
    }

    std::string finish() const { return svg_.str() + "</svg>\n"; }

  private:
    std::ostringstream svg_;
};

// An axis that starts at 0, with at most five steps of 1, 2 or 5 times a power of ten.
struct Axis {
    explicit Axis(double highest) {
        highest = std::max(highest, 1.0);
        const double power = std::pow(10, std::floor(std::log10(highest / 5)));
        for (const double factor : {10, 5, 2, 1}) {
            if (highest / (power * factor) <= 5) step = power * factor;
        }
        steps = static_cast<int>(std::ceil(highest / step));
    }
    double part(double value) const { return value / (step * steps); }

    double step = 1;
    int steps;
};

} // namespace

std::string to_svg(const LineChart& chart) {
    constexpr double height = 320, left = 58, right = width - 32, top = 95, bottom = height - 45;
    double last_second = 0, highest = 0;
    for (const Line& line : chart.lines) {
        for (const auto& [second, value] : line.points) {
            last_second = std::max(last_second, second);
            highest = std::max(highest, value);
        }
    }
    const Axis across(last_second), up(highest);
    const auto to_x = [&](double second) { return left + (right - left) * across.part(second); };
    const auto to_y = [&](double value) { return bottom - (bottom - top) * up.part(value); };

    Svg svg(chart.caption, height);
    for (int i = 0; i <= up.steps; ++i) {
        svg.line("grid", 1, {{left, to_y(i * up.step)}, {right, to_y(i * up.step)}});
        svg.text(left - 8, to_y(i * up.step) + 5, short_number(i * up.step), "end");
    }
    for (int i = 0; i <= across.steps; ++i) svg.text(to_x(i * across.step), bottom + 20, short_decimal(i * across.step), "middle");
    svg.text(right, height - 5, "seconds", "end");
    svg.line("event", 1, {{to_x(chart.event_second), bottom}, {to_x(chart.event_second), top}});
    svg.text(to_x(chart.event_second), top - 6, chart.event);

    const std::size_t count = chart.lines.size();
    for (std::size_t i = 0; i < count; ++i) {
        // The first lines are thicker, so that they can be seen behind the others.
        const double thickness = 1.5 * static_cast<double>(count - i) + 0.5;
        std::vector<std::pair<double, double>> points;
        for (const auto& [second, value] : chart.lines[i].points) points.emplace_back(to_x(second), to_y(value));
        const std::string kind = colour(chart.lines[i].name, i + 1 == count);
        svg.line(kind, thickness, points);
        const double x = i % 2 == 0 ? 0 : width / 2, y = i < 2 ? 38 : 58;
        svg.line(kind, thickness, {{x, y}, {x + 20, y}});
        svg.text(x + 26, y + 5, chart.lines[i].name);
    }
    return svg.finish();
}

std::string to_svg(const BarChart& chart) {
    constexpr double left = 205, longest_bar = width - left - 60, bar_step = 24, group_gap = 10;
    const double top = 22 + line_height * static_cast<double>(wrapped(chart.caption, letters_of_a_caption_line).size());
    double highest = 0, height = top;
    for (const auto& group : chart.groups) {
        for (const Bar& bar : group) highest = std::max(highest, bar.value);
        height += bar_step * static_cast<double>(group.size()) + group_gap;
    }
    Svg svg(chart.caption, height - bar_step + 4);
    double y = top;
    for (const auto& group : chart.groups) {
        for (std::size_t i = 0; i < group.size(); ++i, y += bar_step) {
            const double end = group[i].value > 0 ? left + std::max(longest_bar * group[i].value / highest, 1.0) : left;
            svg.text(0, y + 5, group[i].name);
            svg.line(colour(group[i].name, i + 1 == group.size()), 18, {{left, y}, {end, y}});
            svg.text(end + 6, y + 5, short_number(group[i].value));
        }
        y += group_gap;
    }
    return svg.finish();
}
