// Feeds synthetic measurements to the parts of the demo that evaluate them, and prints the result for test_demo.py.
//
// decisions warning ROOT...
//     Each ROOT is a snapshot, with files as in /proc and /sys. The process may only use CPU 1. Each row is measured
//     between two consecutive snapshots, with 1, 2, ... threads.
// decisions error ROOT ROOT
//     Prints the factor by which a ratio that was measured between two such snapshots may be wrong.
// decisions rounds (FIGURE STEAL_PERCENT)...
//     Measures a row whose attempts have these results, and prints the outcome.
// decisions history|cursor|usage NUMBER...
//     The numbers come in triples: original design, proposed fix and queuecore. history expects memory and pauses.
//     cursor expects reads, memory and throughput, and then messages and reads beside an idle queue. usage expects the
//     throughput at the limit, and then with 1, 2, ... threads.
// decisions disturbed NUMBER...
//     Like usage, but each row has a fourth number, its steal time in percent.
// decisions summary KIND NUMBER...
//     Takes the same numbers, but prints the measure and the verdict of each row of the summary.
#include "../conclusions.hpp"
#include "../summary.hpp"
#include "../usage/rounds.hpp"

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
    std::vector<RowDisturbance> rows;
    for (std::size_t i = 1; i < roots.size(); ++i) {
        rows.push_back({with_threads(static_cast<int>(i)), Disturbance::between(moment(roots[i - 1]), moment(roots[i]))});
    }
    return warning_about(rows);
}

void print_rounds(const std::vector<std::string>& numbers) {
    ProcessorTimes times;
    std::size_t attempts = 0;
    const auto run_round = [&](int /*round*/) {
        const std::size_t first = 2 * attempts++;
        const double stolen = std::stod(numbers.at(first + 1));
        times.all += 100;
        times.stolen += stolen;
        times.own = times.busy += 100 - stolen;
        return std::vector{std::stod(numbers.at(first))};
    };
    const RowResult result = measure_row(run_round, [&] { return times; });
    std::cout << "median " << result.medians.at(0) << ", lost " << result.disturbance.lost_percent() << " %, repeated "
              << result.repeats.size() << ", attempts " << attempts << "\n"
              << note_about(result.repeats, rounds_per_row);
}

struct Judgement {
    std::string conclusion;
    std::vector<Finding> findings;
};

Judgement judge(const std::string& kind, const std::vector<std::string>& numbers) {
    std::vector<Outcome> outcomes;
    const bool has_steal = kind == "disturbed";
    for (std::size_t i = 0; i < numbers.size(); i += has_steal ? 4 : 3) {
        RowResult row;
        row.medians = {std::stod(numbers.at(i)), std::stod(numbers.at(i + 1)), std::stod(numbers.at(i + 2))};
        if (has_steal) row.disturbance.steal_percent = std::stod(numbers.at(i + 3));
        outcomes.push_back(row.throughputs());
    }
    if (kind == "history") return {conclude_history(outcomes.at(0), outcomes.at(1)), summarize_history(outcomes.at(0), outcomes.at(1))};
    if (kind == "cursor") {
        const CursorOutcomes cursor{outcomes.at(0), outcomes.at(1), outcomes.at(2), outcomes.at(3), outcomes.at(4)};
        return {conclude_cursor(cursor), summarize_cursor(cursor)};
    }
    std::vector<CounterRates> rows;
    for (std::size_t i = 1; i < outcomes.size(); ++i) rows.push_back({static_cast<int>(i), outcomes[i]});
    return {conclude_usage(rows, outcomes.at(0)), summarize_usage(rows, outcomes.at(0))};
}

} // namespace

int main(int count, char** arguments) {
    const std::vector<std::string> words(arguments + 2, arguments + count);
    const std::string kind = arguments[1];
    if (kind == "summary") {
        for (const Finding& finding : judge(words.at(0), {words.begin() + 1, words.end()}).findings) {
            std::cout << finding.measure << ": " << finding.verdict << "\n";
        }
    } else if (kind == "error") {
        std::cout << Disturbance::between(moment(words.at(0)), moment(words.at(1))).ratio_error();
    } else if (kind == "rounds") {
        print_rounds(words);
    } else {
        std::cout << (kind == "warning" ? warning(words) : judge(kind, words).conclusion);
    }
}
