// The broker's access patterns other than the steady flow. Each `run` leaves the map empty, and returns the time per
// message in nanoseconds.
#pragma once

#include "maps.hpp"

#include <chrono>

inline double clock_ns() {
    const auto now = std::chrono::steady_clock::now().time_since_epoch();
    return std::chrono::duration<double, std::nano>(now).count();
}

constexpr std::int64_t five_minutes = 300'000'000'000;

// A broadcast queue stores `size` messages, delivers them, and clears the map.
struct Broadcast {
    static constexpr const char* name = "broadcast";
    static constexpr std::int64_t window = five_minutes;
    std::uint64_t size;

    static std::uint64_t messages() { return 500'000; }
    template <typename Map>
    double run(Map& map) const {
        const double begin = clock_ns();
        std::int64_t now = 0;
        for (std::uint64_t sent = 0; sent < messages(); sent += size) {
            for (std::uint64_t i = 0; i < size; ++i) map.insert(make_key(sent + i), now += gap);
            map.clear();
        }
        return (clock_ns() - begin) / static_cast<double>(messages());
    }
};

// A proxy remembers no keys. It receives a burst of `size` messages, which are then acknowledged.
struct Proxy {
    static constexpr const char* name = "proxy";
    static constexpr std::int64_t window = 0;
    std::uint64_t size;

    static std::uint64_t messages() { return 500'000; }
    template <typename Map>
    double run(Map& map) const {
        const double begin = clock_ns();
        for (std::uint64_t sent = 0; sent < messages(); sent += size) {
            for (std::uint64_t i = 0; i < size; ++i) map.relay(make_key(sent + i));
            for (std::uint64_t i = 0; i < size; ++i) map.acknowledge(make_key(sent + i), 0);
        }
        return (clock_ns() - begin) / static_cast<double>(messages());
    }
};

// A queue accumulates `size` messages and is then purged. The time includes the calls of gc() that free the memory.
struct Backlog {
    static constexpr const char* name = "backlog";
    static constexpr std::int64_t window = five_minutes;
    std::uint64_t size;

    std::uint64_t messages() const { return size; }
    template <typename Map>
    double run(Map& map) const {
        const double begin = clock_ns();
        std::int64_t now = 0;
        for (std::uint64_t i = 0; i < size; ++i) map.insert(make_key(i), now += gap);
        map.clear();
        for (std::uint64_t i = 0; i < size; i += gc_batch) map.gc(now);
        return (clock_ns() - begin) / static_cast<double>(size);
    }
};
