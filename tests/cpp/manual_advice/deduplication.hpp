// Scenarios for the advice on the raw history in docs/reference.md.
#ifndef MANUAL_ADVICE_DEDUPLICATION_HPP
#define MANUAL_ADVICE_DEDUPLICATION_HPP

#include "broker.hpp"

namespace manual_advice {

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

    const auto may_confirm = [&](Sequence original) {
        if (answer == OnDuplicate::confirm) return true;
        if (answer == OnDuplicate::share_the_outcome) return unfinished.count(original) == 0;
        const Sequence oldest = broker.group.queue_stats(queue.id).oldest_open_write;
        return oldest == 0 || original < oldest;
    };
    const auto receive = [&](Id id) {
        if (history.insert(key_of(id), queue.last + 1, broker.now).is_duplicate()) {
            if (may_confirm(history.original(key_of(id), broker.now).value_or(0))) confirmed.insert(id);
            return;
        }
        const Sequence sequence = broker.push_uncommitted(queue, id);
        unfinished.insert(sequence);
        broker.after(250 * ms, [&, id, sequence] {
            unfinished.erase(sequence);
            if (sequence <= 20 && sequence % 2 == 0) {
                broker.group.aborted(queue.id, sequence);
                history.forget_key(key_of(id));
            } else {
                broker.commit(queue, sequence, id);
                confirmed.insert(id);
            }
        });
    };
    broker.every(100 * ms, [&] {
        for (Id id = 0; id < 20; ++id) {
            if (confirmed.count(id) == 0) receive(id);
        }
    });
    broker.run(second);
    CHECK_EQUAL(confirmed.size(), 20);
    CHECK_AT_MOST(20, history.stats().duplicates);
    for (const auto& [sequence, id] : queue.rows) CHECK_EQUAL(confirmed.erase(id), 1);
    return confirmed.size();
}

// 100 messages are resent within the deduplication window, but backpressure lasts beyond its end.
inline int retries_accepted(Advice advice) {
    Broker broker;
    History history(2 * second);
    int accepted = 0;
    const auto send_all = [&] {
        for (Id id = 0; id < 100; ++id) {
            if (advice == Advice::followed && history.find(key_of(id), broker.now).is_duplicate()) continue;
            broker.admit(broker.write_budget, kib, [&, id] {
                broker.write_budget.decrease(kib);
                const auto put = history.insert(key_of(id), 0, broker.now);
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
    History history(100 * ms);
    broker.every(100 * ms, [&] { history.gc(broker.now, 1000); });
    broker.every(ms, [&] {
        const Id id = queue.last;
        history.insert(key_of(id), 0, broker.now);
        broker.store(queue, id);
        if (queue.rows.size() <= 10) return;
        const auto oldest = queue.rows.extract(queue.rows.begin());
        broker.group.remove_message(queue.id, oldest.key());
        if (advice == Advice::followed) history.erase(history.find(key_of(oldest.mapped()), broker.now).entry);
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
    for (std::int64_t now = 0; now < 300 * second; now += 100 * ms) {
        if (now % second == 0) history.erase(history.insert(key_of(++id), 0, now).entry);
        if (advice == Advice::followed) history.gc(now, 1000);
    }
    return history.stats().bytes * 100 / peak;
}

} // namespace manual_advice

#endif
