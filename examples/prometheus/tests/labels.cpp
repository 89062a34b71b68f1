// Checks that distinct names get distinct labels, and prints a series for each name, for promtool to parse.
#include "../exporter.hpp"
#include "../../../tests/harness/check.h"

#include <iostream>
#include <set>

using namespace example;

int main() {
    std::map<std::string, int> names;
    const std::string pieces[] = {"", "?", "\\", "\"", "\n", "n", "FC", "\xFC", "\x80", "\xEF", "\xBF\xBD", "\uFFFD"};
    for (const std::string& first : pieces) {
        for (const std::string& second : pieces) {
            for (const std::string& third : pieces) names[std::string(first).append(second).append(third)] = 1;
        }
    }
    for (int byte = 0; byte < 256; ++byte) names[std::string(1, static_cast<char>(byte))] = 1;
    // Truncated, overlong, a surrogate, and beyond Unicode.
    for (const char* name : {"\xE6\xB3", "\xC0\xAF", "\xE0\x80\xAF", "\xED\xA0\x80", "\xF4\x90\x80\x80"}) names[name] = 1;
    // A client may also choose a name that looks like the label of another.
    for (const auto& [name, value] : std::map(names)) names[escaped(name)] = value;

    std::set<std::string> labels;
    for (const auto& name : names) labels.insert(escaped(name.first));
    CHECK_EQUAL(labels.size(), names.size());

    CHECK(escaped("Grüße 注文 \xF0\x9F\x93\xA6 %FC?") == "Grüße 注文 \xF0\x9F\x93\xA6 %FC?");
    CHECK(escaped("\"\\xFC\n") == R"(\"\\xFC\n)");
    CHECK(escaped("gr\xFCn") == "gr\uFFFDFCn");
    Metrics<int>{std::cout, "queue", names}.write("gauge", "exists", [](int value) { return value; }, "Always 1.");
}
