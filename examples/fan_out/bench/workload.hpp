// Describes a simulated broker: its machine, its logs, its clients and what is published. Times are in microseconds.
#ifndef QUEUECORE_BENCHES_FAN_OUT_WORKLOAD_HPP
#define QUEUECORE_BENCHES_FAN_OUT_WORKLOAD_HPP

#include <cmath>
#include <cstdint>
#include <functional>
#include <vector>

constexpr long KiB = 1 << 10, MiB = 1 << 20, ms = 1'000, second = 1'000 * ms, never = 1L << 50, before_start = -1;

struct Random {
    double unit() {
        std::uint64_t x = state += 0x632be59bd9b4e019;
        x = (x ^ x >> 31) * 0x9e3779b97f4a7c15;
        x = (x ^ x >> 29) * 0xbf58476d1ce4e5b9;
        return double((x ^ x >> 32) >> 11) / 0x1p53;
    }
    long below(long end) { return long(unit() * double(end)); }
    long log_uniform(double low, double high) { return long(low * std::pow(high / low, unit())); }
    long pick(std::initializer_list<long> values) { return values.begin()[below(long(values.size()))]; }

    std::uint64_t state = 1;
};

struct Client {
    bool finishes() const { return connects_at != never && hangs_at == never && freezes_at == never; }

    int log;
    long round_trip;
    long first = 1, connects_at = 0, prefetch = 20, work = 0;
    double bytes_per_us = 125;
    long hangs_at = never;   // it stops acknowledging
    long freezes_at = never; // its socket stops
};

// The messages that match one filter, or an ordinary queue.
struct Log {
    bool is_queue = false;
    std::vector<int> clients{};
};

struct Publish {
    long time, bytes;
    std::vector<int> logs;
};

struct Workload {
    using Adjust = std::function<void(Client&, long index)>;

    int topic(long subscribers, const Adjust& adjust = {}) {
        const int log = int(logs.size());
        logs.emplace_back();
        for (long i = 0; i < subscribers; ++i) {
            logs[log].clients.push_back(int(clients.size()));
            clients.push_back({log, ms + dice.below(4 * ms)});
            if (adjust) adjust(clients.back(), i);
        }
        return log;
    }

    int queue(const Adjust& adjust = {}) {
        const int log = topic(1, adjust);
        logs[log].is_queue = true;
        return log;
    }

    void publish(int log, long count, long bytes, long start, long interval = 0) {
        for (long i = 0; i < count; ++i) messages.push_back({start + i * interval, bytes, {log}});
    }

    // Each filter matches a random fraction of 100 subjects.
    void wildcards(long filters, long subscribers, double fraction, long count, long bytes, long start, long interval) {
        std::vector<std::vector<int>> matches(100);
        for (long i = 0; i < filters; ++i) {
            const int log = topic(subscribers);
            for (auto& subject : matches) {
                if (dice.unit() < fraction) subject.push_back(log);
            }
        }
        for (long i = 0; i < count; ++i) messages.push_back({start + i * interval, bytes, matches[dice.below(100)]});
    }

    // Gives the client one of six problems. A higher number leaves it healthy.
    void impair(Client& client, long problem, long duration) {
        if (problem == 0) client.work = dice.log_uniform(3 * ms, 50 * ms);
        if (problem == 1) client.bytes_per_us = double(dice.log_uniform(200, 4'000)) / 1'000;
        if (problem == 2) client.hangs_at = dice.below(duration);
        if (problem == 3) client.freezes_at = dice.below(duration);
        if (problem == 4) client.connects_at = dice.below(2 * duration);
        if (problem == 5) client.connects_at = never;
    }

    Random dice;
    long limit = 8 * MiB, store_latency = ms, store_bytes_per_us = 200, network_bytes_per_us = 1'250;
    std::vector<Client> clients;
    std::vector<Log> logs;
    std::vector<Publish> messages;
};

#endif
