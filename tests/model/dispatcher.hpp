// One group with its queues, and the broker's event loop for it.
#ifndef QUEUECORE_TESTS_TRACE_DISPATCHER_HPP
#define QUEUECORE_TESTS_TRACE_DISPATCHER_HPP

#include "../harness/missing.hpp"
#include "group_queue.hpp"

#include <memory>
#include <stdexcept>

class Dispatcher {
  public:
    Dispatcher(World& world, qc_usage* parent) : world_(world) {
        CHECK_EQUAL(qc_group_create(parent, nullptr, &group_), QC_OK);
        set_signal();
        if (world_.has_tuning_calls()) set_max_reads();
        if (reclaims_) CHECK_EQUAL(qc_group_set_reclaim_percent(group_, world_.dice.pick({0, 20, 50, 50, 50, 90})), QC_OK);
    }
    Dispatcher(const Dispatcher&) = delete;
    Dispatcher& operator=(const Dispatcher&) = delete;
    ~Dispatcher() {
        for (const auto& queue : queues_) queue->show_stats();
        world_.events.add("destroy", {{"group", number_}});
        qc_group_destroy(group_);
        while (!queues_.empty()) queues_.pop_back();
    }

    std::size_t queue_count() const { return queues_.size(); }

    void set_signal() { CHECK_EQUAL(qc_group_on_signal(group_, on_signal, this), QC_OK); }

    void add_queue(const QueueHabits& habits) {
        queues_.push_back(std::make_unique<GroupQueue>(world_, group_, habits, reclaims_));
        by_id_[queues_.back()->id()] = queues_.back().get();
    }

    void remove_any_queue() {
        if (queues_.empty()) return;
        std::swap(queues_[world_.dice.below(queues_.size())], queues_.back());
        queues_.back()->remove();
        by_id_.erase(queues_.back()->id());
        queues_.pop_back();
    }

    void disturb_any_queue() {
        if (!queues_.empty()) queues_[world_.dice.below(queues_.size())]->disturb();
    }

    // Changes the read limit, or makes one of the newer calls at a queue.
    void change_setup() {
        if (queues_.empty() || world_.dice.one_in(4)) return set_max_reads();
        queues_[world_.dice.below(queues_.size())]->disturb_with_tuning_calls();
    }

    // Gives each queue its step, and ticks.
    void step() {
        for (const auto& queue : queues_) {
            if (!queue->step()) continue;
            queue->show_stats();
            if (loop_ == Loop::eager) serve_ready();
        }
        if (loop_ != Loop::late) serve_ready();
        const qc_status status = qc_group_tick(group_);
        world_.events.add("tick", {{"group", number_}, {"status", status}});
        if (loop_ != Loop::late || world_.dice.one_in(3)) serve_ready();
        show_stats();
    }

    void wake_if_signalled() {
        if (is_signalled_ && loop_ != Loop::late) serve_ready();
    }

  private:
    // When the broker calls next_ready.
    enum class Loop {
        eager,   // after each event
        batched, // before and after each tick, and after a signal
        late,    // only after some ticks
    };

    static void on_signal(void* context) {
        Dispatcher& dispatcher = *static_cast<Dispatcher*>(context);
        dispatcher.is_signalled_ = true;
        dispatcher.world_.events.add("signal", {{"group", dispatcher.number_}});
    }

    void set_max_reads() {
        const std::uint64_t max_reads = world_.dice.one_of({0, 1, 1, 2, 4, 16});
        const qc_status status = qc_group_set_max_reads(group_, max_reads);
        world_.events.add("set_max_reads", {{"group", number_}, {"max_reads", max_reads}, {"status", status}});
    }

    void serve_ready() {
        is_signalled_ = false;
        // Credit is finite, so only a faulty library reaches this bound.
        for (std::size_t left = 1'000 * (queues_.size() + 1); left > 0; --left) {
            qc_queue_id id = 0;
            void* context = nullptr;
            CHECK_EQUAL(qc_group_next_ready(group_, &id, &context), QC_OK);
            if (id == 0) return world_.events.add("none ready", {{"group", number_}});
            by_id_.at(id)->on_ready(context);
        }
        throw std::logic_error("next_ready returns queues without end");
    }

    void show_stats() {
        check_nothing_missing(group_);
        qc_group_stats stats{};
        stats.struct_size = sizeof stats;
        CHECK_EQUAL(qc_group_get_stats(group_, &stats), QC_OK);
        world_.events.add("group", {{"queues", stats.queues},
                                    {"reading", stats.reading},
                                    {"waiting", stats.waiting},
                                    {"evicted", stats.evicted},
                                    {"evicted_bytes", stats.evicted_bytes}});
        if (!world_.has_tuning_calls()) return;
        std::uint64_t queued_reads = 0;
        CHECK_EQUAL(qc_group_get_queued_reads(group_, &queued_reads), QC_OK);
        world_.events.add("read line", {{"queued_reads", queued_reads}});
    }

    World& world_;
    const int number_ = world_.next_number++;
    const Loop loop_ = world_.dice.pick({Loop::eager, Loop::batched, Loop::batched, Loop::late});
    const bool reclaims_ = world_.has_reclaiming_groups() && !world_.dice.one_in(5);
    qc_group* group_ = nullptr;
    std::vector<std::unique_ptr<GroupQueue>> queues_;
    std::map<qc_queue_id, GroupQueue*> by_id_;
    bool is_signalled_ = false;
};

#endif
