// A persistent queue with deduplication and at most one consumer. Only the broker's event loop may call it.
//
// Invariants:
// 1. An ID is in unconfirmed_ from publish() until its outcome is known, and enters the history only once it is stored.
//    So a duplicate is never confirmed before its original, and a rejected message leaves no ID behind.
// 2. An ID is live in the history only while its message is queued. If you add expiry or dead-lettering, erase it there.
// 3. Writes finish in sequence order, so exactly the messages after last_committed_ are uncommitted.
// 4. Callbacks from other threads only post a task, which keeps the queue alive and checks whether it was removed.
// 5. A message counts against its queue's prefetch until it is deleted from the store, which bounds pending deletes.
// 6. A message in flight may have no body in memory. So in_flight_ keeps its key, and its row stays in the store until
//    it is acknowledged or removed.
#ifndef EXAMPLE_BROKER_QUEUE_HPP
#define EXAMPLE_BROKER_QUEUE_HPP

#include "../store/message_store.hpp"
#include "../store/writer.hpp"
#include <queuecore/read_pool.hpp>

#include <random>

namespace owning = queuecore::owning;

struct Options {
    std::size_t write_budget = 1 << 20;             ///< Bytes of unfinished writes, in addition to the memory limit.
    std::chrono::milliseconds read_timeout{10'000}; ///< Far longer than any healthy read.
    std::chrono::seconds deduplication_window{300};
    int release_percent = 50; ///< on_sent() releases bodies once this percentage of the memory limit is in use.
};

class Queue : public std::enable_shared_from_this<Queue> {
  public:
    using Clock = std::chrono::steady_clock;
    /// May call the queue, for example to acknowledge. A consumer that throws is detached. A socket write that
    /// completes later must keep its own copy of the `Body` pointer.
    using Consumer = std::function<void(std::uint64_t sequence, const Body& body)>;
    enum class Producer { may_continue, must_wait };

    /// What the queues of a broker share.
    struct Context {
        MessageStore& store;
        const Options options;
        const std::function<void(const EventLoop::Task&)> post;
        owning::Group<Body, Queue> group;
        queuecore::Usage write_budget{options.write_budget}; // has no parent, so hung consumers cannot block producers
        owning::ReadPool reads{MessageStore::readers, options.read_timeout,
                               [this](std::size_t worker) { store.interrupt(worker); }};
        Writer deletes{}, inserts{};     // separate, so that deletes can free a full store while an insert is retried
        std::uint64_t last_sequence = 0; // of all queues, so that a late delete cannot hit a recreated queue
        bool is_stopping = false;
    };

    Queue(std::string name, Context& context) : name_(std::move(name)), context_(context) {
        std::random_device random;
        for (auto& byte : secret_.bytes) byte = static_cast<std::uint8_t>(random());
    }

    // ---- Connections call these.

    /// After must_wait, hold the producer's later messages back until `confirm` has run, or they could overtake this one.
    /// Keep reading its acknowledgements meanwhile. `confirm` runs once, on the loop, and must not throw.
    Producer publish(const Body& body, const Confirm& confirm) {
        // Look the ID up before waiting for the budget, because its window could end during the wait.
        if (!is_removed() && history_.find(key(body->id), Clock::now()).is_duplicate()) {
            confirm(Outcome::stored);
            return Producer::may_continue;
        }
        std::vector<Confirm>& confirms = unconfirmed_[body->id];
        confirms.push_back(confirm);
        if (confirms.size() > 1) return Producer::must_wait; // a duplicate shares the outcome of its original

        if (context_.write_budget.try_admit(size_of(body))) {
            write(body);
            return Producer::may_continue;
        }
        context_.write_budget.admit_async(size_of(body), [self = shared_from_this(), body](qc_status status) {
            if (status == QC_OK) self->context_.post([self, body] { self->write(body); });
            else self->context_.post([self, body] { self->confirm_all(body, Outcome::unknown); });
        });
        return Producer::must_wait;
    }

    /// Replaces the consumer. The new one has at most `prefetch` unacknowledged messages. Keep that finite, because
    /// even a message whose body was released uses some memory.
    void attach_consumer(std::size_t prefetch, Consumer consumer) {
        detach_consumer();
        prefetch_ = prefetch;
        consumer_ = std::make_shared<Consumer>(std::move(consumer));
        dispatch_soon();
    }

    /// Unacknowledged messages are redelivered to the next consumer.
    void detach_consumer() {
        consumer_.reset();
        in_flight_.clear();
        if (!is_removed()) group_.consumers_left(id_);
    }

    /// Call it when a message's socket write has completed, so that a consumer that hangs holds little memory. A late
    /// call is harmless. Keep a pointer to the queue for it, because Broker::queue() would recreate a removed one.
    void on_sent(std::uint64_t sequence) {
        if (is_removed()) return;
        if (group_.usage(id_)->is_under_pressure(context_.options.release_percent)) group_.release_body(id_, sequence);
    }

    void ack(std::uint64_t sequence) {
        const auto message = in_flight_.extract(sequence);
        if (!message) return; // it was purged or requeued
        group_.ack(id_, sequence);
        if (const auto entry = history_.find(message.mapped(), Clock::now()).entry) history_.erase(entry);
        pending_deletes_ += 1;
        erase_bodies(sequence, sequence, [self = shared_from_this()](Outcome) {
            self->context_.post([self] {
                self->pending_deletes_ -= 1;
                self->dispatch();
            });
        });
    }

    /// Drops all confirmed messages, including those in flight. Reads skip them until the store has deleted them.
    void purge() {
        if (is_removed()) return;
        last_purged_ = last_committed_;
        erase_bodies(1, last_purged_);
        group_.clear(id_);
        for (const auto& message : std::exchange(in_flight_, {})) group_.remove_message(id_, message.first);
        purge_history(0);
        dispatch_soon();
    }

