// The bodies of messages with many subscribers, within a fixed budget. The one that came in first leaves first.
#ifndef FAN_OUT_BODY_CACHE_HPP
#define FAN_OUT_BODY_CACHE_HPP

#include "database.hpp"

#include <deque>
#include <unordered_map>

namespace fan_out {

using Body = std::shared_ptr<const std::string>;

// What a body takes in memory. The constant covers its string, its reference counts, its place here, and the allocator.
inline std::size_t size_of(const Body& body) { return body ? body->capacity() + 160 : 0; }

class BodyCache {
  public:
    explicit BodyCache(std::size_t budget) : budget_(budget) {}

    // Returns null if the body is not cached.
    Body find(MessageId id) const {
        const auto found = bodies_.find(id);
        return found == bodies_.end() ? nullptr : found->second;
    }

    // A body above the budget stays until the next one comes. Otherwise each of its subscribers would read a copy.
    void add(MessageId id, const Body& body) {
        if (!bodies_.emplace(id, body).second) return;
        order_.push_back(id);
        bytes_ += size_of(body);
        while (bytes_ > budget_ && order_.size() > 1) {
            bytes_ -= size_of(bodies_.extract(order_.front()).mapped());
            order_.pop_front();
        }
    }

    std::size_t budget() const { return budget_; }

    std::size_t bytes() const { return bytes_; }

  private:
    std::size_t budget_;
    std::size_t bytes_ = 0;
    std::unordered_map<MessageId, Body> bodies_;
    std::deque<MessageId> order_;
};

} // namespace fan_out

#endif
