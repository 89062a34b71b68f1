// Seeded loads in which the prefetch windows are small, so that only caches are in a producer's way.
#ifndef QUEUECORE_TESTS_LOADS_WAITS_BESIDE_CACHES_HPP
#define QUEUECORE_TESTS_LOADS_WAITS_BESIDE_CACHES_HPP

#include "broker.hpp"
#include "producer.hpp"

namespace beside_caches {

constexpr Bytes limit = 64 * MiB;
constexpr Nanoseconds max_wait = 5 * second;

// Five times a second, a producer asks for bytes or waits for a watermark, beside slow consumers.
inline Outcome play_producer(std::uint64_t seed) {
    Dice dice(seed);
    const Call call = dice.pick({Call::reserve, Call::reserve, Call::admit, Call::notify_below, Call::notify_below});
    const Count percent = call == Call::notify_below ? dice.one_of({50, 60}) : dice.one_of({5, 30, 70});
    const Count groups = dice.one_of({1, 2});
    const Nanoseconds work = dice.one_of({20, 200, 2'000}) * millisecond;

    Broker broker(Setup{limit, groups});
    if (dice.one_in(2)) broker.add({64 * KiB}).push_committed(1'024);
    const auto busy = broker.add_many(dice.one_of({10, 60, 100}), {16 * KiB}, 700);
    for (Queue* queue : busy) queue->consume(5, work);
    broker.run(200 * millisecond);
    // Caches alone never fill a broker, so `admit` would not wait.
    if (call == Call::admit) broker.memory.increase(limit * 85 / 100);

    const std::uint64_t amount = call == Call::notify_below ? percent : limit * percent / 100;
    const Producer producer(broker.world, broker.memory, {call, amount, 200 * millisecond});
    broker.measure(busy, 10 * second);
    Outcome outcome = broker.outcome(busy);
    outcome.note("long wait", producer.add_wait_to(outcome) > max_wait);
    return outcome;
}

// A low-watermark notification is renewed one tick after each time it fires, beside fast consumers and stalled or slow
// ones. Its percentage is only 5 to 20 points above the memory that is never released.
inline Outcome play_standing_notice(std::uint64_t seed) {
    constexpr Messages messages{4'000};
    Dice dice(seed);
    Broker broker(Setup{limit, dice.one_of({1, 2})});
    const Count topic_percent = dice.one_of({0, 40, 55});
    const Count room_percent = dice.one_of({5, 10, 20});
    const Nanoseconds slow_work = dice.one_of({0, 1'500, 5'000}) * millisecond;
    const Count pushed = dice.one_of({5, 20, 100});
    const Count stored = dice.one_of({0, 500});
    const Count slow_queues = dice.one_of({20, 100, 300});
    const Count fast_queues = dice.one_of({1, 5, 20});

    broker.memory.increase(limit * topic_percent / 100);
    std::vector<Queue*> queues = broker.add_many(slow_queues, messages, stored);
    for (Queue* queue : queues) {
        queue->push_committed(pushed);
        if (slow_work == 0) {
            queue->stall(1);
        } else {
            queue->consume_batches(1, 1, slow_work);
        }
    }
    for (Queue* queue : broker.add_many(fast_queues, messages, 7'000)) {
        queue->consume_batches(1, 1, 10 * millisecond);
        queues.push_back(queue);
    }

    const Producer producer(broker.world, broker.memory, {Call::notify_below, topic_percent + room_percent, 10 * millisecond, 0});
    const Counts counts = broker.measure(queues, 60 * second);
    // Evictions leave each fast queue its page, and each slow one the message in flight and the next.
    const Bytes staying = (fast_queues * 200 + slow_queues * 2) * messages.bytes;
    // A watermark holds producers back for consumers that work. Beside those, the standard is only an answer within the run.
    const Nanoseconds max_notice_wait = slow_work == 0 ? max_wait : 59 * second;
    Outcome outcome = broker.outcome(queues);
    outcome.note("long wait", staying < limit * room_percent / 100 && producer.add_wait_to(outcome) > max_notice_wait);
    outcome.note("short pages", counts.reads * 8 > counts.acknowledged);
    return outcome;
}

} // namespace beside_caches

#endif
