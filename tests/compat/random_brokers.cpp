// Seeded random brokers, written with the calls of 0.2.0. Prints one line for each, which compare_brokers.py compares between
// two libraries. All runs on one thread and reads no clock.
#include "../check.h"
#include <queuecore.hpp>

#include <deque>
#include <iostream>
#include <list>
#include <numeric>
#include <random>

namespace {

using Bytes = std::uint64_t;

struct Broker {
    explicit Broker(int seed) : random(seed) {}
    std::uint64_t one_of(std::initializer_list<std::uint64_t> values) { return values.begin()[random() % values.size()]; }

    std::mt19937_64 random;
    Bytes limit = one_of({1 << 20, 8 << 20, 64 << 20});
    queuecore::Usage memory{limit};
    bool is_in_pull = false, has_deadlock = false; // on_ready takes a lock that is held during pulls
    std::uint64_t loaded = 0, refused_by_cache = 0;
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
        cursor.configure(options);
        cursor.open(1, pushed);
        cursor.on_ready([this] { may_pull = true, broker.has_deadlock |= broker.is_in_pull; });
    }

    // Returns whether anything has happened.
    bool step() {
        int steps = 0;
        for (std::uint64_t i = 0; i < send_rate; ++i) steps += static_cast<int>(produce());
        for (std::uint64_t i = 0; i < receive_rate; ++i) steps += static_cast<int>(pull()) + static_cast<int>(acknowledge());
        return steps > 0;
    }
    bool is_done() const { return receive_rate == 0 || acknowledged == sizes.size(); }
    Bytes missing_batch() const {
        if (is_done() || held >= next_batch()) return 0;
        return std::accumulate(sizes.data() + acknowledged, sizes.data() + acknowledged + next_batch(), Bytes{0});
    }

  private:
    bool produce() {
        if (committed == sizes.size()) return false;
        if (pushed < sizes.size() && !cursor.push(message(++pushed), true) && broker.memory.percent() >= 68) ++broker.refused_by_cache;
        if (pushed == sizes.size() || pushed - committed > open_writes) cursor.committed(++committed);
        return true;
    }
    bool pull() {
        std::vector<qc_message> out(std::min(per_pull, credit - held));
        if (!may_pull) return false;
        broker.is_in_pull = true;
        const std::size_t count = cursor.pull(out.data(), out.size());
        broker.is_in_pull = false;
        for (std::size_t i = 0; i < count; ++i) CHECK(out[i].sequence == acknowledged + ++held);
        may_pull = count > 0 || out.empty();
        return count > 0;
    }
    bool acknowledge() {
        const std::uint64_t count = next_batch();
        if (count == 0 || held < count || !broker.memory.try_reserve(result_bytes)) return false;
        broker.memory.decrease(result_bytes);
        for (std::uint64_t i = 0; i < count; ++i, --held) CHECK(cursor.ack(++acknowledged));
        return true;
    }
    std::size_t fetch(std::uint64_t first, std::uint64_t last, std::size_t most, Bytes max_bytes, qc_message* out) override {
        std::size_t count = 0;
        for (Bytes bytes = 0; count < most && first + count <= last; ++count) {
            out[count] = message(first + count);
            bytes += out[count].size_bytes;
            if (count > 0 && bytes > max_bytes) break;
        }
        broker.loaded += count;
        return count;
    }
    std::uint64_t next_batch() const { return std::min(batch, sizes.size() - acknowledged); }
    qc_message message(std::uint64_t sequence) const { return {sequence, 0, sizes.at(sequence - 1), 0}; }

    Broker& broker;
    const Bytes limit = broker.one_of({0, broker.limit / 2, broker.limit / 8}), result_bytes = broker.one_of({0, 0, 0, 1'000});
    const std::uint64_t send_rate = broker.one_of({1, 10}), receive_rate = broker.one_of({0, 1, 1, 10}); // 0: an idle queue
    const std::uint64_t batch = broker.one_of({1, 1, 1, 5, 20}), credit = batch * broker.one_of({1, 4, 1'000});
    const std::uint64_t per_pull = broker.one_of({1, 50}), open_writes = broker.one_of({0, 0, 10});
    queuecore::Usage memory{limit, &broker.memory};
    queuecore::Cursor cursor{memory, *this};
    std::vector<std::uint32_t> sizes;
    std::uint64_t pushed = 0, committed = 0, acknowledged = 0, held = 0;
    bool may_pull = true;
};

void play(int seed) {
    Broker broker(seed);
    const std::uint64_t fill = broker.one_of({0, 0, 0, 50, 85, 92, 96, 99, 100});
    broker.memory.increase(broker.limit * fill / 100);
    std::list<Queue> queues;
    for (auto count = broker.one_of({1, 2, 4, 10, 25}); count > 0; --count) queues.emplace_back(broker);
    for (bool has_moved = true; std::exchange(has_moved, false);) {
        for (Queue& queue : queues) has_moved |= queue.step();
    }
    bool has_ended = true;
    Bytes batches = 0;
    for (const Queue& queue : queues) {
        has_ended &= queue.is_done();
        batches += queue.missing_batch();
    }
    std::cout << "seed=" << seed << " ended=" << has_ended << " deadlock=" << broker.has_deadlock << " loaded=" << broker.loaded
              << " refused_by_cache=" << broker.refused_by_cache << " fill=" << fill
              << " end=" << broker.memory.percent() << " batches=" << batches * 100 / broker.limit << '\n';
}

} // namespace

int main() {
    for (int seed = 0; seed < 2'000; ++seed) play(seed);
}
