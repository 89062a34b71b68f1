// Adapts the maps of message IDs to the calls that the dispatcher makes. Times are in nanoseconds.
#pragma once

#include "blazingmq_map.hpp"
#include <queuecore.hpp>

struct MapSize {
    std::uint64_t ids;
    std::uint64_t bytes;
};

// BlazingMQ's map. The three baselines from the incident report differ only in how they clean it up.
class RivalMap {
  public:
    using Message = BlazingmqMap<qc_key, std::uint64_t>::Entry*;

    RivalMap(std::int64_t window, std::int64_t batch, bool cleans_on_insert) : map_(window, cleans_on_insert), batch_(batch) {}

    Message insert(const qc_key& id, std::uint64_t value, std::int64_t now) {
        return map_.is_in_history(id) ? nullptr : map_.insert(id, value, now).first;
    }
    void acknowledge(Message message, std::int64_t now) { map_.erase(message, now); }
    // Returns whether expired IDs are left.
    bool clean_up(std::int64_t now) { return map_.gc(now, batch_) < 0; }
    MapSize size() const { return {map_.size() + map_.history_size(), map_.bytes()}; }

  private:
    BlazingmqMap<qc_key, std::uint64_t> map_;
    std::int64_t batch_;
};

// queuecore needs no cleanup events: each insert removes up to four expired IDs.
class QueuecoreMap {
  public:
    using Message = qc_entry;

    explicit QueuecoreMap(std::int64_t window) : history_(window) {}

    // The replay never repeats an ID. A real broker would check is_duplicate().
    Message insert(const qc_key& id, std::uint64_t value, std::int64_t now) { return history_.insert(id, value, now).entry; }
    void acknowledge(Message message, std::int64_t /*now*/) { history_.erase(message); }
    bool clean_up(std::int64_t /*now*/) { return false; }
    MapSize size() const {
        const qc_history_stats stats = history_.stats();
        return {stats.live + stats.remembered, stats.bytes};
    }

  private:
    queuecore::History<std::uint64_t> history_;
};
