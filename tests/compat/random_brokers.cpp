// random_brokers FIRST END: seeded random brokers on one thread. Prints a line for each, which compare_brokers.py compares
// between two libraries. Seeds below 1,000,000 use only the calls of 0.2.0; the others also those of later releases.
// With -DWITH_GROUPS, the same brokers use groups, as their manual says: they always tick, and never evict by themselves.
#include "../check.h"
#ifdef WITH_GROUPS
#include "grouped_cursor.hpp"
#endif
#include "../harness/simulated_clock.hpp"
#include <queuecore.hpp>

#include <iostream>
#include <list>
#include <numeric>
#include <optional>
#include <random>
#include <string>

#define HAS_LATER_CALLS (QC_VERSION >= (2 << 8 | 1))

namespace {

using Bytes = std::uint64_t;

struct Broker {
    explicit Broker(int seed) : random(seed), is_later(seed >= 1'000'000) {}
    std::uint64_t one_of(std::initializer_list<std::uint64_t> values) { return values.begin()[random() % values.size()]; }
    // A feature of a later release is on in one of so many cases.
    bool later(std::uint64_t cases) { return is_later && random() % cases == 0; }

    std::mt19937_64 random;
    const bool is_later;
    const Bytes limit = one_of({1 << 20, 8 << 20, 64 << 20});
    queuecore::Usage memory{limit};
    const bool has_hard_limit = later(4), ticks = later(3), evicts = later(3), has_tenants = later(3);
    std::list<queuecore::Usage> tenants;
#ifdef WITH_GROUPS
    Groups groups;
    const bool has_timer = true;
#else
    const bool has_timer = ticks;
#endif
    bool is_in_pull = false, has_deadlock = false; // on_ready takes a lock that is held during pulls
    bool is_short = false;                         // a pull waits for a parent
    std::uint64_t loaded = 0, reads = 0, refused_by_cache = 0;

