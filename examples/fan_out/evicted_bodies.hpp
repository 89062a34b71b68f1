// Finds the bodies that the cache has evicted, but that sockets still hold. Without this, slow subscribers would each
// load their own copy of a message, and those copies would cause further evictions.
#ifndef FAN_OUT_EVICTED_BODIES_HPP
#define FAN_OUT_EVICTED_BODIES_HPP

#include "log_store.hpp"

#include <map>

namespace fan_out {

class EvictedBodies {
  public:
    void add(LogId log, const Row& row) {
        if (row.body->sockets == 0) return;
        bodies_[{log, row.sequence}] = row.body;
        if (bodies_.size() < sweep_at_) return;
        for (auto entry = bodies_.begin(); entry != bodies_.end();)
            entry = entry->second.expired() ? bodies_.erase(entry) : std::next(entry);
        sweep_at_ = 2 * bodies_.size(); // which keeps the amortized cost constant
    }

    /// Returns null if the body is no longer in memory.
    Body find(LogId log, Sequence sequence) const {
        const auto found = bodies_.find({log, sequence});
        return found == bodies_.end() ? nullptr : found->second.lock();
    }

    /// Call it before the log's ID can be reused.
    void forget(LogId log) { bodies_.erase(bodies_.lower_bound({log, 0}), bodies_.upper_bound({log, UINT64_MAX})); }

  private:
    std::map<std::pair<LogId, Sequence>, std::weak_ptr<const Message>> bodies_;
    std::size_t sweep_at_ = 0;
};

} // namespace fan_out

#endif
