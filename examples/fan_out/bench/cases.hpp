// The named workloads, and the seeded brokers that mix topics, wildcards and ordinary queues.
#ifndef QUEUECORE_BENCHES_FAN_OUT_CASES_HPP
#define QUEUECORE_BENCHES_FAN_OUT_CASES_HPP

#include "workload.hpp"

#include <algorithm>

inline void offline(Client& client, long /*index*/) { client.connects_at = never; }

inline const std::pair<const char*, void (*)(Workload&)> cases[] = {
    {"200 × 16 KiB to 1,000 live subscribers", [](Workload& w) { w.publish(w.topic(1'000), 200, 16 * KiB, ms); }},
    {"60 × 1 KiB to 10,000", [](Workload& w) { w.publish(w.topic(10'000), 60, KiB, ms); }},
    {"A burst of 31 MiB to 100", [](Workload& w) { w.publish(w.topic(100), 2'000, 16 * KiB, ms); }},
    {"Slow and hung subscribers among fast ones",
     [](Workload& w) {
         w.publish(w.topic(120, [&](Client& client, long i) { w.impair(client, i % 12, 2 * second); }), 2'000, 16 * KiB, ms, ms);
     }},
    {"48 × 256 KiB to 1,000 slow sockets",
     [](Workload& w) { w.publish(w.topic(1'000, [&](Client& client, long) { w.impair(client, 1, 0); }), 48, 256 * KiB, ms); }},
    {"1,000 subscribers reconnect",
     [](Workload& w) {
         const auto scatter = [&](Client& client, long) {
             client.connects_at = w.dice.below(second);
             client.first = 1 + w.dice.below(300);
         };
         w.publish(w.topic(1'000, scatter), 400, 4 * KiB, before_start);
     }},
    {"20 return one by one to 2,000 × 4 KiB",
     [](Workload& w) {
         w.publish(w.topic(20, [](Client& client, long i) { client.connects_at = (i + 1) * 150 * ms; }), 2'000, 4 * KiB, ms);
     }},
    {"20 overlapping filters", [](Workload& w) { w.wildcards(20, 25, 0.2, 2'000, 4 * KiB, ms, 50); }},
    {"500 overlapping filters", [](Workload& w) { w.wildcards(500, 1, 0.2, 2'000, 4 * KiB, ms, 50); }},
    {"A topic beside 60 queues",
     [](Workload& w) {
         for (int i = 0; i < 20; ++i) w.publish(w.queue(offline), 500, KiB, 0);
         for (int i = 0; i < 20; ++i) w.publish(w.queue(), 4'000, KiB, before_start);
         for (int i = 0; i < 20; ++i) w.publish(w.queue(), 1'000, KiB, ms, ms);
         w.publish(w.topic(50, [&](Client& client, long i) { w.impair(client, i % 25, second); }), 2'000, 8 * KiB, ms, 500);
     }},
    {"An unread topic beside 300 busy queues",
     [](Workload& w) {
         w.publish(w.topic(1, offline), 1'000, 16 * KiB, 0);
         for (int i = 0; i < 300; ++i) {
             const int log = w.queue();
             for (long round = 1; round <= 10; ++round) w.publish(log, 20, KiB, round * 20 * ms);
         }
     }},
    {"100 topics with 2 to 5 subscribers",
     [](Workload& w) {
         for (int i = 0; i < 100; ++i) {
             const long start = w.dice.below(ms), width = 2 + w.dice.below(4);
             const int log = w.topic(width, [&](Client& client, long) { w.impair(client, w.dice.below(24), second); });
             w.publish(log, 500, 2 * KiB, start, 2 * ms);
         }
     }},
    {"500 topics with one very slow subscriber",
     [](Workload& w) {
         const auto slow = [&](Client& client, long) { client.work = w.dice.log_uniform(second, 4 * second); };
         for (int i = 0; i < 500; ++i) w.publish(w.topic(1, slow), 150, KiB, before_start);
     }},
};

inline void add_random_tenant(Workload& w) {
    Random& dice = w.dice;
    const long kind = dice.below(6);
    const bool has_queues = kind == 0, has_wildcards = kind == 1;
    const long width = has_queues ? 1 : dice.log_uniform(2, 200), count = dice.log_uniform(1, 400.0 / double(width));
    const long length = std::min(30'000 / width / count, 3'000L), bytes = dice.log_uniform(256, 32 * KiB), min_bytes = bytes / 2;
    const long stored = length * dice.pick({0, 0, 1, 2}) / 2, interval = dice.pick({0, second, 3 * second}) / length;
    const long health = dice.pick({6, 12, 60, never}), prefetch = dice.pick({5, 20, 20, 100}), scatter = dice.pick({0, stored});
    if (has_wildcards) return w.wildcards(count, width, 0.25, 4 * length, bytes, stored ? before_start : ms, stored ? 0 : interval / 4);
    const auto adjust = [&](Client& client, long) {
        client.prefetch = prefetch;
        client.first = 1 + dice.below(scatter);
        w.impair(client, dice.below(health), 2 * second);
    };
    for (long n = 0; n < count; ++n) {
        const int log = has_queues ? w.queue(adjust) : w.topic(width, adjust);
        const long start = dice.below(second / 2);
        for (long i = 0; i < length; ++i) {
            w.publish(log, 1, dice.log_uniform(min_bytes, bytes * 2), i < stored ? before_start : start + (i - stored) * interval);
        }
    }
}

inline Workload seeded_broker(std::uint64_t seed) {
    Workload w;
    w.dice = {seed * 0x2545f4914f6cdd1d};
    w.limit = w.dice.pick({2, 4, 8, 16}) * MiB;
    w.store_latency = w.dice.pick({200, ms, 5 * ms});
    w.network_bytes_per_us = w.dice.pick({125, 1'250, 1'250});
    for (long tenants = 2 + w.dice.below(3); tenants > 0; --tenants) add_random_tenant(w);
    return w;
}

#endif
