// The settings of the broker. StoreLimits has those of its store, including the deduplication window
// and the maximum sizes of messages and names.
#ifndef EXAMPLE_BROKER_OPTIONS_HPP
#define EXAMPLE_BROKER_OPTIONS_HPP

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>

namespace example {

/// Your server's own number for a connection, other than 0. Reuse it only after Consumers::disconnect().
using ConnectionId = std::uint64_t;
inline constexpr ConnectionId no_connection = 0;

struct Options {
    /// The bytes of unfinished writes, in addition to the memory limit.
    std::uint64_t write_budget = 4 << 20;
    /// Producers wait while this many bytes of messages are stored. The rest of the store's capacity() is headroom for
    /// consumers that publish, and must have room for two of the largest messages.
    std::uint64_t disk_quota = 1ULL << 30;
    /// Bounds the acknowledged messages that are not yet deleted, apart from the prefetch windows. A crash redelivers them.
    /// With less than about 10,000, consumers cannot catch up with producers that saturate the store.
    std::size_t max_pending_deletes = 20'000;
    /// The queues' maximum page size, where 0 selects the library's default. Very busy queues need a larger page, or they
    /// read their messages back from the store while other queues fill the memory; see bench/README.md.
    std::uint64_t page_bytes = 0;
    std::uint32_t page_messages = 0;
    /// The timeout of a store read. It should be far longer than any healthy read takes.
    std::chrono::milliseconds read_timeout{10'000};
    /// If the store fails permanently, the broker ends the process, which loses no confirmed message. If you set this, it
    /// stops and calls it on the loop instead. Then close the connections, and destroy the broker on another thread.
    std::function<void(const std::string& reason)> on_failure{};
    /// A connection gets no further message while more than this many bytes wait for its socket.
    std::uint64_t max_unsent_bytes = 256 << 10;
    /// A connection times out when it has had a write pending for this long without completing any, and at least half of
    /// the memory limit is in use. Allow enough time for the largest message on your slowest link.
    std::chrono::milliseconds send_timeout{30'000};
};

} // namespace example

#endif
