// One queue with a bare cursor, with its producers and consumers. Each step makes random calls of its cursor.
#ifndef QUEUECORE_TESTS_TRACE_CURSOR_QUEUE_HPP
#define QUEUECORE_TESTS_TRACE_CURSOR_QUEUE_HPP

#include "stats.hpp"
#include "store.hpp"
#include "trackers.hpp"

class CursorQueue {
  public:
    CursorQueue(int id, qc_usage* parent, std::uint64_t broker_limit, bool has_hard_limit, Dice& dice, Events& events)
        : id_(id), broker_limit_(broker_limit), has_hard_limit_(has_hard_limit), dice_(dice), events_(events),
          usage_(new_tracker(random_limit(), parent)) {
        const qc_store functions = store_.functions();
        const qc_cursor_options options = random_options();
        CHECK_EQUAL(qc_cursor_create(usage_, &functions, &options, &cursor_), QC_OK);
        CHECK_EQUAL(qc_cursor_on_ready(cursor_, on_ready, this), QC_OK);
        if (dice_.one_in(2)) restart_with_backlog();
    }
    CursorQueue(const CursorQueue&) = delete;
    CursorQueue& operator=(const CursorQueue&) = delete;
    ~CursorQueue() {
        events_.add("destroy", {{"queue", id_}});
        qc_cursor_destroy(cursor_);
        qc_usage_destroy(usage_);
    }

    qc_usage* usage() const { return usage_; }

    void step() {
        struct Action {
            std::uint64_t weight;
            void (CursorQueue::*run)();
        };
        const Action actions[] = {{200, &CursorQueue::produce},
                                  {pull_weight_, &CursorQueue::pull},
                                  {ack_weight_, &CursorQueue::acknowledge},
                                  {commit_weight_, &CursorQueue::finish_writes},
                                  {100, &CursorQueue::finish_read},
                                  {20, &CursorQueue::leave},
                                  {10, &CursorQueue::evict},
                                  {10, &CursorQueue::expire},
                                  {5, &CursorQueue::requeue_while_deferring},
                                  {2, &CursorQueue::replace_on_ready},
                                  {1, &CursorQueue::purge},
                                  {1, &CursorQueue::configure},
                                  {1, &CursorQueue::change_limit},
                                  {1, &CursorQueue::change_habits}};
        std::uint64_t total = 0;
        for (const Action& action : actions) total += action.weight;
        std::uint64_t choice = dice_.below(total);
        for (const Action& action : actions) {
            if (choice < action.weight) {
                (this->*action.run)();
                break;
            }
            choice -= action.weight;
        }
        show_stats();
    }

  private:
    static void on_ready(void* context) {
        CursorQueue& queue = *static_cast<CursorQueue*>(context);
        queue.events_.add("on_ready", {{"queue", queue.id_}});
    }

    std::uint64_t random_limit() { return dice_.one_of({0, 0, broker_limit_ / 10, broker_limit_ / 2}); }

    qc_cursor_options random_options() {
        qc_cursor_options options{};
        options.struct_size = sizeof options;
        options.high_percent = static_cast<std::uint32_t>(dice_.one_of({0, 0, 30, 100}));
        options.page_messages = static_cast<std::uint32_t>(dice_.one_of({0, 0, 5, 50}));
        options.page_bytes = dice_.one_of({0, 0, 2'000, 30'000});
        options.lazy_dispatch = dice_.one_in(6);
        options.bypass_cache = dice_.one_in(8);
        options.hard_limit = has_hard_limit_ && !dice_.one_in(10);
        return options;
    }

    void show_call(std::string_view call, std::uint64_t sequence, qc_status status) {
        events_.add(call, {{"queue", id_}, {"sequence", sequence}, {"status", status}});
    }

    void show_call(std::string_view call, qc_status status) { events_.add(call, {{"queue", id_}, {"status", status}}); }

    void restart_with_backlog() {
        for (std::uint64_t left = 1 + dice_.below(600); left > 0; --left) {
            last_ += dice_.one_in(10) ? 2 : 1;
            store_.sizes[last_] = random_size(dice_, usual_size_);
        }
        show_call("open", last_, qc_cursor_open(cursor_, store_.sizes.begin()->first, last_));
    }

    void produce() {
        for (std::uint64_t left = dice_.below(burst_ + 1); left > 0; --left) push();
    }

    void push() {
        ++last_;
        const qc_message message{last_, last_, random_size(dice_, usual_size_), 0};
        const bool is_open = dice_.chance(open_percent_);
        const bool reserves = dice_.chance(reserved_percent_);
        const bool is_reserved = reserves && qc_usage_try_reserve(usage_, message.size_bytes) == QC_OK;
        store_.sizes[last_] = message.size_bytes;
        if (is_open) uncommitted_.push_back(last_);
        int kept = 0;
        const qc_status status = is_reserved ? qc_cursor_push_reserved(cursor_, &message, usage_, message.size_bytes, is_open, &kept)
                                             : qc_cursor_push(cursor_, &message, is_open, &kept);
        events_.add(
            is_reserved ? "push_reserved" : "push",
            {{"queue", id_}, {"sequence", last_}, {"size", message.size_bytes}, {"open", is_open}, {"status", status}, {"kept", kept}});
        if (is_reserved && kept == 0) CHECK_EQUAL(qc_usage_decrease(usage_, message.size_bytes), QC_OK);
    }

    void finish_writes() {
        for (std::uint64_t left = dice_.below(2 * uncommitted_.size() + 1); left > 0 && !uncommitted_.empty(); --left) {
            const std::uint64_t sequence = take_one(dice_, uncommitted_, 3);
            if (dice_.one_in(10)) {
                store_.sizes.erase(sequence);
                show_call("aborted", sequence, qc_cursor_aborted(cursor_, sequence));
            } else {
                show_call("committed", sequence, qc_cursor_committed(cursor_, sequence));
            }
        }
    }

