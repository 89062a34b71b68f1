// What paging.hpp needs from an existing broker. Implement these interfaces, or replace their calls with your own.
// Except for `drain`, your methods must never run a `done` callback or call Paging directly, but leave that to the
// event loop. Only `select` may throw.
#ifndef EXAMPLE_INTEGRATION_YOUR_BROKER_HPP
#define EXAMPLE_INTEGRATION_YOUR_BROKER_HPP

#include <queuecore.hpp>

#include <functional>
#include <memory>
#include <string>

namespace integration {

using Body = std::shared_ptr<const std::string>; // the cache, the store's writer and the sockets share one copy
using Page = queuecore::owning::Page<Body>;

constexpr std::uint64_t heap_overhead = 56; // an estimate for the reference count and malloc's headers
constexpr std::uint64_t overhead = sizeof(Body) + sizeof(std::string) + heap_overhead + QC_MESSAGE_OVERHEAD_BYTES;
inline std::uint64_t size_of(const Body& body) { return body->size() + overhead; }

using Connection = std::uint64_t; // your number for a connection, which you never reuse
using PublishId = std::uint64_t;  // identifies a publish within its connection
using Sequence = std::uint64_t;

struct Dispatcher {
    virtual ~Dispatcher() = default;
    virtual void wake() = 0; // ends the event loop's current or next sleep; any thread may call it
    // Escape the name, which a client may have chosen. Rate-limit each queue, because an outage fails the reads of all.
    virtual void log_error(const std::string& queue, const char* text) = 0;
};

// `insert` and `erase` retry until they have committed, and then run `done`. `is_stored` is false only for a message that
// can never be stored. `was_stored` is false only if the row was lost before the first attempt to delete it.
struct Store {
    virtual ~Store() = default;
    virtual void insert(const std::string& queue, Sequence, Body, std::function<void(bool is_stored)> done) = 0;
    virtual void erase(const std::string& queue, Sequence, std::function<void(bool was_stored)> done) = 0;
    virtual void drain() = 0; // waits for the pending inserts and deletes, and runs their callbacks
    virtual void select(std::size_t worker, const std::string& queue, Page&) = 0; // runs on a worker thread
    virtual void cancel_select(std::size_t worker) = 0;                           // runs on another thread
};

// `write` runs `done` once the kernel has taken the last byte, and may skip it if the write is discarded. `confirm` can
// answer publishes out of order, so hold it back if your protocol answers them in order. Close a connection whose unsent
// confirms exceed a limit, because Paging limits only deliveries.
struct Sockets { // ignores calls for a closed connection
    virtual ~Sockets() = default;
    virtual void write(Connection, Sequence, Body, bool is_redelivered, std::function<void()> done) = 0;
    virtual void confirm(Connection, PublishId, bool is_stored) = 0;
    virtual void pause_publishes(Connection, bool is_paused) = 0;
    virtual void close(Connection) = 0; // discards its queued writes and buffered publishes
};

} // namespace integration

#endif
