// Finds out whether the threads had the processors to themselves. If not, they contend less, and their rates say nothing.
#pragma once

#include <filesystem>
#include <set>
#include <string>

// The numbers of the processors that this process may use.
std::set<int> permitted_processors();

// The kernel's totals at one moment. What it does not tell is 0.
struct ProcessorTimes {
    // Seconds on the permitted processors. `busy` includes what a hypervisor has taken.
    double all = 0, busy = 0, own = 0;
    // The periods of the processor quotas above this process, and those in which it was stopped.
    double quota_periods = 0, throttled_periods = 0;
};

// `root` is the folder that has proc and sys.
ProcessorTimes read_processor_times(const std::set<int>& processors, const std::filesystem::path& root = "/");

// The worst of several measurements, since each one has a row of its own.
struct Disturbance {
    double others_percent = 0, throttled_percent = 0;

    void add(const ProcessorTimes& before, const ProcessorTimes& after);
    // Empty if the rates can be compared.
    std::string warning() const;
};
