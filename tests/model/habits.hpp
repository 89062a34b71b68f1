// How the clients of a queue behave. They keep their habits for many steps, since calls that are all random would never
// let a long timer run out. Several of the random pauses are at a timer's length, and one tick to each side of it.
#pragma once

#include "store.hpp"

#include <functional>
#include <memory>

enum class Asks { reserve, admit, try_reserve, notify_below };

// Of a producer that makes one request after another at a tracker.
struct RequestHabits {
    Asks asks = Asks::reserve;
    Count percent = 0; // of the limit: the size of a request, or the low watermark
    bool varies_size = false;
    Steps first_step = 1;
    Steps patience = 0; // from a request to its cancellation
    Steps hold = 0;     // from a grant until the bytes are released
    Steps pause = 0;    // from there to the next request
};

inline RequestHabits random_requests(Dice& dice) {
    const Asks asks = dice.pick({Asks::reserve, Asks::reserve, Asks::reserve, Asks::admit, Asks::try_reserve, Asks::try_reserve,
                                 Asks::notify_below, Asks::notify_below});
    return {.asks = asks,
            .percent = asks == Asks::notify_below ? dice.one_of({1, 10, 25, 26, 35, 50, 60, 80})
                                                  : dice.one_of({1, 5, 10, 20, 30, 40, 50, 60, 75, 90, 100, 101}),
            .varies_size = dice.one_in(3),
            .first_step = dice.one_of({1, 1, 2, 5, 7, 21}),
            .patience = dice.one_of({0, 1, 3, 10, 40, 300, 1'200}),
            .hold = dice.one_of({0, 0, 0, 1, 5, 30}),
            .pause = dice.one_of({0, 0, 1, 4, 20, 70, 256, 1'100})};
}

// A connection, which consumers of several queues may share.
struct Socket {
    Bytes max_unsent = unlimited;
    Steps latency = 0;
    Count writes_left = unlimited; // before it freezes
    bool reports_late = false;     // the consumer can answer before the broker learns that the write has completed
    Bytes unsent = 0;
};

enum class Kind {
    absent,
    steady,   // acknowledges at each visit
    batch,    // acknowledges when its prefetch is used up
    hung,     // never acknowledges
    polling,  // pulls, acknowledges and leaves
    crashing, // pulls and leaves
    leaving,  // is steady, but disconnects for each of its breaks
    fitful,   // is steady, but hardly pulls during its breaks
};

// A broker that follows the manual pulls when the queue is ready and when a consumer gains credit, and only then.
enum class Pulls { when_due, when_ready_and_at_visits, only_at_visits };

struct ConsumerHabits {
    Kind kind = Kind::steady;
    Pulls pulls = Pulls::when_due;
    Count prefetch = 1;
    Steps period = 1;           // of its visits
    Count max_acks = unlimited; // in one visit, which otherwise has a random number of them
    Count shuffled_percent = 0; // of its answers, which are not for its oldest message
    Count rejected_percent = 0; // of its answers
    Count removed_percent = 0;  // of its acknowledgements, for which the broker removes the message instead
    Steps arrives_at = 0;
    Steps work_steps = 1, break_steps = 0; // which alternate
    std::shared_ptr<Socket> socket = std::make_shared<Socket>();
};

inline ConsumerHabits random_consumer(Dice& dice) {
    using enum Kind;
    ConsumerHabits habits;
    habits.kind = dice.pick({absent, absent, steady, steady, steady, steady, batch, hung, polling, polling, crashing});
    habits.pulls = habits.kind == steady && dice.one_in(4) ? Pulls::only_at_visits : Pulls::when_ready_and_at_visits;
    habits.prefetch = dice.one_of({1, 1, 2, 5, 5, 20, 60});
    habits.period = dice.one_in(3) ? dice.one_of({99, 100, 101, 150, 999, 1'000, 1'001}) : dice.one_of({1, 2, 3, 5, 10, 30});
    habits.max_acks = habits.prefetch;
    habits.shuffled_percent = 12;
    habits.rejected_percent = 3;
    *habits.socket = {.latency = dice.one_of({0, 0, 0, 1, 3, 40}), .reports_late = true};
    return habits;
}

struct WriterHabits {
    Count burst = 0; // at most
    Steps period = 1;
    Count active_percent = 100;    // of the periods
    Count uncommitted_percent = 0; // of the messages
    Count reserved_percent = 0;    // of the messages
    Steps commit_steps = 1;        // on average
    Count aborted_percent = 5;     // of the uncommitted messages
};

inline WriterHabits random_writer(Dice& dice) {
    return {.burst = dice.one_of({0, 0, 1, 3, 20}),
            .period = dice.one_of({2, 7, 30, 130}),
            .uncommitted_percent = dice.one_of({0, 0, 30, 100}),
            .reserved_percent = dice.one_of({0, 0, 50, 100}),
            .commit_steps = dice.one_of({1, 3, 40})};
}

// `share` is the broker's limit divided by the number of its queues.
inline qc_queue_options random_options(Dice& dice, Bytes share) {
    auto options = sized<qc_queue_options>();
    options.limit_bytes = dice.one_of({0, 0, 0, 0, share / 3, share});
    options.high_percent = dice.pick({0U, 0U, 0U, 30U, 100U});
    options.page_messages = dice.pick({0U, 0U, 5U, 50U});
    options.page_bytes = dice.one_of({0, 0, share / 10, share});
    options.lazy_dispatch = dice.one_in(12);
    options.bypass_cache = dice.one_in(12);
    return options;
}

struct QueueHabits {
    qc_queue_options options = sized<qc_queue_options>();
    bool reads_ahead = false;
    StoreHabits store;
    WriterHabits writer;
    std::vector<ConsumerHabits> consumers;
    std::vector<RequestHabits> requests; // at its own tracker

    Bytes usual_size = 0;
    std::function<Bytes(Dice&, Bytes usual_size)> size;
    Count gap_percent = 5; // of the sequence numbers
    Count max_gap = 1;
    bool reports_expiry_late = false;

    Steps added_at = 0;
    Count first_messages = 0;
    bool is_restart = true;          // the first messages are recovered, and not pushed
    bool is_counted = false;         // the queue learns their number
    bool keeps_redeliveries = false; // the store has a count for some of them
    Sequence first_sequence = 1;
};
