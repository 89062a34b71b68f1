// One queue of a group, with its producers and its consumer.
#ifndef QUEUECORE_TESTS_TRACE_GROUP_QUEUE_HPP
#define QUEUECORE_TESTS_TRACE_GROUP_QUEUE_HPP

#include "requester.hpp"
#include "stats.hpp"
#include "store.hpp"

#include <list>
#include <utility>

// Call `remove` or destroy the group before you destroy this.
class GroupQueue {
  public:
    GroupQueue(World& world, qc_group* group, const QueueHabits& habits, bool reclaims)
        : world_(world), group_(group), reclaims_(reclaims), habits_(habits) {
        const qc_store functions = store_.functions();
        CHECK_EQUAL(qc_group_add_queue(group_, &functions, &habits_.options, &id_, &usage_), QC_OK);
        requesters_.emplace_back(world_, usage_, usual_limit(), habits_.requests);
        if (habits_.requests.asks != Asks::never && dice_.one_in(3)) add_requester();
        if (world_.has_tuning_calls()) {
            change_socket();
            set_read_ahead();
        }
        if (habits_.is_restart) {
            restart_with_backlog();
        } else {
            produce(habits_.first_messages);
        }
    }
    GroupQueue(const GroupQueue&) = delete;
    GroupQueue& operator=(const GroupQueue&) = delete;
    ~GroupQueue() {
        requesters_.clear();
        qc_usage_destroy(usage_);
    }

    qc_queue_id id() const { return id_; }

    // Does what the habits say for this tick. Returns whether the writer, the consumer or the store had a turn.
    bool step() {
        for (Requester& requester : requesters_) requester.step();
        const bool ends_read = store_.is_reading() && dice_.one_in(habits_.read_ticks);
        const bool commits = !uncommitted_.empty() && dice_.one_in(habits_.writer.commit_ticks);
        const bool writes = habits_.writer.burst > 0 && is_due(habits_.writer.period_ticks);
        const bool consumes = habits_.consumer.kind != Consumer::absent && is_due(habits_.consumer.period_ticks);
        const bool sends = !unsent_.empty() && dice_.one_in(socket_->send_ticks);
        if (sends) finish_sends();
        if (ends_read) finish_read();
        if (commits) finish_writes();
        if (writes) produce(1 + dice_.below(habits_.writer.burst));
        if (consumes) visit();
        return sends || ends_read || commits || writes || consumes;
    }

    // Does one thing outside the habits, or changes them.
    void disturb() {
        const auto action = dice_.pick({&GroupQueue::change_consumer, &GroupQueue::change_consumer, &GroupQueue::change_writer,
                                        &GroupQueue::change_limit, &GroupQueue::add_requester, &GroupQueue::leave, &GroupQueue::pull,
                                        &GroupQueue::acknowledge_all, &GroupQueue::expire, &GroupQueue::purge, &GroupQueue::flood});
        (this->*action)();
        show_stats();
    }

    // The same, with the calls that only tuned brokers make.
    void disturb_with_tuning_calls() {
        const auto action =
            dice_.pick({&GroupQueue::change_socket, &GroupQueue::set_read_ahead, &GroupQueue::put_back, &GroupQueue::requeue_all});
        (this->*action)();
        show_stats();
    }

    // `context` is what next_ready has returned with this queue.
    void on_ready(const void* context) {
        CHECK(context == &store_);
        events_.add("ready", {{"queue", number_}});
        if (habits_.consumer.kind != Consumer::distracted) pull();
    }

    void remove() {
        show_call("remove_queue", qc_group_remove_queue(group_, id_));
        show_call("clear after removal", qc_group_clear(group_, id_));
    }

    void show_stats() {
        qc_cursor_stats stats{};
        stats.struct_size = sizeof stats;
        CHECK_EQUAL(qc_group_get_queue_stats(group_, id_, &stats), QC_OK);
        show_cursor(events_, number_, stats);
        show_tracker(events_, "its tracker", usage_);
    }

  private:
    bool is_due(std::uint64_t period_ticks) const { return (world_.tick - added_at_) % period_ticks == 0; }
    std::uint64_t usual_limit() const { return habits_.options.limit_bytes > 0 ? habits_.options.limit_bytes : 30 * habits_.usual_size; }

