// A producer that competes with the queues: it asks a tracker for memory, or for a low-watermark notification.
#pragma once

#include "habits.hpp"
#include "tracker.hpp"

class Requester {
  public:
    // The sizes of its requests are parts of `limit`.
    Requester(World& world, Tracker& tracker, Bytes limit, const RequestHabits& habits)
        : world_(world), tracker_(tracker), limit_(limit), habits_(habits), due_at_(world.now + habits.first_step) {}
    Requester(const Requester&) = delete;
    ~Requester() { finish(); }

    void step() {
        if (state_ == State::pausing && world_.now >= due_at_) ask();
        if (state_ != State::pausing && world_.now >= due_at_) finish();
    }

  private:
    enum class State { pausing, waiting, granted, failed };

    static void on_outcome(void* context, qc_status status) {
        Requester& self = *static_cast<Requester*>(context);
        require(self.state_ == State::waiting, "A request has a second outcome, or one after its cancellation.");
        self.world_.note("outcome", {{"requester", self.number_}, {"status", status}});
        self.state_ = status == QC_OK ? State::granted : State::failed;
        self.due_at_ = self.world_.now + self.habits_.hold;
        self.world_.totals.granted_requests += status == QC_OK;
        if (status == QC_OK && self.habits_.asks == Asks::admit) self.tracker_.note_forced(self.bytes_);
    }

    void ask() {
        const Bytes max_bytes = 1 + (limit_ * habits_.percent - 1) / 100;
        bytes_ = habits_.varies_size ? 1 + world_.dice.below(max_bytes) : max_bytes;
        state_ = State::waiting;
        due_at_ = world_.now + habits_.patience;
        world_.note("request", {{"requester", number_}, {"asks", habits_.asks}, {"bytes", bytes_}});
        const qc_status status = call();
        if (status != QC_OK || habits_.asks == Asks::try_reserve) on_outcome(this, status);
        tracker_.check();
    }

    qc_status call() {
        qc_usage* usage = tracker_.usage();
        if (habits_.asks == Asks::reserve) return qc_usage_reserve_async(usage, bytes_, on_outcome, this, &ticket_);
        if (habits_.asks == Asks::admit) return qc_usage_admit_async(usage, bytes_, on_outcome, this, &ticket_);
        if (habits_.asks == Asks::try_reserve) return qc_usage_try_reserve(usage, bytes_);
        return qc_usage_notify_below(usage, static_cast<std::int32_t>(habits_.percent), on_outcome, this, &ticket_);
    }

    void finish() {
        world_.note("finish", {{"requester", number_}});
        if (state_ == State::waiting) require_ok(qc_usage_cancel(tracker_.usage(), ticket_));
        if (state_ == State::granted && habits_.asks != Asks::notify_below) require_ok(qc_usage_decrease(tracker_.usage(), bytes_));
        state_ = State::pausing;
        due_at_ = world_.now + habits_.pause;
    }

    World& world_;
    Tracker& tracker_;
    const Bytes limit_;
    const RequestHabits habits_;
    const int number_ = world_.next_number++;
    State state_ = State::pausing;
    Steps due_at_; // when it asks, or finishes its request
    Bytes bytes_ = 0;
    std::uint64_t ticket_ = 0;
};
