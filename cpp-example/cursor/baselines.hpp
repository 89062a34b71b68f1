// The two strategies for reading a backlog that the incident report describes, with the interface of queuecore's
// cursor. All messages have the same size.
#pragma once

#include "incident.hpp"
#include <queuecore.hpp>

// Tracks the memory of all queues.
class BaselineMemory {
  public:
    explicit BaselineMemory(std::uint64_t limit) : limit_(limit) {}

    void increase(std::uint64_t bytes) { bytes_ += bytes; }
    void decrease(std::uint64_t bytes) { bytes_ -= bytes; }
    std::uint64_t bytes() const { return bytes_; }
    std::uint64_t free_bytes() const { return limit_ - std::min(bytes_, limit_); }
    bool is_below_high_water_mark() const { return bytes_ * 100 < limit_ * 70; }

  private:
    std::uint64_t limit_, bytes_ = 0;
};

enum class Reads { what_is_free, whole_pages };

template <Reads reads>
class BaselineQueue {
  public:
    using Memory = BaselineMemory;

    BaselineQueue(Memory& broker, queuecore::Store& store, const CursorSettings& settings)
        : broker_(broker), store_(store), message_size_(settings.message_size) {}

    void open(std::uint64_t first, std::uint64_t last) {
        next_ = first;
        last_ = last;
    }

    // Returns whether a new message is cached. Only the idle queue receives new messages, so they are merely counted.
    bool push(const qc_message& message) {
        if (!broker_.is_below_high_water_mark()) return false;
        broker_.increase(message.size_bytes);
        return true;
    }

    std::size_t pull(qc_message* out, std::size_t page) {
        const std::size_t wanted = messages_to_read(page);
        if (wanted == 0 || next_ > last_) return 0;
        const std::size_t count = store_.fetch(next_, last_, wanted, wanted * message_size_, out);
        next_ += count;
        broker_.increase(count * message_size_);
        return count;
    }

    void on_sent(std::uint64_t /*sequence*/) {}
    void ack(std::uint64_t /*sequence*/) { broker_.decrease(message_size_); }

  private:
    std::size_t messages_to_read(std::size_t page) const {
        if (reads == Reads::whole_pages) return broker_.is_below_high_water_mark() ? page : 0;
        return std::min<std::size_t>(page, broker_.free_bytes() / message_size_);
    }

    Memory& broker_;
    queuecore::Store& store_;
    std::uint64_t message_size_, next_ = 1, last_ = 0;
};