    void show_call(std::string_view call, qc_status status) { events_.add(call, {{"queue", number_}, {"status", status}}); }

    void show_call(std::string_view call, std::uint64_t sequence, qc_status status) {
        events_.add(call, {{"queue", number_}, {"sequence", sequence}, {"status", status}});
    }

    // Messages of equal size often meet a threshold exactly.
    qc_message store_next_message() {
        last_ += dice_.one_in(20) ? 2 : 1;
        const auto size = has_equal_sizes_ ? static_cast<std::uint32_t>(habits_.usual_size) : random_size(dice_, habits_.usual_size);
        store_.sizes.emplace_hint(store_.sizes.end(), last_, size);
        return {last_, last_, size, 0};
    }

    void restart_with_backlog() {
        for (std::uint64_t left = habits_.first_messages; left > 0; --left) store_next_message();
        show_call("open", last_, qc_group_open(group_, id_, 1, last_));
    }

    void produce(std::uint64_t count) {
        for (; count > 0; --count) push(store_next_message());
    }

    void flood() { produce(100); }

    void push(const qc_message& message) {
        const bool is_open = dice_.chance(habits_.writer.uncommitted_percent);
        const bool reserves = dice_.chance(habits_.writer.reserved_percent);
        const bool is_reserved = reserves && qc_usage_try_reserve(usage_, message.size_bytes) == QC_OK;
        if (is_open) uncommitted_.push_back(message.sequence);
        int kept = 0;
        const qc_status status = is_reserved ? qc_group_push_reserved(group_, id_, &message, usage_, message.size_bytes, is_open, &kept)
                                             : qc_group_push(group_, id_, &message, is_open, &kept);
        events_.add(is_reserved ? "push_reserved" : "push", {{"queue", number_},
                                                             {"sequence", message.sequence},
                                                             {"size", message.size_bytes},
                                                             {"open", is_open},
                                                             {"status", status},
                                                             {"kept", kept}});
        if (is_reserved && kept == 0) CHECK_EQUAL(qc_usage_decrease(usage_, message.size_bytes), QC_OK);
    }

    void finish_writes() {
        for (std::uint64_t left = 1 + dice_.below(2 * uncommitted_.size()); left > 0 && !uncommitted_.empty(); --left) {
            const std::uint64_t sequence = take_one(dice_, uncommitted_, 3);
            if (dice_.one_in(20)) {
                store_.sizes.erase(sequence);
                show_call("aborted", sequence, qc_group_aborted(group_, id_, sequence));
            } else {
                show_call("committed", sequence, qc_group_committed(group_, id_, sequence));
            }
        }
    }

    void finish_read() {
        const auto page = store_.finish_read();
        if (!page) return;
        const int code = dice_.one_in(15) ? Store::disk_error : 0;
        const qc_status status = qc_group_fetched(group_, id_, code, page->data(), page->size());
        events_.add("fetched", {{"queue", number_}, {"code", code}, {"count", page->size()}, {"status", status}});
    }

    void visit() {
        switch (habits_.consumer.kind) {
            case Consumer::absent: return;
            case Consumer::stalled: return pull();
            case Consumer::steady:
            case Consumer::distracted: acknowledge(1 + dice_.below(habits_.consumer.credit)); return pull();
            case Consumer::batch:
                if (credit() == 0) acknowledge_all();
                return pull();
            case Consumer::polling:
                pull();
                acknowledge_all();
                return leave();
            case Consumer::crashing: pull(); return leave();
        }
    }

    std::uint64_t credit() const { return habits_.consumer.credit - std::min<std::uint64_t>(habits_.consumer.credit, in_flight_.size()); }

    void pull() {
        std::vector<qc_message> messages(credit());
        std::size_t count = 0;
        const qc_status status = qc_group_pull(group_, id_, messages.size(), messages.data(), &count);
        events_.add("pull", {{"queue", number_}, {"max", messages.size()}, {"status", status}, {"count", count}});
        messages.resize(count);
        for (const qc_message& message : messages) {
            in_flight_.push_back(message.sequence);
            events_.add("message", {{"sequence", message.sequence}, {"redeliveries", message.redeliveries}});
            if (socket_) unsent_.push_back(message.sequence);
        }
        if (socket_ && socket_->sends_at_once) finish_sends();
    }

