// Measures how much CPU time the demo was denied. Threads that are kept off the CPUs run less, but they also contend less, so a
// disturbance can move a throughput in either direction.
#pragma once

#include <filesystem>
#include <set>
#include <string>
#include <vector>

// The IDs of the CPUs that this process may use.
std::set<int> permitted_processors();

// The kernel's totals at one moment. A total that the kernel does not provide is 0.
struct ProcessorTimes {
    // Seconds on the permitted CPUs: in total, in any process, in this process, and stolen by a hypervisor.
    double all = 0, busy = 0, own = 0, stolen = 0;
    // The scheduling periods of the CPU quotas above this process, those in which it was throttled, and the CPU seconds that this cost.
    double quota_periods = 0, throttled_periods = 0, throttled = 0;
};

// `root` is the directory that contains proc and sys.
ProcessorTimes read_processor_times(const std::set<int>& processors, const std::filesystem::path& root = "/");

struct Disturbance {
    double processes_percent = 0; // of all time on the permitted processors
    double steal_percent = 0;     // of the time in which they had work
    double quota_percent = 0;     // of the time in which this process had work
    double throttled_percent = 0; // of the scheduling periods

    static Disturbance between(const ProcessorTimes& before, const ProcessorTimes& after);

    double others_percent() const { return processes_percent + steal_percent; }
    // The share of the CPU time that the demo may have lost. A quota can throttle it in every period, and yet cost little.
    double lost_percent() const { return others_percent() + quota_percent; }
    bool is_harmless() const;
    // The factor by which the ratio of two throughputs may be wrong, or 1 if the disturbance is harmless.
    double ratio_error() const;
};

struct RowDisturbance {
    std::string workload; // such as "with 8 threads"
    Disturbance disturbance;
};

// Names the causes and the affected rows. Empty if all disturbances are harmless.
std::string warning_about(const std::vector<RowDisturbance>& rows);

// Says how many of all rounds were repeated, and why. Empty if none was.
std::string note_about(const std::vector<Disturbance>& repeats, std::size_t all_rounds);
