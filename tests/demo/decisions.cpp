// Feeds made-up measurements to the parts of the demo that judge them, and prints the result for test_demo.py.
//   decisions warning ROOT...: each ROOT is a moment, with files as in /proc and /sys. Only processor 1 is permitted.
//   decisions history|cursor|usage|disturbed NUMBER...: three numbers are the incident's, the fix's and queuecore's. history has memory and
//   pauses. cursor has reads, memory and throughput, then messages and reads beside an idle queue.
//   The others have the rates at the limit, then those with 1, 2, ... threads.
//   decisions summary KIND NUMBER...: the same, but prints the measure and the verdict of each row of the summary.
#include "../../cpp-example/conclusions.hpp"
#include "../../cpp-example/summary.hpp"
#include "../../cpp-example/usage/disturbance.hpp"

#include <fstream>
#include <iostream>
#include <vector>

namespace {

ProcessorTimes moment(const std::string& root) {
    ProcessorTimes times = read_processor_times({1}, root);
    std::ifstream(root + "/own_seconds") >> times.own;
    return times;
}

std::string warning(const std::vector<std::string>& roots) {
    Disturbance disturbance;
    for (std::size_t i = 1; i < roots.size(); ++i) disturbance.add(moment(roots[i - 1]), moment(roots[i]));
    return disturbance.warning();
}

struct Judgement {
    std::string conclusion;
    std::vector<Finding> findings;
};

Judgement judge(const std::string& kind, const std::vector<std::string>& numbers) {
    std::vector<Outcome> outcomes;
    for (std::size_t i = 0; i + 2 < numbers.size(); i += 3) {
        outcomes.push_back({std::stod(numbers[i]), std::stod(numbers[i + 1]), std::stod(numbers[i + 2])});
    }
    if (kind == "history") return {conclude_history(outcomes.at(0), outcomes.at(1)), summarize_history(outcomes.at(0), outcomes.at(1))};
    if (kind == "cursor") {
        const CursorOutcomes cursor{outcomes.at(0), outcomes.at(1), outcomes.at(2), outcomes.at(3), outcomes.at(4)};
        return {conclude_cursor(cursor), summarize_cursor(cursor)};
    }
    std::vector<CounterRates> rows;
    for (std::size_t i = 1; i < outcomes.size(); ++i) rows.push_back({static_cast<int>(i), outcomes[i]});
    return {conclude_usage(rows, outcomes.at(0), kind == "disturbed"), summarize_usage(rows, outcomes.at(0), kind == "disturbed")};
}

} // namespace

int main(int count, char** arguments) {
    const std::vector<std::string> words(arguments + 2, arguments + count);
    const std::string kind = arguments[1];
    if (kind == "summary") {
        for (const Finding& finding : judge(words.at(0), {words.begin() + 1, words.end()}).findings) {
            std::cout << finding.measure << ": " << finding.verdict << "\n";
        }
    } else {
        std::cout << (kind == "warning" ? warning(words) : judge(kind, words).conclusion);
    }
}
