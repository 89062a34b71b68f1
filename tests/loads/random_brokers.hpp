// Seeded brokers that need not follow the guide: they can be full of other memory, keep their bodies, and have large batches.
#ifndef QUEUECORE_TESTS_LOADS_RANDOM_BROKERS_HPP
#define QUEUECORE_TESTS_LOADS_RANDOM_BROKERS_HPP

#include "broker.hpp"

#include <list>

namespace random_brokers {

enum class Calls {
    basic,
    advanced,  // also tenants, reservations, hard limits, asynchronous reads, and consumers that stall or leave
    releasing, // also a read limit, released bodies and read-ahead
};

constexpr Nanoseconds round_time = 10 * millisecond;

// The producer and the consumer of one queue, which act once per round.
class Clients {
  public:
    Clients(Broker& broker, Queue& queue, Count total, Dice& dice, Calls calls, std::optional<int> release_percent)
        : broker_(broker), queue_(queue), total_(total), committed_(queue.table.last()), release_percent_(release_percent) {
        const auto is_advanced = [&](Count one_in) { return calls != Calls::basic && dice.one_in(one_in); };
        sends_per_round_ = dice.one_of({1, 10});
        max_uncommitted_ = dice.one_of({0, 0, 10});
        reserves_ = is_advanced(3);
        turns_per_round_ = dice.one_of({0, 1, 1, 10});
        batch_ = dice.one_of({1, 1, 1, 5, 20});
        prefetch_ = batch_ * dice.one_of({1, 4, 1'000});
        queue.max_per_pull = dice.one_of({1, 50});
        result_bytes_ = dice.one_of({0, 0, 0, 1'000});
        is_stalled_ = is_advanced(16);
        leaves_ = is_advanced(4);
        returns_ = is_advanced(2);
        if (turns_per_round_ > 0) connect();
    }

    void play_round() {
        for (Count i = 0; i < sends_per_round_; ++i) produce();
        if (rounds_away_ == 1) connect();
        if (rounds_away_ > 0) rounds_away_ -= 1;
        for (Count i = 0; i < turns_per_round_ && rounds_away_ == 0; ++i) {
            queue_.dispatch();
            acknowledge();
            leave();
        }
    }

    // It rises with every event.
    Count progress() const { return committed_ + queue_.counts.delivered + acknowledged(); }
    bool is_done() const { return committed_ == total_ && (turns_per_round_ == 0 || is_stalled_ || acknowledged() == total_); }

    // The batch that the consumer waits for, or what one that has stalled keeps.
    Bytes awaited_bytes() const {
        if (is_stalled_ && turns_per_round_ > 0) return queue_.stats().bytes;
        if (is_done() || has_batch()) return 0;
        Bytes bytes = 0;
        for (const Row& row : queue_.table.rows().subspan(acknowledged(), next_batch())) bytes += row.bytes;
        return bytes;
    }

    // Whether it waits for its queue's own limit, or for the memory of its result. Neither is guaranteed to end.
    bool has_excuse() const { return !is_done() && (has_batch() || queue_.stats().last_wait == QC_WAIT_MEMORY); }

  private:
    Count acknowledged() const { return queue_.counts.acknowledged; }
    Count next_batch() const { return std::min(batch_, total_ - acknowledged()); }
    bool has_batch() const { return queue_.table.in_flight() >= next_batch(); }

    void connect() {
        queue_.attach(prefetch_, [this](Sequence sequence) {
            if (release_percent_ && queue_.usage().is_under_pressure(*release_percent_)) queue_.release_body(sequence);
        });
    }

    void produce() {
        if (committed_ == total_) return;
        if (queue_.table.last() < total_ && reserves_) queue_.begin_write_and_try_to_reserve();
        else if (queue_.table.last() < total_) queue_.begin_write();
        if (queue_.table.last() == total_ || queue_.table.last() - committed_ > max_uncommitted_) queue_.commit(++committed_);
    }

    void acknowledge() {
        const Count batch = next_batch();
        if (is_stalled_ || batch == 0 || !has_batch() || !broker_.memory.try_reserve(result_bytes_)) return;
        broker_.memory.decrease(result_bytes_);
        for (Count i = 0; i < batch; ++i) queue_.acknowledge(acknowledged() + 1);
        queue_.grant(batch);
    }

    // After every 100 messages, the consumer disconnects, temporarily or permanently.
    void leave() {
        if (!leaves_ || acknowledged() < acknowledged_at_departure_ + 100) return;
        queue_.detach();
        acknowledged_at_departure_ = acknowledged();
        if (returns_) rounds_away_ = 20;
        else turns_per_round_ = 0;
    }

    Broker& broker_;
    Queue& queue_;
    const Count total_;
    Count committed_;
    const std::optional<int> release_percent_;
    Count sends_per_round_, max_uncommitted_, turns_per_round_, batch_, prefetch_;
    Bytes result_bytes_; // the consumer has to reserve these before it acknowledges
    bool reserves_, is_stalled_, leaves_, returns_;
    Count acknowledged_at_departure_ = 0, rounds_away_ = 0;
};

inline Queue& add_queue(Broker& broker, std::size_t group, Count stored, Dice& dice, Calls calls) {
    qc_queue_options& options = broker.world.queue_options;
    options.limit_bytes = dice.one_of({0, broker.memory.limit() / 2, broker.memory.limit() / 8});
    options.page_messages = dice.one_of({0, 0, 20});
    options.lazy_dispatch = dice.one_in(4) ? 1 : 0;
    broker.world.reads_ahead = calls == Calls::releasing && options.lazy_dispatch == 0 && dice.one_in(3);
    const Bytes size_range = dice.one_of({500, 4'000, 21'000});
    Queue& queue = broker.add({.bytes = size_range / 20, .max_extra_bytes = size_range}, stored, group);
    if (calls != Calls::basic && dice.chance(calls == Calls::releasing ? 75 : 33)) queue.read_time = round_time / 2;
    return queue;
}

template <Calls calls>
Outcome play(std::uint64_t seed) {
    Dice dice(seed);
    const Bytes limit = dice.one_of({1, 8, 64}) * MiB;
    Broker broker(limit, 1);
    broker.memory.increase(limit * dice.one_of({0, 0, 0, 50, 85, 92, 96, 99, 100}) / 100);
    broker.world.queue_options.hard_limit = calls != Calls::basic && dice.one_in(4) ? 1 : 0;
    const bool has_tenants = calls != Calls::basic && dice.one_in(3);
    const auto release_percent = calls == Calls::releasing ? std::optional(dice.pick({0, 20, 50, 50})) : std::nullopt;
    const Count max_reads = dice.one_of({1, 2, 16});

    std::list<Clients> all;
    Bytes lowest_limit = limit;
    std::size_t group = 0;
    for (Count left = dice.one_of({1, 2, 4, 10, 25}); left > 0; --left) {
        if (has_tenants && (group == 0 || dice.one_in(4))) {
            const Bytes tenant_limit = dice.one_of({0, limit / 2, limit});
            if (tenant_limit > 0) lowest_limit = std::min(lowest_limit, tenant_limit);
            group = broker.add_tenant(tenant_limit);
        }
        if (calls == Calls::releasing) broker.set_max_reads(max_reads);
        const Count total = dice.one_of({300, 2'000}), stored = total * dice.one_of({0, 1, 2}) / 2;
        all.emplace_back(broker, add_queue(broker, group, stored, dice, calls), total, dice, calls, release_percent);
    }

    // The tracker sets bytes aside for up to 10 s.
    Count progress = 0;
    for (Nanoseconds calm = 0; calm < 11 * second && !std::ranges::all_of(all, &Clients::is_done);) {
        for (Clients& clients : all) clients.play_round();
        broker.run(round_time);
        const Count latest = std::ranges::fold_left(all, Count{0}, [](Count sum, const Clients& one) { return sum + one.progress(); });
        calm = std::exchange(progress, latest) == latest ? calm + round_time : 0;
    }

    Outcome outcome = broker.outcome(broker.all_queues());
    outcome.hangs = !std::ranges::all_of(all, &Clients::is_done);
    const Bytes awaited = std::ranges::fold_left(all, Bytes{0}, [](Bytes sum, const Clients& one) { return sum + one.awaited_bytes(); });
    const bool is_guaranteed = awaited < lowest_limit / 20 && std::ranges::none_of(all, &Clients::has_excuse);
    outcome.note("hang with batches below 5 % of the limit", outcome.hangs && is_guaranteed);
    return outcome;
}

} // namespace random_brokers

#endif
