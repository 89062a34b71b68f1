#include "disturbance.hpp"

#include "../output/text.hpp"

#include <algorithm>
#include <array>
#include <ctime>
#include <fstream>
#include <limits>
#include <sstream>
#include <thread>

#include <sched.h>
#include <unistd.h>

namespace {

// The kernel counts in ticks, so even an idle machine shows a few percent.
constexpr double harmless_percent = 10;

void add_processors(ProcessorTimes& times, const std::set<int>& processors, const std::filesystem::path& stat) {
    std::set<std::string> names;
    for (const int processor : processors) names.insert("cpu" + std::to_string(processor));
    const auto ticks_per_second = static_cast<double>(sysconf(_SC_CLK_TCK));
    std::ifstream file(stat);
    for (std::string line; std::getline(file, line);) {
        std::string name;
        double user = 0, nice = 0, system = 0, idle = 0, io_wait = 0, interrupts = 0, soft_interrupts = 0, stolen = 0;
        std::istringstream(line) >> name >> user >> nice >> system >> idle >> io_wait >> interrupts >> soft_interrupts >> stolen;
        if (names.count(name) == 0) continue;
        // Interrupts do not count as other processes, because our own threads cause many when they wake each other.
        const double busy = user + nice + system;
        times.busy += busy / ticks_per_second;
        times.stolen += stolen / ticks_per_second;
        times.all += (busy + stolen + idle + io_wait + interrupts + soft_interrupts) / ticks_per_second;
    }
}

void add_quota(ProcessorTimes& times, const std::filesystem::path& stat) {
    std::ifstream file(stat);
    std::string key;
    for (double value = 0; file >> key >> value;) {
        if (key == "nr_periods") times.quota_periods += value;
        if (key == "nr_throttled") times.throttled_periods += value;
        if (key == "throttled_usec") times.throttled += value / 1e6; // cgroup v2
        if (key == "throttled_time") times.throttled += value / 1e9; // cgroup v1
    }
}

// Each line of /proc/self/cgroup is "number:controllers:path". The quota may be that of any group on the path.
void add_quotas(ProcessorTimes& times, const std::filesystem::path& root) {
    std::ifstream file(root / "proc/self/cgroup");
    for (std::string number, controllers, path;
         std::getline(file, number, ':') && std::getline(file, controllers, ':') && std::getline(file, path);) {
        const bool is_version_2 = controllers.empty();
        if (!is_version_2 && ("," + controllers + ",").find(",cpu,") == std::string::npos) continue;
        std::filesystem::path group = root / (is_version_2 ? "sys/fs/cgroup" : "sys/fs/cgroup/cpu");
        add_quota(times, group / "cpu.stat");
        for (const auto& name : std::filesystem::path(path).relative_path()) add_quota(times, (group /= name) / "cpu.stat");
    }
}

double percent(double part, double whole) { return whole > 0 ? std::clamp(100 * part / whole, 0.0, 100.0) : 0; }

struct Cause {
    double Disturbance::* percent;
    const char *name, *measure, *advice;

    // Steal time and other processes add up, so half of the threshold makes either one a cause.
    bool contributes_to(const Disturbance& disturbance) const {
        return !disturbance.is_harmless() && disturbance.*percent > harmless_percent / 2;
    }
};

constexpr std::array<Cause, 3> causes{{
    {&Disturbance::steal_percent, "steal time", "Steal time, the share of the requested CPU time that the hypervisor withheld,",
     "Dedicated cores avoid that."},
    {&Disturbance::processes_percent, "other processes", "The share of the CPU time that other processes used",
     "Stop those processes, and run the demo again."},
    {&Disturbance::throttled_percent, "a CPU quota", "The share of the scheduling periods in which a CPU quota throttled the demo",
     "Raise the quota, or use taskset to stay within it."},
}};

} // namespace

std::set<int> permitted_processors() {
    cpu_set_t allowed;
    const bool is_known = sched_getaffinity(0, sizeof allowed, &allowed) == 0;
    const int end = is_known ? CPU_SETSIZE : static_cast<int>(std::thread::hardware_concurrency());
    std::set<int> processors;
    for (int processor = 0; processor < end; ++processor) {
        if (!is_known || CPU_ISSET(processor, &allowed)) processors.insert(processor);
    }
    return processors;
}

ProcessorTimes read_processor_times(const std::set<int>& processors, const std::filesystem::path& root) {
    ProcessorTimes times;
    times.own = static_cast<double>(std::clock()) / CLOCKS_PER_SEC;
    add_processors(times, processors, root / "proc/stat");
    add_quotas(times, root);
    return times;
}

Disturbance Disturbance::between(const ProcessorTimes& before, const ProcessorTimes& after) {
    const double busy = after.busy - before.busy, own = after.own - before.own;
    const double stolen = after.stolen - before.stolen, throttled = after.throttled - before.throttled;
    // Hypervisors and quotas take nothing from an idle CPU, so counting those would hide what a few threads lose on a large machine.
    return {percent(busy - own, after.all - before.all), percent(stolen, busy + stolen), percent(throttled, own + throttled),
            percent(after.throttled_periods - before.throttled_periods, after.quota_periods - before.quota_periods)};
}

bool Disturbance::is_harmless() const { return std::max(others_percent(), throttled_percent) <= harmless_percent; }

// This is an estimate: one contender may have lost that share of its throughput, while the other gained as much from less contention.
double Disturbance::ratio_error() const {
    if (is_harmless()) return 1;
    const double remaining = 1 - lost_percent() / 100;
    return remaining > 0 ? 1 / (remaining * remaining) : std::numeric_limits<double>::infinity();
}

std::string warning_about(const std::vector<RowDisturbance>& rows) {
    std::string warning;
    for (const Cause& cause : causes) {
        std::vector<std::string> shares;
        for (const auto& [workload, disturbance] : rows) {
            if (cause.contributes_to(disturbance)) shares.push_back(with_commas(disturbance.*cause.percent) + " % " + workload);
        }
        if (!shares.empty()) warning += std::string(cause.measure) + " was " + listed(shares) + ". " + cause.advice + " ";
    }
    if (warning.empty()) return "";
    return "Some of the memory tracker's results are imprecise. " + warning +
           "A row's verdict is unclear only if its disturbance could have changed it.";
}

std::string note_about(const std::vector<Disturbance>& repeats, std::size_t all_rounds) {
    if (repeats.empty()) return "";
    std::vector<std::string> names;
    for (const Cause& cause : causes) {
        const auto has_cause = [&](const Disturbance& disturbance) { return cause.contributes_to(disturbance); };
        if (std::any_of(repeats.begin(), repeats.end(), has_cause)) names.emplace_back(cause.name);
    }
    return "The demo repeated " + std::to_string(repeats.size()) + " of the memory tracker's " + std::to_string(all_rounds) +
           " rounds because of " + listed(names) + ", and kept the least disturbed attempt of each.";
}
