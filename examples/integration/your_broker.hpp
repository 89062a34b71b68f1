// What paging.hpp needs from an existing broker. Implement these interfaces, or replace their calls with your own.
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

struct Store {
    virtual ~Store() = default;
    virtual void insert(const std::string& queue, Sequence, Body, std::function<void(bool is_stored)> done) = 0;
    virtual void erase(const std::string& queue, Sequence, std::function<void(bool was_stored)> done) = 0;
    virtual void drain() = 0; // waits for the pending inserts and deletes, and runs their callbacks
    virtual void select(std::size_t worker, const std::string& queue, Page&) = 0; // runs on a worker thread
    virtual void cancel_select(std::size_t worker) = 0;                           // runs on another thread
};

struct Sockets { // ignores calls for a closed connection
    virtual ~Sockets() = default;
    virtual void write(Connection, Sequence, Body, bool is_redelivered, std::function<void()> done) = 0;
    virtual void confirm(Connection, PublishId, bool is_stored) = 0;
    virtual void pause_publishes(Connection, bool is_paused) = 0;
    virtual void close(Connection) = 0; // discards its queued writes and buffered publishes
};

} // namespace integration

#endif
