// The restart of run.sh, through the owning group of C++.
#include "../harness/seeds.hpp"
#include <queuecore/owning.hpp>

#include <deque>

namespace {

namespace owning = queuecore::owning;
using Pages = std::deque<std::shared_ptr<owning::DeferredPage<int>>>;

struct Store {
    void read(owning::Page<int>& page) const { pending->push_back(page.defer()); }

    Pages* pending;
};

void finish_oldest_read(Pages& pending) {
    if (pending.empty()) return;
    const auto page = std::move(pending.front());
    pending.pop_front();
    for (std::uint64_t sequence = page->first(); page->add(sequence, 1'024, 0);) ++sequence;
    page->finish();
}

std::uint64_t reads_to_drain(std::uint64_t queues, std::uint64_t limit_mib, std::uint64_t backlog, std::uint64_t turns) {
    Pages pending;
    owning::Group<int, Store> group{queuecore::Usage(limit_mib << 20U)};
    std::vector<std::pair<qc_queue_id, std::uint64_t>> in_flight;
    const auto pull = [&](qc_queue_id queue) {
        group.pull(queue, 20, [&](const auto& message) { in_flight.emplace_back(queue, message.sequence); });
    };
    for (std::uint64_t i = 0; i < queues; ++i) {
        const qc_queue_id queue = group.add_queue(std::make_shared<Store>(&pending));
        group.open_counted(queue, 1, backlog, backlog);
        pull(queue);
    }
    for (std::uint64_t iteration = 0, acknowledged = 0; acknowledged < queues * backlog; ++iteration) {
        if (iteration % 20 == 0) group.tick();
        for (std::uint64_t turn = 1; turn <= 64; ++turn) {
            if ((iteration * 64 + turn) % turns == 0) finish_oldest_read(pending);
            if (const auto ready = group.next_ready()) pull(ready.queue);
        }
        for (const auto& [queue, sequence] : std::exchange(in_flight, {})) {
            group.sent(queue, sequence);
            group.ack(queue, sequence);
            ++acknowledged;
        }
    }
    return group.stats().fetches;
}

} // namespace

int main(int count, char** words) try {
    if (count != 5) return 2;
    std::cout << reads_to_drain(parse_number(words[1]), parse_number(words[2]), parse_number(words[3]), parse_number(words[4])) << '\n';
} catch (const std::exception& error) {
    std::cerr << error.what() << '\n';
    return 1;
}
