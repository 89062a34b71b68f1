// One event loop and its queues: recovery, the timer and shutdown.
#ifndef EXAMPLE_BROKER_BROKER_HPP
#define EXAMPLE_BROKER_BROKER_HPP

#include "queue.hpp"

/// Use the broker and its queues only from tasks that you post(), and destroy it on another thread.
class Broker {
  public:
    /// Recovers the queues in the store. The loop stays idle until that has succeeded.
    Broker(MessageStore& store, const queuecore::Usage& memory, const Options& options = {})
        : context_{store, options, [this](const auto& task) { post(task); }, owning::Group<Body, Queue>(memory)} {
        context_.group.set_max_reads(4 * MessageStore::readers); // further queues wait without reserving memory
        for (const auto& [name, last_sequence] : store.last_sequences()) {
            queue(name)->recover(last_sequence);
            context_.last_sequence = std::max(context_.last_sequence, last_sequence);
        }
        context_.group.on_signal([this] { post([] {}); });
        loop_.start_timer([this] { on_timer(); });
    }

    /// Every publish gets its outcome first. The context then finishes the deletes and cancels the reads.
    ~Broker() {
        loop_.call([this] {
            context_.is_stopping = true;
            context_.write_budget.stop();
        });
        context_.inserts.stop();
        loop_.stop();
    }

    /// Runs a task on the loop. Any thread may call it.
    void post(const EventLoop::Task& task) {
        loop_.post([this, task] {
            task();
            dispatch_ready();
        });
    }

    /// Creates the queue if it does not exist.
    std::shared_ptr<Queue> queue(const std::string& name) {
        if (const auto found = queues_.find(name); found != queues_.end()) return found->second;
        const auto queue = std::make_shared<Queue>(name, context_);
        queue->join_group();
        return queues_[name] = queue;
    }

    void remove_queue(const std::string& name) {
        if (const auto queue = queues_.extract(name)) queue.mapped()->remove();
    }

  private:
    // Must run before the loop sleeps, because only next_ready() arms the group's wake-up callback.
    void dispatch_ready() {
        while (const auto ready = context_.group.next_ready()) ready.store->dispatch();
    }

    void on_timer() {
        context_.group.tick();
        for (const auto& queue : queues_) queue.second->on_timer();
        if (Queue::Clock::now() >= next_cleanup_) {
            const auto window = context_.options.deduplication_window;
            next_cleanup_ = Queue::Clock::now() + std::max(window, std::chrono::seconds(1));
            context_.deletes.submit([&store = context_.store, window] { store.erase_ids_older_than(window); });
        }
        dispatch_ready();
    }

    EventLoop loop_; // first, because the other members post to it until they are destroyed
    Queue::Context context_;
    std::map<std::string, std::shared_ptr<Queue>> queues_;
    Queue::Clock::time_point next_cleanup_;
};

#endif
