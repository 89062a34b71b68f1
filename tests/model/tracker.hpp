// A memory tracker, with the oracle for the guarantee of bounded memory.
#pragma once

#include "world.hpp"

#include <algorithm>
#include <utility>

class Tracker {
  public:
    // Takes over `usage`, or creates a tracker if that is null. A limit of 0 means none.
    Tracker(World& world, Tracker* parent, Bytes limit, bool is_of_queue = false, qc_usage* usage = nullptr)
        : world_(world), parent_(parent), is_of_queue_(is_of_queue), usage_(usage), limit_(limit) {
        auto options = sized<qc_usage_options>();
        options.parent = parent != nullptr ? parent->usage_ : nullptr;
        options.limit_bytes = limit;
        if (usage == nullptr) require_ok(qc_usage_create(&options, &usage_));
    }
    Tracker(const Tracker&) = delete;
    ~Tracker() { destroy(); }

    void destroy() { qc_usage_destroy(std::exchange(usage_, nullptr)); }
    qc_usage* usage() const { return usage_; }
    Tracker* parent() const { return parent_; }
    Bytes bytes() const { return qc_usage_bytes(usage_); }

    // Whether a message of this size exceeds the limit of this tracker or of one above it.
    bool is_exceeded_by(Bytes size) const { return (limit_ > 0 && size > limit_) || (parent_ != nullptr && parent_->is_exceeded_by(size)); }

    void set_limit(Bytes limit) {
        world_.note("set_limit", {{"limit", limit}});
        require_ok(qc_usage_set_limit(usage_, limit));
        // While this tracker had no limit, its queues could borrow as much as those above allowed.
        for (const Tracker* above = parent_; above != nullptr && limit_ == 0; above = above->parent_) pool_ = std::max(pool_, above->pool_);
        limit_ = limit;
        ceiling_ = std::max(limit, bytes());
        pool_ = std::max(pool_, limit / 10);
    }

    // Each of these also applies to the trackers above.
    void count_bodies(std::int64_t bytes) { add(&Tracker::bodies_, bytes); }
    void allow_beyond_pool(std::int64_t bytes) { add(&Tracker::beyond_pool_, bytes); }
    void note_forced(Bytes bytes) { add(&Tracker::ceiling_, static_cast<std::int64_t>(bytes)); } // by `increase` or `admit`

    // Checks this tracker and those above it.
    void check() {
        if (parent_ != nullptr) parent_->check();
        if (usage_ == nullptr) return;
        const Bytes used = bytes(), bound = ceiling_ + pool_ + beyond_pool_;
        check_at_most(bodies_, used, "The size of the bodies that this tracker must count", __FILE__, __LINE__);
        if (limit_ == 0) return;
        // A queue's own limit covers its messages. Those above it also cover the reads in progress.
        if (is_of_queue_) check_at_most(bodies_, bound, "The size of a queue with its own limit", __FILE__, __LINE__);
        else check_at_most(used, bound, parent_ != nullptr ? "A tenant's usage" : "The broker's usage", __FILE__, __LINE__);
        ceiling_ = std::max(limit_, std::min(ceiling_, used));
        world_.totals.checks_near_limit += used > limit_ / 2;
    }

    void show(std::string_view name) const {
        auto stats = sized<qc_usage_stats>();
        require_ok(qc_usage_get_stats(usage_, &stats));
        CHECK_EQUAL(stats.excess_releases, 0);
        world_.note(name, {{"bytes", stats.bytes}, {"borrowed", stats.borrowed_bytes}, {"held", stats.held_bytes}});
        world_.note("requests", {{"waiting", stats.waiting}, {"waits", stats.waits}, {"ns", stats.waited_ns}, {"refused", stats.refusals}});
        world_.note("oldest", {{"bytes", stats.oldest_bytes}, {"ns", stats.oldest_age_ns}});
    }

  private:
    void add(Bytes Tracker::* sum, std::int64_t bytes) {
        for (Tracker* tracker = this; tracker != nullptr; tracker = tracker->parent_) tracker->*sum += bytes;
    }

    World& world_;
    Tracker* const parent_;
    const bool is_of_queue_;
    qc_usage* usage_;
    Bytes limit_;
    Bytes ceiling_ = limit_;   // the limit, or more while the broker itself keeps the usage above it
    Bytes pool_ = limit_ / 10; // the largest reserve pool so far, because lowering a limit repays nothing
    Bytes beyond_pool_ = 0;    // one message per queue, and the entries of messages in flight
    Bytes bodies_ = 0;         // that are cached or in flight
};
