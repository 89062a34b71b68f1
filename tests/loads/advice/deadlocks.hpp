// Scenarios for "Avoid deadlocks" in docs/usage.md.
#ifndef QUEUECORE_TESTS_LOADS_ADVICE_DEADLOCKS_HPP
#define QUEUECORE_TESTS_LOADS_ADVICE_DEADLOCKS_HPP

#include "broker.hpp"

namespace advice {

enum class Transaction : std::uint8_t { holds_and_waits, releases_after_each_write, reserves_once, oldest_never_waits };

// 16 producers each send a transaction of 4 messages, which requires a quarter of the write budget.
inline std::size_t transactions_committed(Transaction rule) {
    constexpr std::size_t length = 4;
    struct Producer {
        std::vector<Sequence> uncommitted;
        Reservation held;
    };
    Broker broker;
    Usage& budget = broker.write_budget;
    Queue& queue = broker.add_queue();
    std::deque<Producer> producers(16); // the oldest transaction comes first

    const auto admit_next = [&](Producer& producer) {
        if (rule == Transaction::reserves_once && producer.held) return true;
        const std::uint64_t bytes = rule == Transaction::reserves_once ? length * message_bytes : message_bytes;
        if (rule == Transaction::oldest_never_waits && &producer == &producers.front()) {
            budget.increase(bytes);
        } else if (!budget.try_admit(bytes)) {
            return false;
        }
        producer.held.merge(budget.adopt(bytes));
        return true;
    };
    broker.every(millisecond, [&] {
        for (; !producers.empty() && producers.front().uncommitted.size() == length; producers.pop_front()) {
            for (const Sequence sequence : producers.front().uncommitted) queue.commit(sequence);
        }
        for (Producer& producer : producers) {
            if (rule == Transaction::releases_after_each_write) producer.held.release();
            if (producer.uncommitted.size() == length || !admit_next(producer)) continue;
            producer.uncommitted.push_back(queue.begin_write());
        }
        CHECK_AT_MOST(budget.bytes(), budget.limit() + length * message_bytes);
    });
    broker.drain(queue);
    broker.run(second);
    return broker.delivered.size() / length;
}

// 100 connections each send a compressed frame, whose full size is only known once it has been read.
inline int growing_requests_completed(Advice advice) {
    constexpr std::uint64_t frame = 32 * KiB, content = 96 * KiB, upper_bound = 256 * KiB;
    Broker broker;
    int completed = 0;
    const Task finish = [&] {
        broker.memory.decrease(frame + content);
        ++completed;
    };
    for (int connection = 0; connection < 100; ++connection) {
        if (advice == Advice::ignored) {
            broker.admit(broker.memory, frame, [&] { broker.admit(broker.memory, content, finish); });
            continue;
        }
        broker.admit(broker.memory, upper_bound, [&] {
            Reservation memory = broker.memory.adopt(upper_bound);
            memory.shrink_to(frame + content);
            memory.detach();
            broker.after(millisecond, finish);
        });
    }
    broker.run(second);
    return completed;
}

// Takes a message, publishes two results, and acknowledges the message once both are confirmed.
struct Worker {
    void start(std::size_t prefetch) {
        input.attach(prefetch, [this](Sequence sequence) {
            received.push_back(sequence);
            if (received.size() == 1) process();
        });
    }
    void process() {
        (broker.*publish)(output, [this] { (broker.*publish)(output, [this] { acknowledge(); }); });
    }
    void acknowledge() {
        input.acknowledge(received.front());
        received.pop_front();
        if (!received.empty()) process();
        input.grant(1);
    }

    Broker& broker;
    Queue& input;
    Queue& output;
    WritePath publish;
    std::deque<Sequence> received{};
};

// 5 pipelines of three workers turn 200 messages into 1,600 results.
inline std::size_t pipeline_results(WritePath publish, std::size_t prefetch) {
    Broker broker;
    std::deque<Worker> workers;
    for (int pipeline = 0; pipeline < 5; ++pipeline) {
        Queue* input = &broker.add_queue(40);
        for (int stage = 0; stage < 3; ++stage) {
            Worker& worker = workers.emplace_back(Worker{broker, *input, broker.add_queue(), publish});
            worker.start(prefetch);
            input = &worker.output;
        }
        broker.drain(*input);
    }
    broker.run(5 * second);
    const Bytes one_message_per_queue = broker.all_queues().size() * message_bytes;
    CHECK_AT_MOST(broker.peak_percent(), 110 + 100 * one_message_per_queue / memory_limit);
    return broker.delivered.size();
}

// A client publishes 200 messages to an in-memory queue, and consumes them on the same connection.
inline int acknowledgements_read(Advice advice) {
    enum class Frame : std::uint8_t { publish, ack };
    const int publish_window = advice == Advice::followed ? 100 : 200;
    Broker broker;
    std::deque<Frame> socket;
    int sent = 0, confirmed = 0, acknowledged = 0, blocked = 0;
    bool is_paused = false;
    const Task accept = [&] {
        is_paused = false;
        ++confirmed;
        broker.after(millisecond, [&] { socket.push_back(Frame::ack); });
    };
    broker.every(millisecond, [&] {
        for (; sent < 200 && sent - confirmed < publish_window; ++sent) socket.push_back(Frame::publish);
        for (; !is_paused && !socket.empty(); socket.pop_front()) {
            if (socket.front() == Frame::ack) {
                ++acknowledged;
                broker.memory.decrease(message_bytes);
            } else if (broker.memory.try_admit(message_bytes)) {
                accept();
            } else {
                ++blocked;
                is_paused = advice == Advice::ignored;
                broker.admit(broker.memory, message_bytes, accept);
            }
        }
    });
    broker.run(second);
    CHECK(blocked > 0);
    return acknowledged;
}

} // namespace advice

#endif
