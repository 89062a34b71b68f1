// Bare cursors with the calls of a group, so that BasicQueue can run on either.
#ifndef QUEUECORE_TESTS_LOADS_BARE_CURSORS_HPP
#define QUEUECORE_TESTS_LOADS_BARE_CURSORS_HPP

#include "../check.h"
#include <queuecore.hpp>

#include <deque>
#include <mutex>
#include <optional>

// It has the ready list that each host of bare cursors writes, and neither tunes nor evicts.
class BareCursors {
  public:
    explicit BareCursors(queuecore::Usage& broker) : broker_(broker) {}
    BareCursors(const BareCursors&) = delete;
    BareCursors& operator=(const BareCursors&) = delete;

    qc_queue_id add_queue(queuecore::Store& store, const qc_queue_options& given) {
        qc_cursor_options options{};
        options.hard_limit = given.hard_limit;
        queues_.emplace_back(broker_, store, options);
        const qc_queue_id id = queues_.size();
        cursor(id).on_ready([this, id] {
            if (make_ready(id) && signal_) signal_();
        });
        return id;
    }
    queuecore::Usage* usage(qc_queue_id id) { return &queues_[id - 1].usage; }
    void on_signal(std::function<void()> signal) { signal_ = std::move(signal); }
    void tick() { broker_.tick(); }

    queuecore::Group::Ready next_ready() {
        const std::lock_guard lock(mutex_);
        if (ready_.empty()) return {};
        const qc_queue_id id = ready_.front();
        ready_.pop_front();
        queues_[id - 1].is_ready = false;
        return {id, &queues_[id - 1].store};
    }

    void open(qc_queue_id id, std::uint64_t first, std::uint64_t last) { cursor(id).open(first, last); }
    bool push(qc_queue_id id, const qc_message& message, bool is_open = false) { return cursor(id).push(message, is_open); }
    bool push_reserved(qc_queue_id id, const qc_message& message, queuecore::Reservation& bytes, bool is_open) {
        return cursor(id).push_reserved(message, bytes, is_open);
    }
    void committed(qc_queue_id id, std::uint64_t sequence) { cursor(id).committed(sequence); }
    void fetched(qc_queue_id id, const qc_message* page, std::size_t count) { cursor(id).fetched(page, count); }

    std::size_t pull(qc_queue_id id, qc_message* out, std::size_t max) {
        if (max == 0) return 0;
        const std::size_t count = cursor(id).pull(out, max);
        for (std::size_t i = 0; i < count; ++i) queues_[id - 1].held.push_back(out[i].sequence);
        if (count > 0) make_ready(id);
        return count;
    }
    // Only for the oldest message that consumers hold.
    bool ack(qc_queue_id id, std::uint64_t sequence) {
        queues_[id - 1].held.pop_front();
        return cursor(id).ack(sequence);
    }
    void consumers_left(qc_queue_id id) {
        for (const std::uint64_t sequence : std::exchange(queues_[id - 1].held, {})) cursor(id).requeue(sequence);
        cursor(id).pull(nullptr, 0);
        cursor(id).evict(0);
    }

    // BasicQueue refers to these calls, but groups.cpp never reaches them.
    void set_read_ahead(qc_queue_id /*id*/, bool /*is_on*/) { CHECK(false); }
    void fetch_failed(qc_queue_id /*id*/) { CHECK(false); }
    void sent(qc_queue_id /*id*/, std::uint64_t /*sequence*/) { CHECK(false); }
    bool put_back(qc_queue_id /*id*/, std::uint64_t /*sequence*/) { return false; }
    std::optional<std::uint64_t> settle(qc_queue_id /*id*/, std::uint64_t /*sequence*/) { return {}; }

    ~BareCursors() {
        for (Queue& queue : queues_) queue.cursor.on_ready(nullptr);
    }

  private:
    struct Queue {
        Queue(const queuecore::Usage& broker, queuecore::Store& messages, const qc_cursor_options& options)
            : store(messages), usage(0, &broker), cursor(usage, messages, options) {}

        queuecore::Store& store;
        queuecore::Usage usage;
        queuecore::Cursor cursor;
        std::deque<std::uint64_t> held;
        bool is_ready = false;
    };

    queuecore::Cursor& cursor(qc_queue_id id) { return queues_[id - 1].cursor; }

    // Returns whether no other queue was ready.
    bool make_ready(qc_queue_id id) {
        const std::lock_guard lock(mutex_);
        if (std::exchange(queues_[id - 1].is_ready, true)) return false;
        ready_.push_back(id);
        return ready_.size() == 1;
    }

    queuecore::Usage& broker_;
    std::function<void()> signal_;
    std::mutex mutex_;
    std::deque<qc_queue_id> ready_;
    std::deque<Queue> queues_;
};

#endif
