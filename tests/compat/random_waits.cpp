// Seeded brokers with one large request and a light queue, on a simulated clock. Fails if too many large requests starve that a
// FIFO semaphore serves, or too many light queues wait beside free memory.
#include "../check.h"
#include "../harness/simulated_clock.hpp"
#include <queuecore.hpp>

#include <deque>
#include <iostream>
#include <random>

namespace {

using Number = std::int64_t;
constexpr Number kib = 1024, mib = 1024 * kib, limit = 64 * mib, duration_ms = 200'000;

// A producer with one request at a time, and a consumer that frees a batch after each pause.
struct Flow {
    Number size, send_gap_ms, pause_ms, batch, most_held, next_send_ms = 0, held = 0;
    bool is_asking = false;

    void grant() { ++held, is_asking = false, next_send_ms = simulated_ms + send_gap_ms; }
};

class Library {
  public:
    Library(Number never_freed, std::size_t flows, std::chrono::seconds stall_timeout) {
        broker.increase(never_freed);
        broker.set_stall_timeout(stall_timeout);
        while (queues.size() < flows) queues.emplace_back(0, &broker);
    }
    void ask(std::size_t at, Flow& flow) {
        queues[at].reserve_async(flow.size, [&flow](qc_status status) {
            if (status == QC_OK) flow.grant();
        });
    }
    void release(std::size_t at, Number bytes) { queues[at].decrease(bytes); }
    void tick() { broker.tick(); }
    Number free() const { return limit - broker.bytes(); }

  private:
    queuecore::Usage broker{limit};
    std::deque<queuecore::Usage> queues;
};

class Fifo {
  public:
    explicit Fifo(Number never_freed) : room(limit - never_freed) {}
    void ask(std::size_t at, Flow& flow) { waiting.push_back(&flow), release(at, 0); }
    void release(std::size_t /*at*/, Number bytes) {
        for (room += bytes; !waiting.empty() && waiting.front()->size <= room; waiting.pop_front()) {
            room -= waiting.front()->size;
            waiting.front()->grant();
        }
    }
    void tick() {}
    Number free() const { return room; }

  private:
    Number room;
    std::deque<Flow*> waiting;
};

struct Result {
    bool is_served = false, has_stopped_light_queue = false;
};

// The first flow is the large request, and the last one the light queue.
template <typename Engine, typename... Arguments>
Result play(std::vector<Flow> flows, Arguments... arguments) {
    simulated_ms = 0;
    Engine engine(arguments...);
    Result result;
    for (Number stopped_ms = 0; simulated_ms < duration_ms && !result.is_served; ++simulated_ms) {
        if (simulated_ms % 10 == 0) engine.tick();
        for (std::size_t at = 0; at < flows.size(); ++at) {
            Flow& flow = flows[at];
            const auto produce = [&] {
                while (!flow.is_asking && flow.next_send_ms <= simulated_ms && flow.held < flow.most_held) {
                    flow.is_asking = true;
                    engine.ask(at, flow);
                }
            };
            produce();
            if (at == 0 || (simulated_ms + 7 * static_cast<Number>(at)) % flow.pause_ms != 0) continue;
            for (Number count = std::min(flow.batch, flow.held); count > 0; --count) {
                --flow.held;
                engine.release(at, flow.size);
                produce();
            }
        }
        stopped_ms = flows.back().is_asking && engine.free() >= 2 * mib ? stopped_ms + 1 : 0;
        result.has_stopped_light_queue |= stopped_ms > 500;
        result.is_served = flows[0].held > 0;
    }
    return result;
}

void play_brokers(std::chrono::seconds stall_timeout, int most_starved_percent, int most_stopped) {
    int fit = 0, starved = 0, stopped = 0;
    for (int seed = 0; seed < 600; ++seed) {
        std::mt19937 random(seed);
        const auto one_of = [&](std::initializer_list<Number> values) { return values.begin()[random() % values.size()]; };
        const Number never_freed = limit / 100 * one_of({0, 0, 30, 60});
        std::vector<Flow> flows{{limit / 100 * one_of({3, 10, 30, 50}), 0, 1, 1, 1, 3'000}};
        for (Number count = one_of({1, 2, 4}); count > 0; --count) {
            const Number size = one_of({16, 64, 512}) * kib, pause = one_of({2, 20, 50, 200, 1'000});
            const Number batch = std::max<Number>(1, one_of({2, 10, 30}) * mib * pause / 1'000 / size);
            flows.push_back({size, 0, pause, batch, one_of({8, 24, 64}) * mib / size});
        }
        flows.push_back({8 * kib, 1, 1, 100, 4});
        const Result ours = play<Library>(flows, never_freed, flows.size(), stall_timeout);
        const bool fits = play<Fifo>(flows, never_freed).is_served;
        fit += static_cast<int>(fits);
        starved += static_cast<int>(fits && !ours.is_served);
        stopped += static_cast<int>(ours.has_stopped_light_queue);
    }
    std::cout << "stall timeout " << stall_timeout.count() << " s: " << starved << " of " << fit
              << " requests that fit starve; in " << stopped << " of 600 brokers, the light queue waits over 0.5 s" << std::endl;
    CHECK(starved * 100 <= fit * most_starved_percent && stopped <= most_stopped);
}

} // namespace

int main() {
    play_brokers(std::chrono::seconds(0), 3, 15);
    play_brokers(std::chrono::seconds(2), 0, 49);
}
