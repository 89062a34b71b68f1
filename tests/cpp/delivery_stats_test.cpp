// The counters of consumer progress, through the C++ classes. tests/group/random.rs compares them with a model.
#include "../harness/owning_host.hpp"

#include <array>

namespace {

/// Delivered, acknowledged, requeued and put back.
using Counts = std::array<std::uint64_t, 4>;

Counts counts_of(const qc_delivery_stats& stats) { return {stats.delivered, stats.acknowledged, stats.requeued, stats.put_back}; }

struct Broker {
    /// Adds a queue with ten cached messages.
    qc_queue_id add_queue() {
        const qc_queue_id queue = group.add_queue(std::make_shared<Journal>());
        for (std::uint64_t sequence = 1; sequence <= 10; ++sequence) group.push(queue, sequence, message_bytes, Body(sequence));
        return queue;
    }
    Counts counts(qc_queue_id queue) const { return counts_of(group.queue_delivery_stats(queue)); }

    queuecore::Usage memory{1'000'000};
    Group group{memory};
};

void a_hung_consumer_differs_from_a_healthy_one_with_as_much_in_flight() {
    Broker broker;
    const qc_queue_id healthy = broker.add_queue();
    const qc_queue_id hung = broker.add_queue();
    broker.group.pull(healthy, 6, [&](const Delivery& message) { broker.group.ack(healthy, message.sequence); });
    for (const qc_queue_id queue : {healthy, hung}) broker.group.pull(queue, 3, [](const Delivery&) {});
    CHECK(broker.counts(healthy) == Counts({9, 6, 0, 0}));
    CHECK(broker.counts(hung) == Counts({3, 0, 0, 0}));
    CHECK(counts_of(broker.group.delivery_stats()) == Counts({12, 6, 0, 0}));
}

void expiry_does_not_make_a_hung_consumer_look_healthy() {
    Broker broker;
    const qc_queue_id queue = broker.add_queue();
    broker.group.pull(queue, 3, [](const Delivery&) {});
    broker.group.remove_message(queue, 1);
    CHECK_EQUAL(Body::alive, 9);
    CHECK(broker.counts(queue) == Counts({3, 0, 0, 0}));
}

void a_consumer_that_throws_requeues_only_the_message_that_it_has_seen() {
    Broker broker;
    const qc_queue_id queue = broker.add_queue();
    CHECK(throws<DiskError>([&] { broker.group.pull(queue, 5, [](const Delivery&) { throw DiskError(); }); }));
    CHECK(broker.counts(queue) == Counts({5, 0, 1, 4}));
}

void a_bare_cursor_counts_too() {
    struct EmptyStore final : queuecore::Store {
        std::size_t fetch(std::uint64_t, std::uint64_t, std::size_t, std::uint64_t, qc_message*) override { return 0; }
    } store;
    queuecore::Usage memory(1'000'000);
    queuecore::Cursor cursor(memory, store);
    std::array<qc_message, 4> pulled{};
    for (std::uint64_t sequence = 1; sequence <= pulled.size(); ++sequence) cursor.push({sequence, 0, message_bytes, 0});
    cursor.pull(pulled.data(), pulled.size());
    CHECK(cursor.ack(1) && cursor.ack(2) && cursor.requeue(3));
    CHECK(counts_of(cursor.delivery_stats()) == Counts({4, 2, 1, 0}));
}

} // namespace

int main() {
    a_hung_consumer_differs_from_a_healthy_one_with_as_much_in_flight();
    expiry_does_not_make_a_hung_consumer_look_healthy();
    a_consumer_that_throws_requeues_only_the_message_that_it_has_seen();
    a_bare_cursor_counts_too();
}