    queuecore::Usage& new_parent() {
        if (!has_tenants) return memory;
        if (tenants.empty() || random() % 4 == 0) tenants.emplace_back(one_of({0, limit / 2, limit}), &memory);
        return tenants.back();
    }
};

class Queue : queuecore::Store {
  public:
    explicit Queue(Broker& owner) : broker(owner) {
        const Bytes largest = broker.one_of({500, 4'000, 21'000});
        sizes.resize(broker.one_of({300, 2'000}));
        for (auto& size : sizes) size = largest / 20 + broker.random() % largest;
        pushed = committed = sizes.size() * broker.one_of({0, 1, 2}) / 2;
        qc_cursor_options options{};
        options.page_messages = broker.one_of({0, 0, 20});
        options.lazy_dispatch = broker.one_of({0, 0, 0, 1});
#if HAS_LATER_CALLS
        options.hard_limit = static_cast<std::uint64_t>(broker.has_hard_limit);
#endif
        cursor.configure(options);
        cursor.open(1, pushed);
        cursor.on_ready([this] { may_pull = true, broker.has_deadlock |= broker.is_in_pull; });
    }

    // Returns whether anything has happened.
    bool step() {
#ifdef WITH_GROUPS
        broker.groups.ask();
#endif
        int steps = static_cast<int>(finish_read());
        for (std::uint64_t i = 0; i < send_rate; ++i) steps += static_cast<int>(produce());
        if (pause > 0) return --pause, true;
        for (std::uint64_t i = 0; i < receive_rate && !is_gone && pause == 0; ++i) {
            steps += static_cast<int>(pull()) + static_cast<int>(acknowledge()) + static_cast<int>(leave());
        }
        return steps > 0 || started;
    }
    bool evict_if_idle() {
#if HAS_LATER_CALLS && !defined(WITH_GROUPS)
        return (receive_rate == 0 || is_gone) && cursor.evict(broker.limit / 20) > 0;
#else
        return false;
#endif
    }
    bool is_done() const { return receive_rate == 0 || is_stalled || is_gone || acknowledged == sizes.size(); }
    // The batch that a consumer waits for, or what one that has stalled keeps.
    Bytes awaited() const { return has_stalled() ? cursor.stats().bytes : missing_batch(); }
    bool has_stalled() const { return is_stalled && receive_rate > 0; }
    bool has_reserved() const { return reserves; }
    bool waits_for_own_limit() const { return missing_batch() > 0 && last_wait == QC_WAIT_MEMORY; }
    bool waits_for_result() const { return !is_done() && held >= next_batch(); }

  private:
    bool produce() {
        if (committed == sizes.size()) return false;
        if (pushed < sizes.size() && !push(message(++pushed)) && broker.memory.percent() >= 68) ++broker.refused_by_cache;
        if (pushed == sizes.size() || pushed - committed > open_writes) cursor.committed(++committed);
        return true;
    }
    bool push(const qc_message& next) {
#if HAS_LATER_CALLS
        if (reserves) {
            if (auto room = usage().try_acquire(next.size_bytes)) return cursor.push_reserved(next, room, true);
        }
#endif
        return cursor.push(next, true);
    }
    bool pull() {
        std::vector<qc_message> out(std::min(per_pull, credit - held));
        if (!may_pull) return false;
        const std::size_t count = pull_into(out);
        for (std::size_t i = 0; i < count; ++i) CHECK(out[i].sequence == acknowledged + ++held);
        broker.is_short |= last_wait == QC_WAIT_PARENT;
        return count > 0;
    }
    std::size_t pull_into(std::vector<qc_message>& out) {
        // With a hard limit or ticks, the manual asks for DeferReady instead.
        broker.is_in_pull = !broker.has_hard_limit && !broker.ticks;
        const std::size_t count = cursor.pull(out.data(), out.size(), &last_wait);
        broker.is_in_pull = false;
        may_pull = count > 0 || out.empty();
        return count;
    }
    bool acknowledge() {
        const std::uint64_t count = next_batch();
        if (is_stalled || count == 0 || held < count || !broker.memory.try_reserve(result_bytes)) return false;
        broker.memory.decrease(result_bytes);
        for (std::uint64_t i = 0; i < count; ++i, --held) CHECK(cursor.ack(++acknowledged));
        return true;
    }
    // After each 100 messages the consumer disconnects, for a while or for ever.
    bool leave() {
        if (!leaves || acknowledged < left_at + 100) return false;
#ifdef WITH_GROUPS
        cursor.consumers_left();
        held = 0;
        may_pull = true;
#else
        for (; held > 0; --held) cursor.requeue(acknowledged + held);
        std::vector<qc_message> nothing;
        pull_into(nothing);
#endif
        left_at = acknowledged, pause = 20, is_gone = !returns;
        return true;
    }
    std::size_t fetch(std::uint64_t first, std::uint64_t last, std::size_t most, Bytes max_bytes, qc_message* out) override {
        std::size_t count = 0;
        for (Bytes bytes = 0; count < most && first + count <= last; ++count) {
            out[count] = message(first + count);
            bytes += out[count].size_bytes;
            if (count > 0 && bytes > max_bytes) break;
        }
        broker.loaded += count, ++broker.reads;
#if HAS_LATER_CALLS
        if (is_async) return started.emplace(out, out + count), QC_FETCH_STARTED;
#endif
        return count;
    }
    bool finish_read() {
        const auto page = std::exchange(started, std::nullopt);
#if HAS_LATER_CALLS
        if (page) cursor.fetched(page->data(), page->size());
#endif
        return page.has_value();
    }
    std::uint64_t next_batch() const { return std::min(batch, sizes.size() - acknowledged); }
    Bytes missing_batch() const {
        if (is_done() || held >= next_batch()) return 0;
        return std::accumulate(sizes.data() + acknowledged, sizes.data() + acknowledged + next_batch(), Bytes{0});
    }
    qc_message message(std::uint64_t sequence) const { return {sequence, 0, sizes.at(sequence - 1), 0}; }

    Broker& broker;
    const Bytes limit = broker.one_of({0, broker.limit / 2, broker.limit / 8}), result_bytes = broker.one_of({0, 0, 0, 1'000});
    const std::uint64_t send_rate = broker.one_of({1, 10}), receive_rate = broker.one_of({0, 1, 1, 10}); // 0: an idle queue
    const std::uint64_t batch = broker.one_of({1, 1, 1, 5, 20}), credit = batch * broker.one_of({1, 4, 1'000});
    const std::uint64_t per_pull = broker.one_of({1, 50}), open_writes = broker.one_of({0, 0, 10});
    const bool is_async = broker.later(3), reserves = broker.later(3), is_stalled = broker.later(16);
    const bool leaves = broker.later(4), returns = broker.later(2);
#ifdef WITH_GROUPS
    GroupedCursor cursor{broker.groups, broker.new_parent(), limit, *this};
    queuecore::Usage& usage() { return cursor.usage(); }
#else
    queuecore::Usage memory{limit, &broker.new_parent()};
    queuecore::Cursor cursor{memory, *this};
    queuecore::Usage& usage() { return memory; }
#endif
    std::vector<std::uint32_t> sizes;
    std::optional<std::vector<qc_message>> started;
    std::uint64_t pushed = 0, committed = 0, acknowledged = 0, held = 0, left_at = 0, pause = 0;
    qc_wait last_wait = QC_WAIT_NONE;
    bool may_pull = true, is_gone = false;
};

// Returns whether anything has happened.
bool play_round(Broker& broker, std::list<Queue>& queues) {
    bool has_moved = false;
    for (Queue& queue : queues) has_moved |= queue.step();
    if (broker.evicts && std::exchange(broker.is_short, false)) {
        for (Queue& queue : queues) has_moved |= queue.evict_if_idle();
    }
#ifdef WITH_GROUPS
    simulated_ms += 10;
    broker.groups.tick();
    has_moved |= broker.groups.ask();
#elif HAS_LATER_CALLS
    if (broker.ticks) {
        simulated_ms += 10;
        broker.memory.tick();
        for (auto& tenant : broker.tenants) tenant.tick();
    }
#endif
    return has_moved;
}

void play(int seed) {
    Broker broker(seed);
    const std::uint64_t fill = broker.one_of({0, 0, 0, 50, 85, 92, 96, 99, 100});
    broker.memory.increase(broker.limit * fill / 100);
    std::list<Queue> queues;
    for (auto count = broker.one_of({1, 2, 4, 10, 25}); count > 0; --count) queues.emplace_back(broker);
    const auto has_ended = [&] { return std::all_of(queues.begin(), queues.end(), [](const Queue& it) { return it.is_done(); }); };
    // Ticks end a hold after 10 s at the latest.
    for (int calm = 0; calm <= (broker.has_timer && !has_ended() ? 1'100 : 0);) calm = play_round(broker, queues) ? 0 : calm + 1;

    Bytes awaited = 0, lowest_limit = broker.limit;
    bool own_limit = false, result = false, stalled = false, reserves = false;
    for (const Queue& queue : queues) {
        awaited += queue.awaited();
        own_limit |= queue.waits_for_own_limit();
        stalled |= queue.has_stalled();
        reserves |= queue.has_reserved();
        result |= queue.waits_for_result();
    }
    for (const auto& tenant : broker.tenants) {
        if (const Bytes limit = tenant.stats().limit_bytes) lowest_limit = std::min(lowest_limit, limit);
    }
    std::cout << "seed=" << seed << " ended=" << has_ended() << " deadlock=" << broker.has_deadlock << " loaded=" << broker.loaded
              << " reads=" << broker.reads << " refused_by_cache=" << broker.refused_by_cache << " fill=" << fill
              << " end=" << broker.memory.percent() << " awaited=" << awaited * 100 / lowest_limit << " own_limit=" << own_limit
              << " result=" << result << " stalled=" << stalled << " reserves=" << reserves << '\n';
}

} // namespace

int main(int count, char** arguments) {
    CHECK(count == 3);
    for (int seed = std::stoi(arguments[1]); seed < std::stoi(arguments[2]); ++seed) {
        if (HAS_LATER_CALLS || seed < 1'000'000) play(seed);
    }
}
