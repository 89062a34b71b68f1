// How the clients of a broker with groups behave. They keep their habits for many ticks, since calls that are all random would never
// let a long timer run out. Several pauses are at a timer's length, and one tick to each side of it.
#ifndef QUEUECORE_TESTS_TRACE_HABITS_HPP
#define QUEUECORE_TESTS_TRACE_HABITS_HPP

#include "../harness/dice.hpp"
#include <queuecore.h>

enum class Asks { never, reserve, admit, try_reserve, notify_below };

struct RequestHabits {
    explicit RequestHabits(Dice& dice)
        : asks(dice.pick({Asks::reserve, Asks::reserve, Asks::reserve, Asks::admit, Asks::try_reserve, Asks::try_reserve,
                          Asks::notify_below, Asks::notify_below})),
          percent_of_limit(dice.one_of({1, 5, 10, 20, 30, 40, 50, 60, 75, 90, 100, 101})), varies_size(dice.one_in(3)),
          mark(dice.pick({1, 10, 25, 26, 35, 50, 60, 80})), patience_ticks(dice.one_of({0, 1, 3, 10, 40, 300, 1'200})),
          hold_ticks(dice.one_of({0, 0, 0, 1, 5, 30})), pause_ticks(dice.one_of({0, 0, 1, 4, 20, 70, 256, 1'100})) {}

    Asks asks;
    std::uint64_t percent_of_limit;
    bool varies_size;
    std::int32_t mark;            // of notify_below
    std::uint64_t patience_ticks; // from a request to its cancellation
    std::uint64_t hold_ticks;     // from a grant until the bytes go back
    std::uint64_t pause_ticks;    // from there to the next request
};

enum class Consumer {
    absent,
    steady,     // acknowledges some messages at each visit
    batch,      // acknowledges when its credit is used up
    stalled,    // never acknowledges
    distracted, // is steady, but does not pull when its queue is ready
    polling,    // pulls, acknowledges and leaves
    crashing,   // pulls and leaves
};

struct ConsumerHabits {
    explicit ConsumerHabits(Dice& dice)
        : kind(dice.pick({Consumer::absent, Consumer::absent, Consumer::steady, Consumer::steady, Consumer::steady, Consumer::batch,
                          Consumer::stalled, Consumer::distracted, Consumer::polling, Consumer::polling, Consumer::crashing})),
          credit(dice.one_of({1, 1, 2, 5, 5, 20, 60})),
          period_ticks(dice.one_in(3) ? dice.one_of({99, 100, 101, 150, 999, 1'000, 1'001}) : dice.one_of({1, 2, 3, 5, 10, 30})) {}

    Consumer kind;
    std::uint64_t credit;
    std::uint64_t period_ticks;
};

struct SocketHabits {
    explicit SocketHabits(Dice& dice)
        : release_percent(dice.pick({0, 20, 50, 50, 50, 90})), sends_at_once(dice.one_in(2)), send_ticks(dice.one_of({1, 1, 3, 40})) {}

    std::int32_t release_percent;
    bool sends_at_once;
    std::uint64_t send_ticks; // otherwise, on average
};

struct WriterHabits {
    explicit WriterHabits(Dice& dice)
        : burst(dice.one_of({0, 0, 1, 3, 20})), period_ticks(dice.one_of({2, 7, 30, 130})),
          uncommitted_percent(dice.one_of({0, 0, 30, 100})), reserved_percent(dice.one_of({0, 0, 50, 100})),
          commit_ticks(dice.one_of({1, 3, 40})) {}

    std::uint64_t burst;
    std::uint64_t period_ticks;
    std::uint64_t uncommitted_percent;
    std::uint64_t reserved_percent;
    std::uint64_t commit_ticks; // on average
};

struct QueueHabits {
    // `share` is the broker's limit divided by the number of its queues.
    QueueHabits(Dice& dice, std::uint64_t share)
        : requests(dice), consumer(dice), writer(dice), usual_size(1 + share / dice.one_of({1'000, 200, 100, 60, 30, 10, 4})),
          first_messages(dice.one_of({0, 3, 40, 150, 400})), is_restart(dice.one_in(2)), read_ticks(dice.one_of({1, 1, 2, 6})) {
        options.struct_size = sizeof options;
        options.limit_bytes = dice.one_of({0, 0, 0, 0, share / 3, share});
        options.high_percent = dice.pick({0U, 0U, 0U, 30U, 100U});
        options.page_messages = dice.pick({0U, 0U, 5U, 50U});
        options.page_bytes = dice.one_of({0, 0, share / 10, share});
        options.lazy_dispatch = dice.one_in(12);
        options.bypass_cache = dice.one_in(12);
        const bool has_requests = options.limit_bytes > 0 ? !dice.one_in(3) : dice.one_in(12);
        if (!has_requests) requests.asks = Asks::never;
    }

    RequestHabits requests;
    ConsumerHabits consumer;
    WriterHabits writer;
    std::uint64_t usual_size;
    std::uint64_t first_messages;
    bool is_restart;          // the first messages are opened, and not pushed
    std::uint64_t read_ticks; // on average, for an asynchronous read
    qc_queue_options options{};
};

#endif