    // A message may have been acknowledged, requeued or redelivered by the time that its socket write completes.
    void finish_sends() {
        for (const std::uint64_t sequence : std::exchange(unsent_, {})) {
            if (reclaims_) {
                show_call("sent", sequence, qc_group_sent(group_, id_, sequence));
            } else if (qc_usage_is_under_pressure(usage_, socket_->release_percent) != 0) {
                show_call("release_body", sequence, qc_group_release_body(group_, id_, sequence));
            }
        }
    }

    void change_socket() { socket_.emplace(dice_); }

    void set_read_ahead() {
        const bool is_on = dice_.one_in(2);
        const qc_status status = qc_group_set_read_ahead(group_, id_, is_on);
        events_.add("set_read_ahead", {{"queue", number_}, {"on", is_on}, {"status", status}});
    }

    void put_back() {
        if (in_flight_.empty()) return;
        const std::uint64_t sequence = take_one(dice_, in_flight_, 1);
        show_call("put_back", sequence, qc_group_put_back(group_, id_, sequence));
    }

    void requeue_all() {
        in_flight_.clear();
        show_call("requeue_all", qc_group_requeue_all(group_, id_));
    }

    // The consumer rejects a few of the messages.
    void acknowledge(std::uint64_t count) {
        for (; count > 0 && !in_flight_.empty(); --count) {
            const std::uint64_t sequence = take_one(dice_, in_flight_, 8);
            if (dice_.one_in(40)) {
                show_call("requeue", sequence, qc_group_requeue(group_, id_, sequence));
            } else {
                std::uint64_t body = 0;
                show_call("ack", sequence, qc_group_ack(group_, id_, sequence, &body));
                show_returned(body);
                store_.sizes.erase(sequence);
            }
        }
    }

    void show_returned(std::uint64_t body) { events_.add("returned", {{"queue", number_}, {"body", body}}); }

    void acknowledge_all() { acknowledge(in_flight_.size()); }

    void leave() {
        in_flight_.clear();
        show_call("consumers_left", qc_group_consumers_left(group_, id_));
    }

    // A message that expires in flight is still acknowledged later.
    void expire() {
        const auto found = store_.sizes.lower_bound(dice_.below(last_ + 1));
        if (found == store_.sizes.end()) return;
        const std::uint64_t sequence = found->first;
        store_.sizes.erase(found);
        std::uint64_t body = 0;
        show_call("remove_message", sequence, qc_group_remove_message(group_, id_, sequence, &body));
        show_returned(body);
    }

    void purge() {
        store_.delete_all_except(in_flight_, uncommitted_);
        show_call("clear", qc_group_clear(group_, id_));
    }

    void change_consumer() {
        habits_.consumer = ConsumerHabits(dice_);
        if (habits_.consumer.kind == Consumer::absent) leave();
    }

    void change_writer() { habits_.writer = WriterHabits(dice_); }

    void change_limit() {
        const std::uint64_t limit = usual_limit() * dice_.one_of({0, 1, 2}) / 2;
        const qc_status status = qc_usage_set_limit(usage_, limit);
        events_.add("set_limit", {{"queue", number_}, {"limit", limit}, {"status", status}});
    }

    void add_requester() {
        if (requesters_.size() == 2) requesters_.pop_front();
        requesters_.emplace_back(world_, usage_, usual_limit(), RequestHabits(dice_));
    }

    World& world_;
    Dice& dice_ = world_.dice;
    Events& events_ = world_.events;
    qc_group* const group_;
    const bool reclaims_;
    QueueHabits habits_;
    const int number_ = world_.next_number++;
    const std::uint64_t added_at_ = world_.tick;
    const bool has_equal_sizes_ = dice_.one_in(2);
    Store store_{number_, dice_, events_};
    qc_queue_id id_ = 0;
    qc_usage* usage_ = nullptr;
    std::list<Requester> requesters_;
    std::uint64_t last_ = 0;
    Sequences uncommitted_;
    Sequences in_flight_;
    std::optional<SocketHabits> socket_; // without it, no body is released
    Sequences unsent_;
};

#endif
