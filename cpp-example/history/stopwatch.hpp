// Finds the longest of many short calls, in real time.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <ctime>

class Stopwatch {
  public:
    template <typename Call>
    void time(Call call) {
        // Reading the CPU time is too slow to do for every call.
        if (++calls_ % 256 == 0) processor_before_ = processor_time();
        const auto begin = std::chrono::steady_clock::now();
        call();
        const std::chrono::nanoseconds taken = std::chrono::steady_clock::now() - begin;
        // Cap the result at the CPU time used, because another process may have preempted this one during the call.
        if (taken > longest_) longest_ = std::max(longest_, std::min(taken, processor_time() - processor_before_));
    }

    double longest_milliseconds() const { return std::chrono::duration<double, std::milli>(longest_).count(); }

  private:
    static std::chrono::nanoseconds processor_time() {
        timespec time{};
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
        return std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
    }

    std::chrono::nanoseconds longest_{0}, processor_before_ = processor_time();
    std::uint64_t calls_ = 0;
};
