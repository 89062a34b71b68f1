// Runs the workload of the demo's first cursor table, with the demo's store and its version of the proposed fix for
// AMQ-4495. The consumer pulls everything available, and acknowledges one message whenever a pull returns nothing.
// Nearly every call therefore finds the queue waiting for memory.
#include "full_broker.hpp"

#include "../../cpp-example/cursor/bare_queue.hpp"
#include "../../cpp-example/cursor/baselines.hpp"
#include "../../cpp-example/cursor/owning_queue.hpp"
#include "../../tests/harness/median.hpp"
#include "repeating_store.hpp"
#include "setups.hpp"

#include <cstdio>
#include <limits>

namespace {

using Fix = BaselineQueue<Reads::whole_pages>;

// Adapts a group with one queue to the interface of a cursor.
class GroupOfOne {
  public:
    using Memory = queuecore::Usage;

    GroupOfOne(Memory& broker, queuecore::Store& store, const CursorSettings& settings)
        : group_(broker), id_(group_.add_queue(store, settings.page_options<qc_queue_options>())) {}

    void open(std::uint64_t first, std::uint64_t last) { group_.open(id_, first, last); }
    std::size_t pull(qc_message* out, std::size_t max) { return group_.pull(id_, out, max); }
    void ack(std::uint64_t sequence) { require(group_.ack(id_, sequence)); }

  private:
    queuecore::Group group_;
    qc_queue_id id_;
};

// Returns the throughput in messages per second.
template <typename Engine>
double drain(RepeatingStore& store, const CursorSettings& settings) {
    const std::uint64_t messages = settings.messages_per_queue();
    typename Engine::Memory broker(settings.limit);
    Engine queue(broker, store, settings);
    queue.open(1, messages);
    std::deque<qc_message> in_flight;
    std::vector<qc_message> page(settings.page);
    const auto begin = Clock::now();
    for (std::uint64_t acknowledged = 0; acknowledged < messages; ++acknowledged) {
        while (const std::size_t count = queue.pull(page.data(), page.size())) {
            in_flight.insert(in_flight.end(), page.data(), page.data() + count);
        }
        require(!in_flight.empty());
        queue.ack(in_flight.front().sequence);
        store.discard(in_flight.front());
        in_flight.pop_front();
    }
    return static_cast<double>(messages) / Seconds(Clock::now() - begin).count();
}

struct Rounds {
    std::vector<double> throughput;
    std::vector<double> relative; // to the fix in the same round

    void add(double own, double of_fix) {
        throughput.push_back(own);
        relative.push_back(own / of_fix);
    }
    void print(const char* name) const {
        std::printf("  %-24s %9.0f messages/s (%.0f to %.0f)   ratio %.2f (%.2f to %.2f)\n", name, median(throughput),
                    quantile(throughput, 0.1), quantile(throughput, 0.9), median(relative), quantile(relative, 0.1),
                    quantile(relative, 0.9));
    }
};

} // namespace

FullBroker measure_full_broker(const std::string& file) {
    constexpr int rounds = 11;
    constexpr double unmeasured = std::numeric_limits<double>::infinity();
    RepeatingStore store(file, CursorSettings{});
    FullBroker lowest{unmeasured, unmeasured};
    for (const std::uint64_t factor : {1, 10}) {
        CursorSettings settings;
        settings.limit *= factor;
        Rounds fix, cursor, group, owning;
        for (int round = 0; round < rounds; ++round) {
            const double of_fix = drain<Fix>(store, settings);
            fix.add(of_fix, of_fix);
            cursor.add(drain<BareQueue>(store, settings), of_fix);
            group.add(drain<GroupOfOne>(store, settings), of_fix);
            owning.add(drain<OwningQueue<RepeatingStore>>(store, settings), of_fix);
        }
        std::printf("A full broker of %u MiB, with six times that in SQLite\n", static_cast<unsigned>(settings.limit >> 20));
        fix.print("the report's fix");
        cursor.print("bare cursor");
        group.print("raw group");
        owning.print("owning group");
        lowest = {std::min(lowest.cursor, median(cursor.relative)), std::min(lowest.group, median(group.relative))};
    }
    return lowest;
}
