// What the log cache requires of your store: asynchronous reads of a range of one log.
#ifndef FAN_OUT_LOG_STORE_HPP
#define FAN_OUT_LOG_STORE_HPP

#include "topic_memory.hpp"

#include <vector>

namespace fan_out {

using LogId = std::uint64_t;
/// The messages of each log are numbered consecutively from 1. A number that the store lacks counts as a missed message.
using Sequence = std::uint64_t;

struct Row {
    Sequence sequence;
    Body body;
};

/// A request for the messages of `log` from `first` to `last`, inclusive. One thread at a time may fill it.
class Read {
  public:
    Read(std::size_t slot, LogId log, Sequence first, Sequence last, std::size_t max_bytes)
        : slot(slot), log(log), first(first), last(last), max_bytes_(max_bytes) {}

    /// Takes a message, and returns whether there is room for another. Throws std::invalid_argument if the message is
    /// outside the range or out of order.
    bool add(Sequence sequence, std::string text) {
        if (sequence < (rows_.empty() ? first : rows_.back().first + 1) || sequence > last) {
            rows_.clear(); // they may have skipped messages that the store has
            throw std::invalid_argument("the store returned a message out of order, or outside the requested range");
        }
        bytes_ += size_of(text) + 2 * sizeof(Row);
        rows_.emplace_back(sequence, std::move(text));
        return bytes_ < max_bytes_;
    }

    /// Call it if the query has ended without an error. Otherwise, the cache keeps the rows so far and retries the rest.
    void succeed() { has_whole_range_ = bytes_ < max_bytes_; }

    const std::size_t slot; ///< Less than `max_reads`, and unique among unfinished reads, so it can select a connection.
    const LogId log;
    const Sequence first, last;

  private:
    friend class LogCache;
    const std::size_t max_bytes_;
    std::size_t bytes_ = 0;
    std::vector<std::pair<Sequence, std::string>> rows_;
    bool has_whole_range_ = false;
};

/// The cache calls these on its own thread. They must not block, throw or call the cache.
class LogStore {
  public:
    virtual ~LogStore() = default;

    /// Starts the query. When it ends, for whatever reason, pass the read to LogCache::finish() on the cache's thread.
    virtual void start(std::shared_ptr<Read> read) = 0;

    /// Interrupts a query that has timed out. The cache repeats this call on every tick until the read is finished, and
    /// meanwhile retries it in another slot.
    virtual void cancel(const Read& read) = 0;
};

} // namespace fan_out

#endif
