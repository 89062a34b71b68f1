// What the server requires of your database. Follow "Rules for your store" in docs/cursor.md.
//
// The store must be empty at startup, because the server recovers nothing, and reuses queue IDs and sequence numbers.
#ifndef EXAMPLE_THREADS_STORE_HPP
#define EXAMPLE_THREADS_STORE_HPP

#include <queuecore.hpp>

#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace example {

namespace owning = queuecore::owning;

using Body = std::shared_ptr<const std::string>; // the cache, the writer and the sockets share one copy

inline std::size_t size_of(const Body& body) { return sizeof(Body) + sizeof(std::string) + body->size() + QC_MESSAGE_OVERHEAD_BYTES; }

/// Receives the outcome of a publish. At shutdown, `false` can also mean that the outcome is unknown, so the client should
/// resend. It must not block, throw or call the server.
using Confirm = std::function<void(bool is_stored)>;

/// The insert of a message, or its delete if `body` is null.
struct Change {
    qc_queue_id queue;
    std::uint64_t sequence;
    Body body{};
    Confirm confirm{};
    bool is_applied = false; ///< The store sets this.
};

class Store {
  public:
    using OnBatch = std::function<void(const std::vector<Change>&)>;

    virtual ~Store() = default;

    /// From now on, the store's writer thread passes each batch of finished changes to `on_batch`.
    virtual void start(OnBatch on_batch) = 0;

    /// Hands a change to the writer. It runs under the group's lock, so it must not block or call `on_batch`. The writer
    /// retries a failed change in order, and gives up only on a message that it can never store, or in stop().
    virtual void submit(Change change) noexcept = 0;

    /// Returns once every submitted change has been passed to `on_batch`.
    virtual void stop() = 0;

    /// Fills a page, or throws. It runs on a worker of the read pool.
    virtual void read(std::size_t worker, qc_queue_id queue, owning::Page<Body>& page) = 0;

    /// Makes that worker's read return early. Another thread calls it after a timeout, and at shutdown.
    virtual void cancel_read(std::size_t worker) = 0;
};

} // namespace example

#endif
