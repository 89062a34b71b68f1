// A producer that makes one request after another at a tracker.
#ifndef QUEUECORE_TESTS_TRACE_REQUESTER_HPP
#define QUEUECORE_TESTS_TRACE_REQUESTER_HPP

#include "habits.hpp"
#include "request.hpp"
#include "world.hpp"

#include <optional>

class Requester {
  public:
    // The sizes of its requests are parts of `limit`. The first one comes within 50 ticks.
    Requester(World& world, qc_usage* usage, std::uint64_t limit, const RequestHabits& habits)
        : world_(world), usage_(usage), limit_(limit), habits_(habits), due_at_(world.tick + 1 + habits.pause_ticks % 50) {}
    ~Requester() { finish(); }

    // Call it once in each tick.
    void step() {
        if (!request_ && habits_.asks != Asks::never && world_.tick >= due_at_)
            ask(request_.emplace(world_.next_number++, usage_, world_.events));
        if (!request_) return;
        if (was_waiting_ && !request_->is_waiting()) {
            was_waiting_ = false;
            due_at_ = world_.tick + habits_.hold_ticks;
        }
        if (world_.tick >= due_at_) finish();
    }

  private:
    void ask(Request& request) {
        const std::uint64_t max_bytes = 1 + (limit_ * habits_.percent_of_limit - 1) / 100;
        const std::uint64_t bytes = habits_.varies_size ? 1 + world_.dice.below(max_bytes) : max_bytes;
        was_waiting_ = true;
        due_at_ = world_.tick + habits_.patience_ticks;
        switch (habits_.asks) {
            case Asks::reserve: return request.reserve(bytes);
            case Asks::admit: return request.admit(bytes);
            case Asks::try_reserve: return request.try_reserve(bytes);
            case Asks::notify_below: return request.notify_below(habits_.mark);
            case Asks::never: return;
        }
    }

    void finish() {
        if (request_) request_->finish();
        request_.reset();
        due_at_ = world_.tick + habits_.pause_ticks;
    }

    World& world_;
    qc_usage* const usage_;
    const std::uint64_t limit_;
    const RequestHabits habits_;
    std::uint64_t due_at_; // the tick at which it asks, or finishes its request
    std::optional<Request> request_;
    bool was_waiting_ = false;
};

#endif
