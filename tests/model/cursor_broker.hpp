// A broker with tenants and bare cursors. Besides the steps of its queues, it has a clock, producers that wait, and an operator.
#ifndef QUEUECORE_TESTS_TRACE_CURSOR_BROKER_HPP
#define QUEUECORE_TESTS_TRACE_CURSOR_BROKER_HPP

#include "../harness/simulated_clock.hpp"
#include "cursor_queue.hpp"
#include "request.hpp"

#include <memory>

class CursorBroker {
  public:
    CursorBroker(std::uint64_t seed, Events& events) : dice_(seed), events_(events) {
        simulated_ms = 0;
        parents_.push_back(new_tracker(limit_, nullptr));
        for (std::uint64_t left = dice_.one_of({0, 0, 0, 1, 3}); left > 0; --left) {
            qc_usage* parent = any_parent();
            parents_.push_back(new_tracker(dice_.one_of({0, limit_ / 2, limit_ * 2}), parent));
        }
        if (dice_.one_in(4)) CHECK_EQUAL(qc_usage_set_stall_timeout(root(), 200'000'000), QC_OK);
        for (std::uint64_t left = dice_.one_of({1, 2, 4, 12, 40}); left > 0; --left) add_queue();
        change_other_usage();
    }
    CursorBroker(const CursorBroker&) = delete;
    CursorBroker& operator=(const CursorBroker&) = delete;
    ~CursorBroker() {
        while (!queues_.empty()) queues_.pop_back();
        show_tracker(events_, "broker", root());
        for (; !parents_.empty(); parents_.pop_back()) qc_usage_destroy(parents_.back());
    }

    void run() {
        for (int left = 3'000; left > 0; --left) step();
    }

  private:
    void step() {
        const std::uint64_t choice = dice_.below(1'000);
        if (choice < 25) {
            let_time_pass();
        } else if (choice < 40) {
            ask_for_memory();
        } else if (choice < 55) {
            finish_oldest_request();
        } else if (choice < 61) {
            reconfigure();
        } else {
            any_queue().step();
        }
        show_tracker(events_, "broker", root());
        if (parents_.size() > 1) show_tracker(events_, "last tenant", parents_.back());
    }

    qc_usage* root() const { return parents_.front(); }
    qc_usage* any_parent() { return parents_[dice_.below(parents_.size())]; }
    CursorQueue& any_queue() { return *queues_[dice_.below(queues_.size())]; }
    qc_usage* any_tracker() { return dice_.one_in(2) ? any_parent() : any_queue().usage(); }

    void add_queue() {
        qc_usage* parent = dice_.one_in(30) ? nullptr : any_parent();
        queues_.push_back(std::make_unique<CursorQueue>(next_id_++, parent, limit_, has_hard_limit_, dice_, events_));
    }

    void delete_queue() {
        if (queues_.size() == 1) return;
        std::swap(queues_[dice_.below(queues_.size())], queues_.back());
        queues_.pop_back();
    }

    void let_time_pass() {
        simulated_ms += static_cast<std::int64_t>(dice_.one_of({1, 20, 300}));
        if (!ticks_) return;
        const qc_status status = qc_usage_tick(any_tracker());
        events_.add("tick", {{"ms", simulated_ms}, {"status", status}});
    }

    void ask_for_memory() {
        qc_usage* usage = any_parent();
        const std::uint64_t bytes = 1 + dice_.below(limit_ / dice_.one_of({200, 20, 3}));
        Request& request = requests_.emplace_back(next_id_++, usage, events_);
        if (dice_.one_in(3)) {
            request.admit(bytes);
        } else {
            request.reserve(bytes);
        }
    }

    void finish_oldest_request() {
        if (requests_.empty()) return;
        requests_.front().finish();
        requests_.pop_front();
    }

    void reconfigure() {
        switch (dice_.below(6)) {
            case 0: return add_queue();
            case 1: return delete_queue();
            case 2: return change_limit();
            case 3: return stop_and_start();
            default: return change_other_usage();
        }
    }

    void change_limit() {
        const std::uint64_t limit = dice_.one_of({0, limit_ / 2, limit_, limit_, limit_ * 2});
        const qc_status status = qc_usage_set_limit(root(), limit);
        events_.add("set_limit", {{"limit", limit}, {"status", status}});
    }

    // One queue makes a step meanwhile.
    void stop_and_start() {
        qc_usage* usage = any_tracker();
        events_.add("stop", {{"status", qc_usage_stop(usage)}});
        any_queue().step();
        events_.add("start", {{"status", qc_usage_start(usage)}});
    }

    // The memory that the broker uses apart from its queues.
    void change_other_usage() {
        const std::uint64_t bytes = limit_ * dice_.one_of({0, 0, 0, 0, 60, 85, 93, 96, 100}) / 100;
        events_.add("other usage", {{"bytes", bytes}});
        CHECK_EQUAL(qc_usage_increase(root(), bytes), QC_OK);
        CHECK_EQUAL(qc_usage_decrease(root(), other_usage_), QC_OK);
        other_usage_ = bytes;
    }

    Dice dice_;
    Events& events_;
    const std::uint64_t limit_ = dice_.one_of({20'000, 100'000, 1'000'000});
    const bool ticks_ = dice_.one_in(2);
    const bool has_hard_limit_ = dice_.one_in(4);
    // The root, and its tenants.
    std::vector<qc_usage*> parents_;
    std::vector<std::unique_ptr<CursorQueue>> queues_;
    std::deque<Request> requests_;
    std::uint64_t other_usage_ = 0;
    int next_id_ = 0;
};

#endif
