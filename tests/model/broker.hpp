// A broker that carries out a plan, on one thread and a simulated clock. While it is busy, the oracles check its safety
// after each call. It then stops publishing, and checks its liveness: the queues must drain.
#pragma once

#include "../harness/simulated_clock.hpp"
#include "loop.hpp"

class Broker {
  public:
    Broker(World& world, const Plan& plan) : world_(world), plan_(plan) {
        simulated_ms = 0;
        parents_.emplace_back(world, nullptr, plan.limit, plan.limit);
        if (plan.has_stall_timeout) require_ok(qc_usage_set_stall_timeout(root().usage(), 200 * millisecond));
        set_other_usage(plan.other_percent);
        for (Count left = plan.tenants; left > 0; --left) add_tenant();
        for (const LoopHabits& habits : plan.loops) add_loop(habits);
        for (const RequestHabits& habits : plan.requests) add_requester(habits);
        if (plan.neighbour) neighbour_.emplace(world, plan, &root(), LoopHabits{.is_bare = true}).add_queue(*plan.neighbour);
    }
    Broker(const Broker&) = delete;

    ~Broker() {
        // Timers that are still due for removed queues must do no harm.
        for (Loop& loop : loops_) {
            for (Count left = loop.queues().size() / 2; left > 0; --left) loop.remove_any_queue();
            for (int left = world_.is_draining ? 101 : 1; left > 0; --left) loop.tick();
        }
        while (!loops_.empty()) loops_.pop_back();
        while (!requesters_.empty()) requesters_.pop_back();
        neighbour_.reset();
        set_other_usage(0);
        root().show("broker");
        require(root().bytes() == 0, "Bytes have leaked.");
        while (!parents_.empty()) parents_.pop_back();
    }

    void be_busy() {
        for (; world_.now < plan_.busy_steps; ++world_.now) {
            world_.note("time", {{"seed", world_.seed}, {"step", world_.now}});
            disturb();
            step();
        }
    }

    void drain() {
        world_.is_draining = true;
        world_.last_progress = world_.now;
        // With hard_limit, whatever keeps memory may block a queue.
        const bool keeps_hung = plan_.hard_limit_percent == 0;
        if (!keeps_hung) requesters_.clear();
        if (!keeps_hung) set_other_usage(0);
        for (Queue* queue : queues()) queue->start_drain(keeps_hung, plan_.protects_batches || plan_.may_hang);
        for (std::vector<Queue*> all = queues();
             !std::ranges::all_of(all, [&](Queue* one) { return one->is_drained(plan_.may_lose_messages); });) {
            require(world_.now < max_steps, "The queues are busy, but never drain.");
            if (world_.now > world_.last_progress + hang_ticks) {
                ++world_.totals.hangs;
                return require(plan_.may_hang, "A consumer that acknowledges is left waiting.");
            }
            step();
            ++world_.now;
        }
        if (plan_.may_lose_messages) count_losses();
    }

    // ---- What a plan can make happen

    void add_queue() { any_loop().add_queue(plan_.queues[dice_.below(plan_.queues.size())]); }
    void remove_queue() { any_loop().remove_any_queue(); }
    void replace_signal() { any_loop().set_signal(); }
    void change_max_reads() { any_loop().set_max_reads(dice_.one_of({0, 1, 1, 2, 4, 16})); }
    void change_other_usage() { set_other_usage(dice_.one_of({plan_.other_percent, plan_.other_percent, 0, 50, 70, 85, 96, 100})); }

    void change_limit() {
        Parent& parent = any_parent();
        parent.tracker.set_limit(parent.usual_limit * dice_.one_of({0, 1, 2, 2, 2, 4}) / 2);
    }

    void replace_oldest_loop() {
        if (loops_.size() == 1) return;
        const std::size_t queue_count = loops_.front().queues().size();
        loops_.pop_front();
        add_loop(plan_.loops[dice_.below(plan_.loops.size())]);
        for (std::size_t left = queue_count; left > 0; --left) add_queue();
    }

    void replace_oldest_requester() {
        if (requesters_.empty()) return;
        requesters_.pop_front();
        add_requester(random_requests(dice_));
    }

    // One queue pulls meanwhile.
    void stop_and_start() {
        Queue* queue = any_loop().any_queue();
        if (queue == nullptr) return;
        qc_usage* usage = (dice_.one_in(2) ? any_parent().tracker : queue->oracle().tracker()).usage();
        world_.has_stopped_tracker = true;
        require_ok(qc_usage_stop(usage));
        queue->pull();
        require_ok(qc_usage_start(usage));
        world_.has_stopped_tracker = false;
    }

