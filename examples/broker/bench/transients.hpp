// Compares the CPU time and the writes of transient messages with those of durable ones.
#ifndef BENCH_BROKER_TRANSIENTS_HPP
#define BENCH_BROKER_TRANSIENTS_HPP

#include "../../store/temporary_file.hpp"
#include "client.hpp"

#include <ctime>

/// One queue gets ten times the memory limit in messages of 1 KiB.
struct TransientWorkload {
    std::string name;
    enum Kind : std::uint8_t { keeping_up, beside_idle_backlog, backlog } kind;
    std::uint64_t memory_limit;
};

/// Both are per message. The CPU time includes all threads, the clients and the kernel.
struct Cost {
    double cpu_micros, rows;
};

inline Cost measure_cost(const TransientWorkload& workload, std::uint64_t durable_percent) {
    const std::uint64_t per_limit = workload.memory_limit / 1024, messages = 10 * per_limit;
    const TemporaryFile file;
    MessageStore store(file.path());
    const queuecore::Usage memory(workload.memory_limit);
    Options options;
    options.disk_quota = store.capacity() - 2 * store.limits.max_message_bytes;
    std::optional<Client> idle, busy;
    std::optional<Broker> broker(std::in_place, store, memory, [](ConnectionId) {}, options);
    const auto run_until = [&](const EventLoop::Task& start, const std::function<bool()>& is_done) {
        broker->post(start);
        for (bool has_finished = false; !has_finished; std::this_thread::sleep_for(std::chrono::milliseconds(5))) {
            const auto answer = std::make_shared<std::promise<bool>>();
            broker->post([&is_done, answer] { answer->set_value(is_done()); });
            has_finished = answer->get_future().get();
        }
    };
    if (workload.kind == TransientWorkload::beside_idle_backlog) {
        run_until([&] { idle.emplace(*broker, "idle").produce({2 * per_limit, 2000, 1024, false}); },
                  [&] { return idle->confirmed == 2 * per_limit; });
    }

    const std::clock_t start = std::clock();
    const auto produce = [&] {
        busy.emplace(*broker, "busy");
        if (workload.kind != TransientWorkload::backlog) busy->consume();
        busy->produce({messages, 2000, 1024, false, durable_percent});
    };
    run_until(produce, [&] { return busy->confirmed == messages; });
    const auto consume = [&] {
        if (workload.kind == TransientWorkload::backlog) busy->consume();
    };
    run_until(consume, [&] { return busy->acknowledged == messages && broker->consumers().pending_deletes() == 0; });
    const double micros = 1e6 * static_cast<double>(std::clock() - start) / CLOCKS_PER_SEC;
    const auto count = static_cast<double>(messages), spilled = static_cast<double>(broker->spilled_messages());
    return {micros / count, static_cast<double>(durable_percent) / 100 + spilled / count};
}

#endif
