// The queues of one thread, with their stores, producers and consumers. Engine is queuecore::Group or BareCursors.
#ifndef QUEUECORE_TESTS_SEEDED_GROUPS_DISPATCHER_HPP
#define QUEUECORE_TESTS_SEEDED_GROUPS_DISPATCHER_HPP

#include "../check.h"
#include "../harness/page.hpp"
#include "plan.hpp"
#include "result.hpp"
#include <queuecore.hpp>

#include <array>
#include <deque>

template <typename Engine>
class Dispatcher {
  public:
    Dispatcher(queuecore::Usage& broker, const Plan& plan, Result& result) : broker_(broker), plan_(plan), result_(result), engine_(broker) {}

    void on_signal(std::function<void()> signal) { engine_.on_signal(std::move(signal)); }

    void add(const QueuePlan& plan) {
        Queue& queue = queues_.emplace_back(*this, plan);
        qc_queue_options options{};
        options.hard_limit = plan_.variant == Variant::hard_limit ? 1 : 0;
        queue.id = engine_.add_queue(queue, options);
        if (!plan.has_backlog) return;
        if (plan_.is_restart) {
            queue.last = backlog_messages;
            engine_.open(queue.id, 1, queue.last);
            return;
        }
        for (Count i = 0; i < backlog_messages; ++i) {
            produce(queue);
            commit_writes();
        }
    }

    // Consumers come and go, and messages arrive.
    void begin_round(Count round) {
        limit_ = plan_.limit_in(round);
        engine_.tick();
        for (Queue& queue : queues_) {
            if (round == queue.plan.arrives) queue.has_consumer = true;
            if (round == queue.plan.leaves) {
                engine_.consumers_left(queue.id);
                queue.has_consumer = false;
                queue.pulled = queue.acknowledged;
            }
            for (Count i = 0; i < queue.plan.new_messages; ++i) produce(queue);
            pull(queue);
            serve_ready();
        }
    }

    void acknowledge() {
        std::vector<Count> goals;
        for (Queue& queue : queues_) {
            const auto in_batches = [&](Count messages) { return queue.plan.is_stalled ? 0 : messages - messages % queue.plan.batch; };
            goals.push_back(queue.acknowledged + in_batches(queue.pulled - queue.acknowledged));
            if (queue.has_consumer) queue.ideal += in_batches(std::min(queue.last - queue.ideal, queue.plan.window));
        }
        for (std::size_t i = 0; i < queues_.size(); ++i) {
            Queue& queue = queues_[i];
            while (queue.acknowledged < goals[i]) {
                for (Count left = queue.plan.batch; left > 0; --left) {
                    queue.acknowledged += 1;
                    CHECK(engine_.ack(queue.id, queue.acknowledged));
                }
                pull(queue);
                serve_ready();
            }
        }
    }

    // Finishes all writes and reads, also those that follow from them.
    void settle() {
        commit_writes();
        for (serve_ready(); !reads_.empty(); serve_ready()) {
            const Read read = std::move(reads_.front());
            reads_.pop_front();
            engine_.fetched(read.queue, read.page.data(), read.page.size());
        }
    }

    void report() const {
        for (const Queue& queue : queues_) {
            result_.delivered += queue.acknowledged;
            result_.reads += queue.reads;
            if (queue.ideal > 0) result_.shares.push_back(static_cast<double>(queue.acknowledged) / static_cast<double>(queue.ideal));
        }
        result_.peak_percent = std::max(result_.peak_percent, peak_percent_);
    }

  private:
    struct Queue : queuecore::Store {
        Queue(Dispatcher& owner, const QueuePlan& settings) : dispatcher(owner), plan(settings) {}

        qc_message message(Count sequence) const { return {sequence, 0, static_cast<std::uint32_t>(plan.message_size), 0}; }

        std::size_t fetch(Count first, Count end, std::size_t max_messages, Bytes max_bytes, qc_message* out) override {
            CHECK_AT_MOST(acknowledged + 1, first);
            const Page page = page_without_gaps(first, end, max_messages, max_bytes, [this](Count sequence) { return message(sequence); });
            reads += 1;
            if (dispatcher.plan_.variant != Variant::asynchronous) return page.copy_to(out);
            dispatcher.reads_.push_back({id, page.messages});
            return QC_FETCH_STARTED;
        }

        Dispatcher& dispatcher;
        const QueuePlan& plan;
        qc_queue_id id = 0;
        Count last = 0;
        Count pulled = 0;
        Count acknowledged = 0;
        Count ideal = 0; // what its consumer would have acknowledged with unlimited memory
        Count reads = 0;
        bool has_consumer = false;
    };

    struct Read {
        qc_queue_id queue;
        std::vector<qc_message> page;
    };

    struct Write {
        qc_queue_id queue;
        Count sequence;
        queuecore::Reservation bytes; // unless the queue has taken them over
    };

    // A producer that gets no reservation sends its message all the same, so that both engines have the same ones.
    void produce(Queue& queue) {
        const qc_message message = queue.message(++queue.last);
        if (plan_.variant != Variant::reserved_writes) {
            engine_.push(queue.id, message, false);
            return;
        }
        queuecore::Reservation bytes = engine_.usage(queue.id)->try_acquire(message.size_bytes);
        if (bytes) engine_.push_reserved(queue.id, message, bytes, true);
        else engine_.push(queue.id, message, true);
        writes_.push_back({queue.id, message.sequence, std::move(bytes)});
    }

    void commit_writes() {
        for (Write& write : writes_) {
            write.bytes.release();
            engine_.committed(write.queue, write.sequence);
        }
        writes_.clear();
    }

    void pull(Queue& queue) {
        const Count credit = queue.has_consumer ? queue.plan.window - (queue.pulled - queue.acknowledged) : 0;
        const std::size_t count = engine_.pull(queue.id, out_.data(), credit);
        for (std::size_t i = 0; i < count; ++i) CHECK_EQUAL(out_[i].sequence, queue.pulled + 1 + i);
        queue.pulled += count;
        peak_percent_ = std::max(peak_percent_, static_cast<Bytes>(broker_.bytes()) * 100 / limit_);
    }

    void serve_ready() {
        while (const auto ready = engine_.next_ready()) pull(static_cast<Queue&>(*ready.store));
    }

    queuecore::Usage& broker_;
    const Plan& plan_;
    Result& result_;
    Bytes limit_ = plan_.limit;
    Count peak_percent_ = 0;
    std::array<qc_message, 100> out_{};
    std::deque<Queue> queues_;
    std::deque<Read> reads_;
    Engine engine_;
    std::vector<Write> writes_;
};

#endif
