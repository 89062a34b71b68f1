// Measures what a cursor saves:
//
//   full broker   messages in flight fill the memory and are acknowledged one at a time, against the proposed fix
//   slow store    a group with and without read-ahead, against a double buffer
//   scaling       the cost of calls with ten times as many queues or messages in flight
//
// The variants are measured alternately, and the results are medians.
#include "full_broker.hpp"
#include "scaling.hpp"
#include "slow_store.hpp"

#include <cstdio>
#include <fstream>

namespace {

class Results {
  public:
    explicit Results(const char* file) : file_(file) { file_ << "{\"rows\": ["; }
    ~Results() { file_ << "\n]}\n"; }

    void add(const char* name, double value, const char* unit, const char* text) {
        std::printf("  %-62s %8.2f\n", text, value);
        file_ << separator_ << "  {\"name\": \"" << name << "\", \"value\": " << value << ", \"unit\": \"" << unit << "\"}";
        separator_ = ",\n";
    }

  private:
    std::ofstream file_;
    const char* separator_ = "\n";
};

void run(const std::string& file) {
    const FullBroker full = measure_full_broker(file + ".full.db");
    std::puts("");

    const double read_ahead = measure_slow_store(file + ".slow.db");
    std::puts("");

    const double scaling = measure_scaling();
    std::puts("");

    Results results(file.c_str());
    results.add("full_broker_cursor_vs_fix", full.cursor, "ratio", "throughput at a full broker, a cursor relative to the fix");
    results.add("full_broker_group_vs_fix", full.group, "ratio", "throughput at a full broker, a group relative to the fix");
    results.add("read_ahead_vs_double_buffer", read_ahead, "ratio", "throughput of read-ahead relative to a double buffer, at least");
    results.add("worst_scaling", scaling, "ratio", "cost with ten times the queues or held messages, at most");
}

} // namespace

int main(int argc, char** argv) {
    if (argc != 2) {
        std::fprintf(stderr, "usage: bench-cursor RESULT.json\n");
        return 2;
    }
    run(argv[1]);
}