  private:
    static constexpr Steps hang_ticks = 1'500; // longer than any pause that the manual mentions
    static constexpr Steps max_steps = 500'000;

    struct Parent {
        Parent(World& world, Tracker* parent, Bytes limit, Bytes usual) : tracker(world, parent, limit), usual_limit(usual) {}

        Tracker tracker;
        Bytes usual_limit; // not 0, even if the tracker has no limit
    };

    Tracker& root() { return parents_.front().tracker; }
    Parent& any_parent() { return parents_[dice_.below(parents_.size())]; }
    Loop& any_loop() { return loops_[dice_.below(loops_.size())]; }

    std::vector<Queue*> queues() const {
        std::vector<Queue*> all;
        for (const Loop& loop : loops_) {
            for (const auto& queue : loop.queues()) all.push_back(queue.get());
        }
        if (neighbour_) all.push_back(neighbour_->queues().front().get());
        return all;
    }

    void add_tenant() {
        Tracker& parent = any_parent().tracker;
        const Bytes limit = plan_.limit * dice_.one_of({1, 2, 2, 8}) / 4;
        parents_.emplace_back(world_, &parent, dice_.one_in(4) ? 0 : limit, limit);
    }

    // A bare cursor's tracker needs no parent.
    void add_loop(const LoopHabits& habits) {
        loops_.emplace_back(world_, plan_, habits.is_bare && dice_.one_in(30) ? nullptr : &any_parent().tracker, habits);
    }

    void add_requester(const RequestHabits& habits) {
        Parent& parent = any_parent();
        requesters_.emplace_back(world_, parent.tracker, parent.usual_limit, habits);
    }

    void set_other_usage(Count percent) {
        const Bytes bytes = plan_.limit * percent / 100;
        world_.note("other usage", {{"bytes", bytes}});
        root().note_forced(bytes);
        require_ok(qc_usage_increase(root().usage(), bytes));
        require_ok(qc_usage_decrease(root().usage(), std::exchange(other_usage_, bytes)));
        root().check();
    }

    bool happens(const auto& chance) { return dice_.below(chance.steps) < chance.times; }

    void disturb(Loop& loop, const Chance<Queue>& chance) {
        Queue* queue = loop.any_queue();
        if (queue == nullptr) return;
        (queue->*chance.action)();
        queue->oracle().check_stats();
    }

    void disturb() {
        if (world_.now <= last_addition_) {
            for (const QueueHabits& habits : plan_.queues) {
                if (habits.added_at == world_.now) any_loop().add_queue(habits);
            }
        }
        if (world_.now == plan_.fills_at) set_other_usage(100);
        for (const Chance<Queue>& chance : plan_.queue_chances) {
            if (happens(chance)) disturb(any_loop(), chance);
        }
        for (const Chance<Queue>& chance : plan_.neighbour_chances) {
            if (happens(chance)) disturb(*neighbour_, chance);
        }
        for (const Chance<Broker>& chance : plan_.broker_chances) {
            if (happens(chance)) (this->*chance.action)();
        }
    }

    void step() {
        simulated_ms += plan_.tick_ms;
        if (neighbour_) neighbour_->step();
        for (Requester& requester : requesters_) {
            requester.step();
            for (Loop& loop : loops_) loop.wake();
        }
        for (Loop& loop : loops_) {
            loop.step();
            for (Loop& other : loops_) other.wake();
        }
        if (world_.trace == nullptr) return;
        for (const Parent& parent : parents_) parent.tracker.show(&parent.tracker == &root() ? "broker" : "tenant");
    }

    void count_losses() {
        for (Queue* queue : queues()) {
            for (const Oracle::Message& message : queue->oracle().waiting() | std::views::values)
                world_.totals.lost += !message.has_lost_row;
        }
        for (const Loop& loop : loops_) world_.totals.missing_at_end += loop.missing_messages();
    }

    World& world_;
    Dice& dice_ = world_.dice;
    const Plan& plan_;
    const Steps last_addition_ = plan_.queues.back().added_at;
    std::deque<Parent> parents_; // the root, and its tenants
    std::deque<Loop> loops_;
    std::optional<Loop> neighbour_;
    std::deque<Requester> requesters_;
    Bytes other_usage_ = 0;
};