    void pull() { pull_up_to(1 + dice_.below(batch_)); }

    void pull_up_to(std::size_t max) {
        std::vector<qc_message> messages(max);
        std::size_t count = 0;
        qc_wait wait = QC_WAIT_NONE;
        const qc_status status = qc_cursor_pull(cursor_, max, messages.data(), &count, &wait);
        events_.add("pull", {{"queue", id_}, {"max", max}, {"status", status}, {"count", count}, {"wait", wait}});
        messages.resize(count);
        for (const qc_message& message : messages) {
            unacknowledged_.push_back(message.sequence);
            events_.add("message", {{"sequence", message.sequence}, {"redeliveries", message.redeliveries}});
        }
    }

    void finish_read() {
        const auto page = store_.finish_read();
        if (!page) return;
        const int code = dice_.one_in(15) ? Store::disk_error : 0;
        const qc_status status = qc_cursor_fetched(cursor_, code, page->data(), page->size());
        events_.add("fetched", {{"queue", id_}, {"code", code}, {"count", page->size()}, {"status", status}});
    }

    void acknowledge() {
        for (std::uint64_t left = 1 + dice_.below(2 * batch_); left > 0 && !unacknowledged_.empty(); --left) {
            const std::uint64_t sequence = take_one(dice_, unacknowledged_, 8);
            if (dice_.one_in(20)) {
                show_call("requeue", sequence, qc_cursor_requeue(cursor_, sequence));
            } else {
                show_call("ack", sequence, qc_cursor_ack(cursor_, sequence));
                store_.sizes.erase(sequence);
            }
        }
    }

    void requeue_all() {
        for (const std::uint64_t sequence : unacknowledged_) show_call("requeue", sequence, qc_cursor_requeue(cursor_, sequence));
        unacknowledged_.clear();
    }

    void requeue_while_deferring() {
        qc_cursor_defer_ready();
        requeue_all();
        show_call("resume_ready", qc_cursor_resume_ready());
    }

    void leave() {
        if (!dice_.one_in(3)) requeue_all();
        pull_up_to(0);
    }

    void evict() {
        const std::uint64_t bytes = dice_.one_of({0, broker_limit_ / 100, broker_limit_});
        std::uint64_t freed = 0;
        const qc_status status = qc_cursor_evict(cursor_, bytes, &freed);
        events_.add("evict", {{"queue", id_}, {"bytes", bytes}, {"status", status}, {"freed", freed}});
    }

    // Removes any message, or one of those that come next.
    void expire() {
        const bool is_any = unacknowledged_.empty() || dice_.one_in(2);
        const auto found = store_.sizes.lower_bound(is_any ? dice_.below(last_ + 1) : unacknowledged_.back() + dice_.below(4));
        if (found == store_.sizes.end() || contains(uncommitted_, found->first)) return;
        const std::uint64_t sequence = found->first;
        store_.sizes.erase(found);
        unacknowledged_.erase(std::remove(unacknowledged_.begin(), unacknowledged_.end(), sequence), unacknowledged_.end());
        show_call("remove", sequence, qc_cursor_remove(cursor_, sequence));
    }

    void purge() {
        store_.delete_all_except(unacknowledged_, uncommitted_);
        show_call("clear", qc_cursor_clear(cursor_));
    }

    void replace_on_ready() {
        const bool has_callback = !dice_.one_in(3);
        const qc_status status = qc_cursor_on_ready(cursor_, has_callback ? on_ready : nullptr, this);
        show_call(has_callback ? "set on_ready" : "remove on_ready", status);
    }

    void configure() {
        const qc_cursor_options options = random_options();
        show_call("configure", qc_cursor_configure(cursor_, &options));
    }

    void change_limit() {
        const std::uint64_t limit = random_limit();
        const qc_status status = qc_usage_set_limit(usage_, limit);
        events_.add("set_limit", {{"queue", id_}, {"limit", limit}, {"status", status}});
    }

    void change_habits() {
        pull_weight_ = dice_.one_of({0, 300});
        ack_weight_ = dice_.one_of({0, 300});
    }

    void show_stats() {
        qc_cursor_stats stats{};
        stats.struct_size = sizeof stats;
        CHECK_EQUAL(qc_cursor_get_stats(cursor_, &stats), QC_OK);
        show_cursor(events_, id_, stats);
        show_tracker(events_, "its tracker", usage_);
    }

    const int id_;
    const std::uint64_t broker_limit_;
    const bool has_hard_limit_;
    Dice& dice_;
    Events& events_;
    qc_usage* const usage_;
    qc_cursor* cursor_ = nullptr;
    Store store_{id_, dice_, events_};

    // The habits of its producers and consumers.
    const std::uint64_t usual_size_ = broker_limit_ / dice_.one_of({2'000, 2'000, 500, 200, 60, 15});
    const std::uint64_t burst_ = dice_.one_of({1, 1, 3, 20});
    const std::uint64_t open_percent_ = dice_.one_of({0, 0, 50, 100});
    const std::uint64_t reserved_percent_ = dice_.one_of({0, 0, 50, 100});
    const std::uint64_t commit_weight_ = dice_.one_of({5, 80, 80});
    const std::uint64_t batch_ = dice_.one_of({1, 5, 40, 300});
    std::uint64_t pull_weight_ = dice_.one_of({0, 100, 300, 300, 600});
    std::uint64_t ack_weight_ = dice_.one_of({0, 50, 300, 600, 600});

    std::uint64_t last_ = 0;
    Sequences uncommitted_, unacknowledged_;
};

#endif
