// Scenarios for the advice on the raw history in docs/reference.md.
#ifndef QUEUECORE_TESTS_LOADS_ADVICE_DEDUPLICATION_HPP
#define QUEUECORE_TESTS_LOADS_ADVICE_DEDUPLICATION_HPP

#include "broker.hpp"

namespace advice {

using History = queuecore::History<Sequence>;

inline qc_key key_of(Id id) { return queuecore::key_from_bytes(std::to_string(id), qc_key{}); }

enum class OnDuplicate : std::uint8_t { confirm, share_the_outcome, ask_to_retry };

// A producer resends 20 messages until they are confirmed. Their first writes are slow, and every other one is rejected.
inline std::size_t confirmed_messages_lost(OnDuplicate answer) {
    Broker broker;
    Queue& queue = broker.add_queue();
    qc_history_options options{};
    options.remember_values = 1;
    History history(60 * second, options);
    std::set<Id> confirmed;
    std::set<Sequence> unfinished;
    std::vector<Id> stored;

    const auto may_confirm = [&](Sequence original) {
        if (answer == OnDuplicate::confirm) return true;
        if (answer == OnDuplicate::share_the_outcome) return unfinished.count(original) == 0;
        const Sequence oldest = queue.stats().oldest_open_write;
        return oldest == 0 || original < oldest;
    };
    const auto receive = [&](Id id) {
        if (history.insert(key_of(id), queue.table.last() + 1, broker.now()).is_duplicate()) {
            if (may_confirm(history.original(key_of(id), broker.now()).value_or(0))) confirmed.insert(id);
            return;
        }
        const Sequence sequence = queue.begin_write();
        unfinished.insert(sequence);
        broker.after(250 * millisecond, [&, id, sequence] {
            unfinished.erase(sequence);
            if (sequence <= 20 && sequence % 2 == 0) {
                queue.roll_back(sequence);
                history.forget_key(key_of(id));
            } else {
                queue.commit(sequence);
                stored.push_back(id);
                confirmed.insert(id);
            }
        });
    };
    broker.every(100 * millisecond, [&] {
        for (Id id = 0; id < 20; ++id) {
            if (confirmed.count(id) == 0) receive(id);
        }
    });
    broker.run(second);
    CHECK_EQUAL(confirmed.size(), 20);
    CHECK_AT_MOST(20, history.stats().duplicates);
    for (const Id id : stored) CHECK_EQUAL(confirmed.erase(id), 1);
    return confirmed.size();
}

// 100 messages are resent within the deduplication window, but backpressure lasts beyond its end.
inline int retries_accepted(Advice advice) {
    Broker broker;
    History history(2 * second);
    int accepted = 0;
    const auto send_all = [&] {
        for (Id id = 0; id < 100; ++id) {
            if (advice == Advice::followed && history.find(key_of(id), broker.now()).is_duplicate()) continue;
            broker.admit(broker.write_budget, KiB, [&, id] {
                broker.write_budget.decrease(KiB);
                const auto put = history.insert(key_of(id), 0, broker.now());
                if (!put.added) return;
                ++accepted;
                history.erase(put.entry);
            });
        }
    };
    send_all();
    broker.run(second);
    Reservation outage = broker.write_budget.acquire(broker.write_budget.limit());
    send_all();
    broker.run(2 * second);
    outage.release();
    broker.run(second);
    return accepted - 100;
}

// A queue receives 1,000 messages, and drops all but the newest 10.
inline std::uint64_t live_ids_after_drops(Advice advice) {
    Broker broker;
    Queue& queue = broker.add_queue();
    History history(100 * millisecond);
    broker.every(100 * millisecond, [&] { history.gc(broker.now(), 1000); });
    broker.every(millisecond, [&] {
        queue.push_committed(1);
        history.insert(key_of(queue.table.last()), 0, broker.now());
        if (queue.table.depth() <= 10) return;
        const Sequence oldest = queue.table.oldest();
        queue.expire(oldest);
        if (advice == Advice::followed) history.erase(history.find(key_of(oldest), broker.now()).entry);
    });
    broker.run(second);
    return history.stats().live;
}

// A burst of 100,000 messages is followed by one per second, for 30 deduplication windows.
inline std::uint64_t percent_of_peak_memory_kept(Advice advice) {
    History history(10 * second);
    Id id = 0;
    while (id < 100'000) history.erase(history.insert(key_of(++id), 0, 0).entry);
    const std::uint64_t peak = history.stats().bytes;
    for (Nanoseconds now = 0; now < 300 * second; now += 100 * millisecond) {
        if (now % second == 0) history.erase(history.insert(key_of(++id), 0, now).entry);
        if (advice == Advice::followed) history.gc(now, 1000);
    }
    return history.stats().bytes * 100 / peak;
}

} // namespace advice

#endif
