// Each row works on a few queues or messages among many, so that it shows the algorithm and not cache misses. The two rows
// "in turn" and "oldest" cannot: they go through all of them.
#include "scaling.hpp"

#include "samples.hpp"
#include "stores.hpp"

#include <cstdio>
#include <cstdlib>
#include <ctime>

namespace {

void require(bool is_true) {
    if (!is_true) std::abort();
}

struct InstantStore : queuecore::Store {
    std::size_t fetch(std::uint64_t first, std::uint64_t, std::size_t, std::uint64_t, qc_message* out) override {
        *out = {first, 0, body_bytes, 0};
        return 1;
    }
};

struct Queue {
    InstantStore store;
    queuecore::Cursor cursor;
    std::uint64_t pushed = 0;

    explicit Queue(const queuecore::Usage& broker) : cursor(queuecore::Usage(0, &broker), store) {}
    void push() { require(cursor.push({++pushed, 0, body_bytes, 0})); }
    // The sequence, or 0.
    std::uint64_t pull() {
        qc_message message{};
        cursor.pull(&message, 1);
        return message.sequence;
    }
};

// Queues with a cached message each.
struct IdleQueues {
    queuecore::Usage broker{1 << 30};
    std::deque<Queue> queues;

    explicit IdleQueues(std::size_t count) {
        while (queues.size() < count) queues.emplace_back(broker).push();
    }
    void pass() {
        queues[0].push();
        require(queues[0].cursor.ack(queues[0].pull()));
    }
    void create() { queues.emplace_back(broker), queues.pop_back(); }
};

// Queues with a hard limit wait at a full broker, whose budget is one message.
struct WaitingQueues {
    queuecore::Usage broker{std::uint64_t{10} * body_bytes};
    Queue* ready = nullptr;
    std::deque<Queue> queues;

    explicit WaitingQueues(std::size_t count) {
        qc_cursor_options options{};
        options.hard_limit = 1;
        broker.increase(std::uint64_t{10} * body_bytes);
        while (queues.size() < count) {
            Queue& queue = queues.emplace_back(broker);
            queue.cursor.configure(options);
            require(!queue.cursor.push({1, 0, body_bytes, 0}));
            queue.cursor.open(2, 1'000'000);
            queue.cursor.on_ready([this, &queue] { ready = &queue; });
            queue.pull();
        }
        queues[0].cursor.ack(1);
    }
    void serve() {
        Queue& queue = *ready;
        require(queue.cursor.ack(queue.pull()) && queue.pull() == 0);
    }
    void wait_again() {
        Queue& queue = queues[ready == &queues[0] ? 1 : 0];
        queue.cursor.pull(nullptr, 0);
        require(queue.pull() == 0);
    }
};

struct HeldMessages {
    queuecore::Usage broker{std::uint64_t{1} << 40};
    Queue queue{broker};
    std::uint64_t oldest = 1;

    explicit HeldMessages(std::size_t count) {
        while (queue.pushed < count) queue.push(), queue.pull();
    }
    void slide() {
        queue.push();
        require(queue.pull() != 0 && queue.cursor.ack(oldest++));
    }
    void requeue() {
        require(queue.cursor.requeue(oldest) && queue.cursor.requeue(queue.pushed));
        require(queue.pull() == oldest && queue.pull() == queue.pushed);
    }
    void evict() { require(queue.cursor.requeue(oldest) && queue.cursor.evict(1) != 0 && queue.pull() == oldest); }
    void purge() {
        queue.push(), queue.push();
        queue.cursor.remove(queue.pushed);
        queue.cursor.clear();
    }
};

template <typename Setup>
double compare(const char* what, std::size_t size, std::initializer_list<std::pair<const char*, void (Setup::*)()>> rows) {
    constexpr int rounds = 11, steps = 10'000;
    Setup usual(size), large(10 * size);
    double worst = 0;
    std::printf("With %zu and %zu %s\n", size, 10 * size, what);
    for (const auto& row : rows) {
        const auto time = [&](Setup& setup, Samples& nanoseconds) {
            const std::clock_t begin = std::clock();
            for (int step = 0; step < steps; ++step) (setup.*row.second)();
            return nanoseconds.values.emplace_back(static_cast<double>(std::clock() - begin) * (1e9 / CLOCKS_PER_SEC) / steps);
        };
        Samples few, many, ratios;
        for (int round = 0; round < rounds; ++round) ratios.values.push_back(time(large, many) / time(usual, few));
        std::printf("  %-34s %6.0f ns %6.0f ns   ratio %.2f (%.2f to %.2f)\n", row.first, few.median(), many.median(),
                    ratios.median(), ratios.at(0.1), ratios.at(0.9));
        worst = std::max(worst, ratios.median());
    }
    return worst;
}

} // namespace

double measure_scaling() {
    return std::max({
        compare<IdleQueues>("idle queues", 10'000,
                            {{"push, pull, ack", &IdleQueues::pass}, {"create, destroy", &IdleQueues::create}}),
        compare<WaitingQueues>("waiting queues", 10'000,
                               {{"read, ack and wait, in turn", &WaitingQueues::serve},
                                {"end a wait, wait again", &WaitingQueues::wait_again}}),
        compare<HeldMessages>("held messages", 100'000,
                              {{"push, pull, ack the oldest", &HeldMessages::slide},
                               {"requeue both ends, pull them", &HeldMessages::requeue},
                               {"requeue, evict, read again", &HeldMessages::evict},
                               {"push two, remove, clear", &HeldMessages::purge}}),
    });
}