    qc_history_stats history_stats() const { return history_.stats(); }
    qc_cursor_stats stats() const { return group_.queue_stats(id_); }

    // ---- The broker and the group call these.

    void join_group() { id_ = group_.add_queue(shared_from_this()); }

    void recover(std::uint64_t last_sequence) {
        last_committed_ = last_sequence;
        group_.open(id_, 1, last_sequence);
        store_.read_ids(name_, [this](const std::string& id, std::chrono::seconds age, bool is_consumed) {
            const auto now = Clock::now();
            const qc_entry entry = history_.readmit(key(id), 0, now - age, now).entry;
            if (is_consumed) history_.erase(entry);
        });
    }

    void remove() {
        detach_consumer();
        group_.remove_queue(id_);
        reader_.discard_waiting();
        erase_rows(1, last_committed_);
    }

    void read(owning::Page<Body>& page) {
        reader_.submit(page, [&store = store_, name = name_, purged = last_purged_](auto& rows, std::size_t worker) {
            store.read(worker, name, rows, purged);
        });
    }

    void dispatch() {
        const std::size_t used = in_flight_.size() + pending_deletes_;
        if (!consumer_ || is_removed() || used >= prefetch_) return;
        try {
            group_.pull(id_, prefetch_ - used, [this](const auto& message) { return deliver(message); });
        } catch (const std::exception& error) { // a DatabaseError, QC_ERR_TIMEOUT or QC_ERR_STORE
            log_error("read", error.what());    // no message is lost, and the group reads the page again
        }
    }

    /// Every history requires this, because inserts alone reclaim the memory of a burst too slowly.
    void on_timer() { history_.gc(Clock::now(), 1000); }

  private:
    // The write budget has admitted the message, and counts it until finish_write().
    void write(const Body& body) {
        if (is_removed() || context_.is_stopping) {
            context_.write_budget.decrease(size_of(body));
            return confirm_all(body, Outcome::unknown);
        }
        const std::uint64_t sequence = ++context_.last_sequence;
        group_.push(id_, sequence, size_of(body), body, owning::Write::uncommitted);
        const auto insert = [&store = store_, name = name_, sequence, body] { store.insert(name, sequence, body); };
        context_.inserts.submit(insert, [self = shared_from_this(), sequence, body](Outcome outcome) {
            self->context_.post([=] { self->finish_write(sequence, body, outcome); });
        });
    }

    void finish_write(std::uint64_t sequence, const Body& body, Outcome outcome) {
        if (is_removed()) {
            erase_rows(sequence, sequence);
        } else if (outcome == Outcome::stored) {
            group_.committed(id_, sequence);
            last_committed_ = sequence;
            history_.insert(key(body->id), 0, Clock::now());
        } else {
            group_.aborted(id_, sequence);
        }
        context_.write_budget.decrease(size_of(body));
        confirm_all(body, outcome);
    }

    void confirm_all(const Body& body, Outcome outcome) {
        const auto confirms = unconfirmed_.extract(body->id);
        for (const Confirm& confirm : confirms.mapped()) confirm(is_removed() ? Outcome::rejected : outcome);
    }

    owning::Flow deliver(const owning::Delivery<Body>& message) {
        const auto consumer = consumer_; // keeps the function alive if it detaches itself
        in_flight_[message.sequence] = key(message.body->id);
        try {
            (*consumer)(message.sequence, message.body);
        } catch (const std::exception& error) {
            log_error("delivery", error.what());
            if (consumer_ == consumer) detach_consumer();
        }
        return consumer_ == consumer ? owning::Flow::go_on : owning::Flow::stop;
    }

    // Pulls in a task of its own, so that no consumer runs inside purge() or attach_consumer().
    void dispatch_soon() {
        context_.post([self = shared_from_this()] { self->dispatch(); });
    }

    // Works in slices, so that a large purge does not stall the loop.
    void purge_history(std::uint64_t position) {
        if (!history_.purge(position, 1000)) return;
        context_.post([self = shared_from_this(), position] { self->purge_history(position); });
    }

    // If the broker crashes before one of these deletes, the messages are redelivered after the restart.
    void erase_bodies(std::uint64_t first, std::uint64_t last, const Confirm& on_done = [](Outcome) {}) {
        const auto erase = [&store = store_, name = name_, first, last] { store.erase_bodies(name, first, last); };
        context_.deletes.submit(erase, on_done);
    }
    void erase_rows(std::uint64_t first, std::uint64_t last) {
        context_.deletes.submit([&store = store_, name = name_, first, last] { store.erase(name, first, last); });
    }

    bool is_removed() const { return !group_.contains(id_); }
    qc_key key(const std::string& id) const { return queuecore::key_from_bytes(id, secret_); }

    const std::string name_;
    Context& context_;
    MessageStore& store_ = context_.store;
    owning::Group<Body, Queue>& group_ = context_.group;
    owning::ReadPool::Reader reader_{context_.reads};
    qc_queue_id id_ = 0;
    std::uint64_t last_committed_ = 0, last_purged_ = 0;
    qc_key secret_{};
    queuecore::ChronoHistory<> history_{context_.options.deduplication_window};
    std::map<std::string, std::vector<Confirm>> unconfirmed_; // by ID
    std::shared_ptr<Consumer> consumer_;
    std::size_t prefetch_ = 0;
    std::map<std::uint64_t, qc_key> in_flight_; // by sequence
    std::size_t pending_deletes_ = 0;           // including those of earlier consumers
};

#endif
