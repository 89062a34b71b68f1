// A cached message's way through an owning group and the reference broker's window: push, pull, completed write and
// acknowledgement. `benches/compare.sh reclaim` also builds it in the sources of 0.2.9, whose examples had their own sweep.
#include "../../examples/broker/window.hpp"
#include "../../tests/check.h"
#include "count.hpp"
#include <queuecore/owning.hpp>

#if QC_VERSION < (2 << 8 | 10)
#include "../../examples/broker/body_release.hpp"
#endif

namespace {

struct NoStore {
    static void read(queuecore::owning::Page<int>& /*page*/) { std::abort(); }
};
using Group = queuecore::owning::Group<int, NoStore>;
using Window = std::shared_ptr<example::Window>;

#if QC_VERSION < (2 << 8 | 10)
struct Reclaimer : example::BodyRelease {
    explicit Reclaimer(Group& /*group*/) : BodyRelease(50) {}
};
#else
struct Reclaimer {
    explicit Reclaimer(Group& group) { group.set_reclaim_percent(50); }
    void watch(const Window& /*window*/) {}
    void tick(Group& /*group*/) {}
    static bool on_sent(Group& group, const Window& window, std::uint64_t sequence) { return window->on_sent(group, sequence); }
};
#endif

void count(std::uint64_t used_percent, std::uint64_t batch) {
    constexpr std::uint64_t limit = 64 << 20, bytes = 1024, messages_per_tick = 1'000;
    queuecore::Usage memory(limit);
    memory.increase(limit * used_percent / 100);
    Group group(memory);
    group.set_policy(queuecore::PagingPolicy::weighted_quotas);
    Reclaimer reclaimer(group);
    const qc_queue_id queue = group.add_queue(std::make_shared<NoStore>());
    const Window window = std::make_shared<example::Window>(queue, batch, 256 << 10);
    std::uint64_t last = 0;
    count_instructions(std::to_string(used_percent) + " % usage, batches of " + std::to_string(batch), 200'000, [&] {
        group.push(queue, ++last, bytes, 0);
        if (last % batch != 0) return;
        group.pull(queue, window->credit(), [&](const auto& message) {
            window->add(message.sequence, bytes, bytes);
            reclaimer.watch(window);
        });
        for (std::uint64_t sequence = last - batch + 1; sequence <= last; ++sequence) {
            CHECK(reclaimer.on_sent(group, window, sequence)); // NOLINT(readability-static-accessed-through-instance)
        }
        if (last % messages_per_tick == 0) {
            group.tick();
            reclaimer.tick(group);
        }
        for (std::uint64_t sequence = last - batch + 1; sequence <= last; ++sequence) {
            window->remove(sequence);
            group.ack(queue, sequence);
        }
    });
}

} // namespace

int main() {
    for (const std::uint64_t used_percent : {0, 60}) {
        for (const std::uint64_t batch : {1, 10, 100}) count(used_percent, batch);
    }
}
