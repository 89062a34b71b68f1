// An event loop with its queues, which are either one group or bare cursors.
#pragma once

#include "plan.hpp"

class Loop {
  public:
    Loop(World& world, const Plan& plan, Tracker* parent, const LoopHabits& habits)
        : world_(world), plan_(plan), habits_(habits), state_{.parent = parent, .all_have_hard_limit = plan.hard_limit_percent == 100} {
        if (habits.is_bare) return;
        require_ok(qc_group_create(parent->usage(), nullptr, &state_.group));
        set_signal();
        if (habits.max_reads) require_ok(qc_group_set_max_reads(state_.group, *habits.max_reads));
        if (habits.reclaim_percent) require_ok(qc_group_set_reclaim_percent(state_.group, *habits.reclaim_percent));
        if (plan.may_lose_messages) tick(); // before its first tick, a group does not wait for late reports of expired rows
    }
    Loop(const Loop&) = delete;

    ~Loop() {
        for (const auto& queue : queues_) queue->prepare_to_close();
        while (habits_.is_bare && !queues_.empty()) close_last_queue();
        if (!habits_.is_bare) qc_group_destroy(state_.group);
        while (!queues_.empty()) queues_.pop_back();
    }

    const std::vector<std::unique_ptr<Queue>>& queues() const { return queues_; }
    Queue* any_queue() { return queues_.empty() ? nullptr : queues_[world_.dice.below(queues_.size())].get(); }

    void add_queue(const QueueHabits& habits) {
        queues_.push_back(std::make_unique<Queue>(world_, state_, habits_.bodies, habits));
        by_id_[queues_.back()->oracle().front().id] = queues_.back().get();
    }

    void remove_any_queue() {
        if (queues_.empty()) return;
        std::swap(queues_[world_.dice.below(queues_.size())], queues_.back());
        queues_.back()->prepare_to_close();
        close_last_queue();
    }

    void set_signal() {
        state_.is_asleep = false;
        require_ok(qc_group_on_signal(state_.group, on_signal, this));
    }

    void set_max_reads(Count max_reads) {
        state_.is_asleep = false;
        require_ok(qc_group_set_max_reads(state_.group, max_reads));
    }

    void step() {
        for (const auto& queue : queues_) {
            if (queue->step() && habits_.serving == Serving::eager) serve();
        }
        if (habits_.serving != Serving::late) serve();
        if (world_.is_draining || world_.now % plan_.steps_per_tick == 0) tick();
        if (habits_.serving != Serving::late || world_.dice.one_in(3)) {
            serve();
            for (const auto& queue : queues_) queue->oracle().check_wake_up();
        }
        if (plan_.asks_about_missing && !plan_.may_lose_messages) CHECK_EQUAL(missing_messages(), 0);
        if (world_.trace != nullptr && !habits_.is_bare) show_stats();
    }

    void tick() {
        world_.note("tick", {{"loop", number_}});
        state_.is_asleep = false;
        if (!habits_.is_bare) require_ok(qc_group_tick(state_.group));
        if (!habits_.is_bare || !habits_.ticks) return;
        for (const auto& queue : queues_) require_ok(qc_usage_tick(queue->oracle().tracker().usage()));
        for (const Tracker* above = state_.parent; above != nullptr; above = above->parent()) require_ok(qc_usage_tick(above->usage()));
    }

    // Call it after events outside the loop.
    void wake() {
        if (habits_.serving != Serving::late && (is_signalled_ || (state_.is_asleep && plan_.probes_sleeping_loops))) serve();
    }

    Count missing_messages() const {
        Count missing = 0;
        if (!habits_.is_bare) require_ok(qc_group_get_missing_messages(state_.group, &missing));
        return missing;
    }

  private:
    static void on_signal(void* context) {
        Loop& self = *static_cast<Loop*>(context);
        self.world_.note("signal", {{"loop", self.number_}});
        self.is_signalled_ = true;
        self.state_.is_asleep = false;
    }

    void close_last_queue() {
        queues_.back()->oracle().close();
        by_id_.erase(queues_.back()->oracle().front().id);
        queues_.pop_back();
    }

    Queue* next_ready() {
        if (habits_.is_bare) {
            const auto found = std::ranges::find_if(queues_, [](const auto& queue) { return queue->oracle().take_on_ready(); });
            return found == queues_.end() ? nullptr : found->get();
        }
        qc_queue_id id = 0;
        void* context = nullptr;
        require_ok(qc_group_next_ready(state_.group, &id, &context));
        state_.parent->check();
        require(id == 0 || !state_.is_asleep, "A queue is ready, but the wake-up callback has not run.");
        state_.is_asleep = id == 0 && !is_signalled_;
        if (id == 0) return nullptr;
        Queue* queue = by_id_.at(id);
        require(context == &queue->oracle(), "next_ready returns the context of another queue.");
        queue->oracle().note_ready();
        return queue;
    }

    void serve() {
        is_signalled_ = false;
        // Credit is finite, so only a faulty library reaches this bound.
        for (Count left = 10'000 * (queues_.size() + 1); left > 0; --left) {
            Queue* queue = next_ready();
            if (queue == nullptr) return world_.note("none ready", {{"loop", number_}});
            queue->on_ready();
        }
        require(false, "Queues are ready without end, so the loop never sleeps.");
    }

    void show_stats() {
        auto stats = sized<qc_group_stats>();
        require_ok(qc_group_get_stats(state_.group, &stats));
        Count queued_reads = 0;
        require_ok(qc_group_get_queued_reads(state_.group, &queued_reads));
        world_.note("queues", {{"all", stats.queues}, {"reading", stats.reading}, {"waiting", stats.waiting}, {"in_line", queued_reads}});
        world_.note("evicted", {{"messages", stats.evicted}, {"bytes", stats.evicted_bytes}});
    }

    World& world_;
    const Plan& plan_;
    const LoopHabits habits_;
    const int number_ = world_.next_number++;
    LoopState state_;
    std::vector<std::unique_ptr<Queue>> queues_;
    std::map<qc_queue_id, Queue*> by_id_;
    bool is_signalled_ = false;
};
