#include "rounds.hpp"

#include "../median.hpp"

#include <algorithm>

namespace {

struct Attempt {
    std::vector<double> figures;
    Disturbance disturbance;
};

bool is_less_disturbed(const Attempt& first, const Attempt& second) {
    const auto rank = [](const Disturbance& disturbance) { return std::pair(!disturbance.is_harmless(), disturbance.lost_percent()); };
    return rank(first.disturbance) < rank(second.disturbance);
}

} // namespace

RowResult measure_row(const std::function<std::vector<double>(int)>& run_round, const std::function<ProcessorTimes()>& read_times) {
    RowResult result;
    std::vector<Attempt> rounds;
    for (int round = 0; round < rounds_per_row; ++round) {
        std::vector<Attempt> attempts;
        do {
            const ProcessorTimes before = read_times();
            const std::vector<double> figures = run_round(round);
            attempts.push_back({figures, Disturbance::between(before, read_times())});
        } while (!attempts.back().disturbance.is_harmless() && attempts.size() < max_attempts_per_round);
        if (attempts.size() > 1) result.repeats.push_back(attempts.front().disturbance);
        rounds.push_back(*std::min_element(attempts.begin(), attempts.end(), is_less_disturbed));
    }

    for (std::size_t figure = 0; figure < rounds.front().figures.size(); ++figure) {
        std::vector<double> values;
        for (const Attempt& round : rounds) values.push_back(round.figures[figure]);
        result.medians.push_back(median(values));
    }
    std::sort(rounds.begin(), rounds.end(), is_less_disturbed);
    result.disturbance = rounds[rounds.size() / 2].disturbance;
    return result;
}

RowResult measure_row(const std::function<std::vector<double>(int)>& run_round) {
    return measure_row(run_round, [processors = permitted_processors()] { return read_processor_times(processors); });
}
