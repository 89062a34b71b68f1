// 100 queues with a backlog share 1 MB.
#include <queuecore.hpp>

#include <algorithm>
#include <deque>
#include <iostream>

// Your queue. Its store stands in for a database that has a message of 1,000 bytes for each sequence.
struct Queue : queuecore::Store {
    qc_queue_id id = 0;
    std::size_t credit = 0; // how many more messages its consumers can take

    std::size_t fetch(std::uint64_t first, std::uint64_t last, std::size_t max_messages, std::uint64_t max_bytes,
                      qc_message* out) override {
        const auto count = std::min<std::uint64_t>({last - first + 1, max_messages, std::max<std::uint64_t>(max_bytes / 1000, 1)});
        for (std::uint64_t i = 0; i < count; ++i) out[i] = {first + i, /*user=*/0, /*size_bytes=*/1000, 0};
        return count;
    }
};

int main() {
    std::deque<Queue> queues(100); // they outlive the group
    const queuecore::Usage broker(1'000'000);
    queuecore::Group group(broker);

    std::deque<std::pair<Queue*, std::uint64_t>> network; // messages on their way to a consumer
    const auto dispatch = [&](Queue& queue) {
        qc_message messages[50];
        const std::size_t count = group.pull(queue.id, messages, std::min<std::size_t>(queue.credit, 50));
        queue.credit -= count;
        for (std::size_t i = 0; i < count; ++i) network.emplace_back(&queue, messages[i].sequence);
    };

    for (Queue& queue : queues) {
        queue.id = group.add_queue(queue);
        group.open(queue.id, 1, 1000); // what the store has from before a restart
        queue.credit = 5;              // a consumer arrives
        dispatch(queue);
    }

    // The loop. A real one also calls group.tick() from a timer, and sleeps until an event or the group's signal.
    int acknowledged = 0;
    for (; !network.empty(); network.pop_front()) {
        const auto [queue, sequence] = network.front();
        group.ack(queue->id, sequence);
        acknowledged += 1;
        queue->credit += 1;
        dispatch(*queue);
        while (const auto ready = group.next_ready()) dispatch(static_cast<Queue&>(*ready.store));
    }
    std::cout << acknowledged << " messages were delivered\n";
}
// prints: 100000 messages were delivered
