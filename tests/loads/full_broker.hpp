// Brokers that other memory has filled, so that every read has to borrow from the reserve pool, beside many idle queues.
#ifndef QUEUECORE_TESTS_LOADS_FULL_BROKER_HPP
#define QUEUECORE_TESTS_LOADS_FULL_BROKER_HPP

#include "broker.hpp"

namespace full_broker {

// The seeds from 0 on go through each combination of choices once.
class Combination {
  public:
    explicit Combination(std::uint64_t seed) : rest_(seed) {}

    std::uint64_t one_of(std::initializer_list<std::uint64_t> values) {
        const std::uint64_t value = values.begin()[rest_ % values.size()];
        rest_ /= values.size();
        return value;
    }

  private:
    std::uint64_t rest_;
};

inline std::vector<Queue*> add_queues(Broker& broker, std::uint64_t count, const Messages& messages, std::uint64_t stored,
                                      std::size_t group = 0) {
    std::vector<Queue*> queues;
    for (std::uint64_t i = 0; i < count; ++i) queues.push_back(&broker.add(messages, stored, group));
    return queues;
}

constexpr Count batch_seeds = 2'592;

// Consumers borrow large pages, and then stall or are slow. Others should get their batches within 5 s.
inline Outcome play_batches(std::uint64_t seed) {
    Combination choices(seed * 1'001 % batch_seeds); // a permutation, so that a few seeds vary every choice
    const std::uint64_t groups = choices.one_of({1, 2});
    const bool are_only_slow = choices.one_of({0, 1}) == 1;
    const std::uint64_t limit = choices.one_of({64, 1024}) * MiB;
    const Messages messages{choices.one_of({KiB, 16 * KiB})};
    const std::uint64_t credit = choices.one_of({1, 10, 1'000});
    const std::uint64_t batch = choices.one_of({2, 10, 100});

    Broker broker(limit, groups);
    broker.memory.increase(limit);
    const auto borrowers = add_queues(broker, choices.one_of({1, 4, 30}), messages, 2'000);
    const auto batch_queues = add_queues(broker, choices.one_of({1, 10, 100}), messages, 2'000, groups - 1);
    add_queues(broker, choices.one_of({100, 2'000}), messages, 0);
    broker.run(2 * second);

    for (Queue* queue : borrowers) {
        queue->stall(1); // the queue learns the size of its messages
        queue->acknowledge(1);
        if (are_only_slow) {
            queue->consume(credit, 500 * millisecond);
        } else {
            queue->stall(credit);
        }
        broker.run(50 * millisecond);
    }
    std::uint64_t complete_batches = 0;
    for (Queue* queue : batch_queues) {
        queue->attach(batch, [queue, batch, &complete_batches](std::uint64_t newest) {
            if (newest < batch) return;
            for (std::uint64_t sequence = 1; sequence <= batch; ++sequence) queue->acknowledge(sequence);
            queue->detach();
            complete_batches += 1;
        });
    }
    broker.run(5 * second);
    const std::uint64_t awaited = (borrowers.size() * credit + batch_queues.size() * batch) * messages.bytes;
    Outcome outcome = broker.outcome(batch_queues);
    outcome.hangs = complete_batches < batch_queues.size();
    outcome.note("hang", outcome.hangs);
    outcome.note("hang with batches below 5 % of the limit", outcome.hangs && awaited < limit / 20);
    return outcome;
}

// Consumers need 2 s for a message, with and without one that always waits for the pool. There are 8 seeds.
inline Outcome play_slow_consumers(std::uint64_t seed) {
    Combination choices(seed);
    Broker broker(256 * MiB, 1);
    broker.memory.increase(256 * MiB);
    const auto slow = add_queues(broker, choices.one_of({10, 200}), {KiB}, 1'000);
    add_queues(broker, choices.one_of({0, 2'000}), {KiB}, 0);
    broker.run(2 * second);
    for (Queue* queue : slow) queue->consume(1, 2 * second);
    broker.run(5 * second);
    broker.add({64 * KiB}, 1'000).stall(choices.one_of({0, 1'000}));
    broker.run(second);
    const Counts counts = broker.measure(slow, 800 * second);
    Outcome outcome = broker.outcome(slow);
    outcome.note("short pages", counts.reads * 8 > counts.acknowledged);
    outcome.note("low throughput", counts.acknowledged < slow.size() * 360);
    return outcome;
}

} // namespace full_broker

#endif
