// A broker with tenants and groups. Besides their steps, it has a clock, producers that wait, and an operator.
#ifndef QUEUECORE_TESTS_TRACE_GROUP_BROKER_HPP
#define QUEUECORE_TESTS_TRACE_GROUP_BROKER_HPP

#include "../harness/simulated_clock.hpp"
#include "cursor_queue.hpp"
#include "dispatcher.hpp"
#include "group_plan.hpp"

class GroupBroker {
  public:
    GroupBroker(std::uint64_t seed, Events& events) : world_{seed, events}, plan_(seed, dice_) {
        simulated_ms = 0;
        parents_.push_back({new_tracker(plan_.limit, nullptr), plan_.limit});
        if (dice_.one_in(4)) CHECK_EQUAL(qc_usage_set_stall_timeout(root(), 200'000'000), QC_OK);
        set_other_usage(plan_.other_percent);
        for (std::uint64_t left = plan_.tenants; left > 0; --left) add_tenant();
        for (std::uint64_t left = plan_.groups; left > 0; --left) dispatchers_.emplace_back(world_, any_parent().usage);
        for (std::uint64_t left = plan_.queues; left > 0; --left) add_queue();
        for (std::uint64_t left = plan_.requesters; left > 0; --left) add_requester();
        if (plan_.has_bare_neighbour) neighbour_.emplace(world_.next_number++, root(), plan_.limit, plan_.has_hard_limit, dice_, events);
    }
    GroupBroker(const GroupBroker&) = delete;
    GroupBroker& operator=(const GroupBroker&) = delete;
    ~GroupBroker() {
        while (!dispatchers_.empty()) dispatchers_.pop_back();
        while (!requesters_.empty()) requesters_.pop_back();
        neighbour_.reset();
        show_parents();
        for (; !parents_.empty(); parents_.pop_back()) qc_usage_destroy(parents_.back().usage);
    }

    void run() {
        for (; world_.tick < plan_.ticks; ++world_.tick) step();
    }

  private:
    struct Parent {
        qc_usage* usage;
        std::uint64_t usual_limit; // not 0, even if the tracker has no limit
    };

    void step() {
        simulated_ms += tick_ms_;
        world_.events.add("time", {{"tick", world_.tick}});
        if (plan_.has_single_notice && world_.tick == 5) add_single_notice();
        if (plan_.crowd != Crowd::none && world_.tick == 10) squeeze_crowd();
        if (dice_.one_in(plan_.ticks_between_changes)) any_dispatcher().disturb_any_queue();
        if (dice_.one_in(plan_.ticks_between_changes)) reconfigure();
        if (world_.has_tuning_calls() && dice_.one_in(plan_.ticks_between_changes)) any_dispatcher().change_setup();
        if (neighbour_) neighbour_->step();
        for (Requester& requester : requesters_) {
            requester.step();
            wake_dispatchers();
        }
        for (Dispatcher& dispatcher : dispatchers_) {
            dispatcher.step();
            wake_dispatchers();
        }
        show_parents();
    }

    void wake_dispatchers() {
        for (Dispatcher& dispatcher : dispatchers_) dispatcher.wake_if_signalled();
    }

    void show_parents() {
        for (const Parent& parent : parents_) show_tracker(world_.events, parent.usage == root() ? "broker" : "tenant", parent.usage);
    }

    qc_usage* root() const { return parents_.front().usage; }
    Parent any_parent() { return parents_[dice_.below(parents_.size())]; }
    Dispatcher& any_dispatcher() { return dispatchers_[dice_.below(dispatchers_.size())]; }

    void add_tenant() {
        qc_usage* parent = any_parent().usage;
        const std::uint64_t limit = plan_.limit * dice_.one_of({1, 2, 2, 8}) / 4;
        parents_.push_back({new_tracker(dice_.one_in(4) ? 0 : limit, parent), limit});
    }

