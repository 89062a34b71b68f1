// The main function of every program that includes test_case.hpp. Besides doctest's options, it accepts:
//
//   PREFIX...           Runs the tests whose names start with one of these.
//   --timeout=SECONDS   Kills the program if one test takes longer. The default is 120, and 0 turns the timeout off.
//
// Unlike doctest's own main, it fails if no test ran, or if one of several names matched nothing. doctest's timeouts
// cannot replace this one, because doctest checks them only after a test has returned.
#ifndef __clang_analyzer__ // which reports false leaks in doctest's implementation
#define DOCTEST_CONFIG_IMPLEMENT
#endif

#include "seeds.hpp"
#include "test_case.hpp"

#include <algorithm>
#include <fnmatch.h>
#include <iostream>
#include <set>
#include <sstream>
#include <vector>

namespace {

unsigned timeout_seconds = 120;
bool is_query = true; // such as --list-test-cases or --help
std::vector<std::string> started_tests;

struct StartListener : doctest::IReporter {
    explicit StartListener(const doctest::ContextOptions& /*options*/) {}

    void test_run_start() override { is_query = false; }

    // After an abort or a timeout, the last name in the output is that of the failed test.
    void test_case_start(const doctest::TestCaseData& test) override {
        std::cerr << "  " << test.m_name << '\n';
        started_tests.emplace_back(test.m_name);
        restart_timeout();
    }

    // Filters skip tests too, but a test that skips itself must not go unnoticed.
    void test_case_skipped(const doctest::TestCaseData& test) override {
        if (test.m_skip) std::cerr << "SKIPPED: " << test.m_name << '\n';
    }

    void report_query(const doctest::QueryData&) override {}
    void test_run_end(const doctest::TestRunStats&) override {}
    void test_case_reenter(const doctest::TestCaseData&) override {}
    void test_case_end(const doctest::CurrentTestCaseStats&) override {}
    void test_case_exception(const doctest::TestCaseException&) override {}
    void subcase_start(const doctest::SubcaseSignature&) override {}
    void subcase_end() override {}
    void log_assert(const doctest::AssertData&) override {}
    void log_message(const doctest::MessageData&) override {}
};
DOCTEST_REGISTER_LISTENER("start", 0, StartListener);

// Applies the arguments that doctest does not know, and returns all patterns that select tests by name.
std::vector<std::string> apply_arguments(doctest::Context& context, const std::vector<std::string>& arguments) {
    const std::set<std::string> name_options{"tc", "test-case", "dt-tc", "dt-test-case"};
    std::vector<std::string> patterns;
    for (const std::string& argument : arguments) {
        const std::size_t dashes = argument.find_first_not_of('-'), equals = argument.find('=');
        if (dashes == 0) patterns.push_back(argument + '*');
        if (dashes == 0 || equals == std::string::npos) continue;
        const std::string option = argument.substr(dashes, equals - dashes);
        std::istringstream value(argument.substr(equals + 1));
        if (option == "timeout") timeout_seconds = parse_number(value.str());
        if (name_options.count(option) == 0) continue;
        for (std::string pattern; std::getline(value, pattern, ',');) patterns.push_back(pattern);
    }
    for (const std::string& pattern : patterns) context.addFilter("test-case", pattern.c_str());
    return patterns;
}

bool has_started_a_test(const std::string& pattern) {
    const auto matches = [&](const std::string& name) { return fnmatch(pattern.c_str(), name.c_str(), FNM_CASEFOLD) == 0; };
    return std::any_of(started_tests.begin(), started_tests.end(), matches);
}

} // namespace

void restart_timeout() { alarm(timeout_seconds); }

int main(int count, char** arguments) {
    std::setvbuf(stdout, nullptr, _IOLBF, BUFSIZ); // an abort must not discard the figures that explain it
    doctest::Context context;
    context.setOption("minimal", true); // scripts parse the output of some programs
    context.applyCommandLine(count, arguments);
    std::vector<std::string> patterns = apply_arguments(context, {arguments + 1, arguments + count});
    const int status = context.run();
    if (is_query) return status;

    if (patterns.empty()) patterns.emplace_back("*");
    for (const std::string& pattern : patterns) {
        if (has_started_a_test(pattern)) continue;
        std::cerr << "No test that matches '" << pattern << "' has run. --list-test-cases prints the names.\n";
        return 2;
    }
    return status;
}
