// How long the exporter's search for stalls pauses a dispatcher, against one pass over all queues. Each queue has a read that hangs.
#include "../../../tests/harness/median.hpp"
#include "../stall_watch.hpp"
#include <queuecore.hpp>

#include <cstdio>
#include <thread>

using example::StallWatch;

namespace {

using namespace std::chrono_literals;

struct HungStore : queuecore::Store {
    std::size_t fetch(std::uint64_t, std::uint64_t, std::size_t, std::uint64_t, qc_message*) override { return QC_FETCH_STARTED; }
};

template <typename Work>
double milliseconds_of(const Work& work) {
    const auto begin = std::chrono::steady_clock::now();
    work();
    return std::chrono::duration<double, std::milli>(std::chrono::steady_clock::now() - begin).count();
}

void measure(int queues) {
    HungStore store;
    queuecore::Group group(queuecore::Usage(0));
    StallWatch watch;
    for (int i = 0; i < queues; ++i) {
        const qc_queue_id queue = group.add_queue(store);
        qc_message message;
        group.open(queue, 1, 1'000);
        group.pull(queue, &message, 1);
        watch.add(group, queue, "a queue with a long name, number " + std::to_string(i));
    }

    std::vector<double> longest_tick, one_pass;
    for (int sweep = 0; sweep < 7; ++sweep) {
        // Tick every 10 ms, as a broker does, so that the CPU caches are cold.
        double longest = 0;
        for (const auto before = watch.longest()[0].duration; watch.longest()[0].duration == before; std::this_thread::sleep_for(10ms)) {
            longest = std::max(longest, milliseconds_of([&] { watch.tick(group); }));
        }
        longest_tick.push_back(longest);
        one_pass.push_back(milliseconds_of([&] {
            for (const qc_queue_id queue : group.queues()) group.queue_stats(queue);
        }));
    }
    std::printf("%6d queues: the longest tick of a sweep %.2f ms (%.2f to %.2f); one pass %.1f ms (%.1f to %.1f)\n", queues,
                median(longest_tick), quantile(longest_tick, 0), quantile(longest_tick, 1), median(one_pass), quantile(one_pass, 0),
                quantile(one_pass, 1));
}

} // namespace

int main() {
    for (const int queues : {10'000, 100'000}) measure(queues);
}