    void add_queue() {
        const QueueHabits habits = plan_.new_habits(dice_);
        any_dispatcher().add_queue(habits);
    }

    void add_requester() {
        const Parent parent = any_parent();
        requesters_.emplace_back(world_, parent.usage, parent.usual_limit, RequestHabits(dice_));
    }

    void add_single_notice() {
        RequestHabits habits(dice_);
        habits.asks = Asks::notify_below;
        habits.mark = 30;
        habits.patience_ticks = 3;
        habits.pause_ticks = plan_.ticks;
        requesters_.emplace_back(world_, root(), plan_.limit, habits);
    }

    // Adds a queue that waits until nearly all debtors have repaid the reserve pool.
    void demand_whole_pool() {
        QueueHabits habits = plan_.new_habits(dice_);
        habits.options.hard_limit = 1;
        habits.usual_size = plan_.limit * 99 / 1'000;
        habits.consumer.kind = Consumer::steady;
        habits.consumer.period_ticks = 1;
        any_dispatcher().add_queue(habits);
    }

    // Demands nearly all caches at once, through a full broker, a reservation or a low-watermark notification. The
    // seeds cycle through these.
    void squeeze_crowd() {
        if (plan_.crowd == Crowd::debtors) return demand_whole_pool();
        if (world_.seed % 3 == 0) return set_other_usage(100);
        RequestHabits habits(dice_);
        habits.asks = world_.seed % 3 == 1 ? Asks::reserve : Asks::notify_below;
        habits.percent_of_limit = 97;
        habits.varies_size = false;
        habits.mark = 2;
        habits.patience_ticks = 10;
        habits.pause_ticks = 50;
        requesters_.emplace_back(world_, root(), plan_.limit, habits);
    }

    void reconfigure() {
        switch (dice_.below(9)) {
            case 0: return add_queue();
            case 1: return any_dispatcher().remove_any_queue();
            case 2: return any_dispatcher().set_signal();
            case 3: return change_limit();
            case 4: return replace_oldest_group();
            case 5:
            case 6: return replace_oldest_requester();
            default: return set_other_usage(dice_.one_of({plan_.other_percent, plan_.other_percent, 0, 50, 70, 85, 96, 100}));
        }
    }

    void change_limit() {
        const Parent parent = any_parent();
        const std::uint64_t limit = parent.usual_limit * dice_.one_of({0, 1, 2, 2, 2, 4}) / 2;
        const qc_status status = qc_usage_set_limit(parent.usage, limit);
        world_.events.add("set_limit", {{"limit", limit}, {"status", status}});
    }

    void replace_oldest_group() {
        if (dispatchers_.size() == 1) return;
        const std::size_t queues = dispatchers_.front().queue_count();
        dispatchers_.pop_front();
        dispatchers_.emplace_back(world_, any_parent().usage);
        for (std::size_t left = queues; left > 0; --left) add_queue();
    }

    void replace_oldest_requester() {
        if (requesters_.empty()) return;
        requesters_.pop_front();
        add_requester();
    }

    // The memory that the broker uses apart from its queues.
    void set_other_usage(std::uint64_t percent) {
        const std::uint64_t bytes = plan_.limit * percent / 100;
        world_.events.add("other usage", {{"bytes", bytes}});
        CHECK_EQUAL(qc_usage_increase(root(), bytes), QC_OK);
        CHECK_EQUAL(qc_usage_decrease(root(), other_usage_), QC_OK);
        other_usage_ = bytes;
    }

    World world_;
    Dice& dice_ = world_.dice;
    const GroupPlan plan_;
    const std::int64_t tick_ms_ = dice_.pick({10, 10, 100});
    std::vector<Parent> parents_; // the root, and its tenants
    std::deque<Dispatcher> dispatchers_;
    std::deque<Requester> requesters_;
    std::optional<CursorQueue> neighbour_;
    std::uint64_t other_usage_ = 0;
};

#endif
