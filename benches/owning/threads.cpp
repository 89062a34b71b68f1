// Measures the cost of a SharedGroup. run.py calls this program.
//   threads ENGINE LOAD MESSAGES   runs one workload on one thread, so that its instructions can be counted
//   threads                        prints the throughput of two threads, and the latency of their reservations
#include "../usage/spread.hpp"
#include <queuecore/shared_group.hpp>

#include <array>
#include <thread>

namespace {

using Body = std::array<std::uint64_t, 4>;
using Clock = std::chrono::steady_clock;
constexpr std::uint32_t size_bytes = 100;
constexpr std::uint64_t credit = 32;
constexpr int rounds = 11;

struct alignas(128) Queue {
    void read(queuecore::owning::Page<Body>& page) {
        for (std::uint64_t sequence = page.first(); page.add(sequence, size_bytes, Body{sequence});) sequence += 1;
    }
    std::uint64_t delivered = 0, acknowledged = 0;
};
using Group = queuecore::owning::Group<Body, Queue>;

void serve(Group& group, qc_queue_id id, Queue& queue) {
    group.pull(id, credit - (queue.delivered - queue.acknowledged), [&](const auto& delivery) { queue.delivered = delivery.body.front(); });
}

// The event loop of docs/cursor.md, which serves the ready queues after it has handled its events.
struct Loop {
    explicit Loop(const queuecore::Usage& parent) : group(parent) {
        group.on_signal([] {});
    }
    template <typename Work>
    auto with(const Work& work) {
        return work(group);
    }
    void end_of_events() {
        while (const auto ready = group.next_ready()) serve(group, ready.queue, *ready.store);
    }
    Group group;
};

// In these workloads, no call leaves work for an event loop.
struct alignas(128) Shared : queuecore::owning::SharedGroup<Body, Queue> {
    explicit Shared(const queuecore::Usage& parent) : SharedGroup(parent, serve, [] { std::abort(); }) {}
    void end_of_events() {}
};

struct Load {
    bool is_backlog;
    std::uint64_t messages_for_each_call;
    std::uint64_t calls_for_each_wake_up;
};
const std::map<std::string, Load> loads{
    {"single", {false, 1, 1}}, {"batches", {false, credit, 1}}, {"backlog", {true, 1, 1}}, {"bursts", {false, 1, credit}}};

// A producer's events alternate with those of a consumer, which acknowledges and pulls again.
template <typename Host>
void run(Host& host, const Load& load, std::uint64_t messages) {
    const auto queue = std::make_shared<Queue>();
    const qc_queue_id id = host.with([&](Group& group) { return group.add_queue(queue); });
    host.with([&](Group& group) {
        if (load.is_backlog) group.open(id, 1, messages);
        serve(group, id, *queue);
    });
    std::uint64_t last = 0;
    const auto push = [&](Group& group) {
        for (const std::uint64_t end = last + load.messages_for_each_call; last < end; ++last)
            group.push(id, last + 1, size_bytes, Body{last + 1});
    };
    const auto acknowledge = [&](Group& group) {
        for (std::uint64_t i = 0; i < load.messages_for_each_call; ++i) {
            if (group.ack(id, ++queue->acknowledged) != queuecore::owning::Settled::done) std::abort();
        }
        serve(group, id, *queue);
    };
    const auto handle = [&](const auto& event) {
        for (std::uint64_t i = 0; i < load.calls_for_each_wake_up; ++i) host.with(event);
        host.end_of_events();
    };
    while (queue->acknowledged < messages) {
        if (!load.is_backlog) handle(push);
        handle(acknowledge);
    }
}

template <typename Host>
void run_alone(const queuecore::Usage& broker, const Load& load, std::uint64_t messages) {
    Host host(broker);
    run(host, load, messages);
}

// Runs each function on a thread of its own.
double seconds_of(std::initializer_list<std::function<void()>> functions) {
    const auto start = Clock::now();
    std::vector<std::thread> threads(functions.begin(), functions.end());
    for (std::thread& thread : threads) thread.join();
    return std::chrono::duration<double>(Clock::now() - start).count();
}

void print_row(const std::string& name, const std::array<std::vector<double>, 3>& columns) {
    std::printf("  %-18s", name.c_str());
    for (const auto& column : columns) print_spread(column);
    std::printf("\n");
}

void print_throughput(const std::string& name, std::uint64_t messages) {
    const Load& load = loads.at(name);
    std::array<std::vector<double>, 3> ratios;
    for (int round = 0; round < rounds; ++round) {
        const queuecore::Usage broker(1 << 30);
        Shared common(broker);
        const auto on_common = [&] { run(common, load, messages); };
        const auto on_own = [&] { run_alone<Shared>(broker, load, messages); };
        const double of_loop = seconds_of({[&] { run_alone<Loop>(broker, load, messages); }});
        ratios[0].push_back(of_loop / seconds_of({on_own}));
        ratios[1].push_back(2 * of_loop / seconds_of({on_common, on_common}));
        ratios[2].push_back(2 * of_loop / seconds_of({on_own, on_own}));
    }
    print_row(name + ", " + std::to_string(messages), ratios);
}

void print_reservations(std::uint64_t calls) {
    Group group(queuecore::Usage(1 << 30));
    const auto usage = group.usage(group.add_queue(std::make_shared<Queue>()));
    const auto acquire = [&] {
        for (std::uint64_t i = 0; i < calls; ++i) usage->try_acquire(size_bytes).release();
    };
    const auto reserve = [&] {
        for (std::uint64_t i = 0; i < calls && usage->try_reserve(size_bytes); ++i) usage->decrease(size_bytes);
    };
    // The Usage object shares a cache line with its reference count, which the other thread writes.
    const auto reserve_in_c = [calls, tracker = usage->c_ptr()] {
        for (std::uint64_t i = 0; i < calls && qc_usage_try_reserve(tracker, size_bytes) == QC_OK; ++i)
            qc_usage_decrease(tracker, size_bytes);
    };
    const auto adopt = [&] {
        for (std::uint64_t i = 0; i < calls && usage->try_reserve(size_bytes); ++i) usage->adopt(size_bytes).release();
    };
    std::array<std::vector<double>, 3> nanoseconds;
    for (int round = 0; round < rounds; ++round) {
        nanoseconds[0].push_back(seconds_of({acquire, acquire}) * 1e9 / calls);
        nanoseconds[1].push_back(seconds_of({reserve, adopt}) * 1e9 / calls);
        nanoseconds[2].push_back(seconds_of({reserve_in_c, adopt}) * 1e9 / calls);
    }
    print_row(std::to_string(calls), nanoseconds);
}

} // namespace

int main(int count, char** arguments) {
    if (count == 4) {
        const auto engine = std::string(arguments[1]) == "shared" ? run_alone<Shared> : run_alone<Loop>;
        // Run on a second thread, because glibc's locks take fewer instructions in a single-threaded process.
        seconds_of({[&] { engine(queuecore::Usage(1 << 30), loads.at(arguments[2]), std::stoull(arguments[3])); }});
        return 0;
    }
    std::printf("Throughput against a loop on one thread: one thread; two on one shared group; two on two\n");
    for (const char* load : {"single", "batches"}) {
        for (const std::uint64_t messages : {100'000, 1'000'000}) print_throughput(load, messages);
    }
    std::printf(
        "Nanoseconds for a reservation, with two threads at one queue: both acquire; one reserves, one adopts; the same through c_ptr()\n");
    for (const std::uint64_t calls : {500'000, 5'000'000}) print_reservations(calls);
}
