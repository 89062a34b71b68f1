// A simulated broker around a Deduplicator, and the mistakes that it can make. dedup_mistakes_test.cpp runs it.
#ifndef QUEUECORE_TESTS_CPP_DEDUP_MISTAKES_HPP
#define QUEUECORE_TESTS_CPP_DEDUP_MISTAKES_HPP

#include "../harness/dice.hpp"
#include "../harness/simulated_clock.hpp"
#include <queuecore.hpp>

#include <algorithm>
#include <array>
#include <deque>
#include <list>
#include <map>
#include <optional>
#include <ranges>
#include <string>
#include <utility>
#include <vector>

// Where a mistake stands for one that is known from the raw history or from an API with tickets, that one's name follows in
// parentheses. These have no form with a Deduplicator:
// - entry_in_32_bits: a publish and a write are structs, so there is no number to truncate.
// - wall_clock and test_clock_in_ms: the library reads both clocks itself, and accepts none.
// - empty_id: passing an empty ID is correct. Every run has such messages.
enum class Mistake {
    none,

    // Reporting writes
    never_reports_success, // confirms a finished write by hand, and never calls stored() (never_erases)
    never_reports_failure, // never calls reject() (never_forgets, leaks_ticket)
    reports_twice,         // (erases_twice)
    reports_stale_write,   // calls stored() for the previous write again, whose slot may be in use (stale_entry)
    reports_to_another,    // reports one queue's writes to another deduplicator (wrong_history)
    reports_forged_write,  // fills in a write for each copy, and tries to commit its receipt and report it (erases_duplicate)
    rejects_at_timeout,    // rejects a slow write, which commits later (timeout_as_failure)
    rejects_at_disconnect, // likewise, when its connection closes (ticket_dies_with_connection)
    failure_as_stored,     // calls stored() after a failed write (erases_after_failure)
    stored_before_write,   // calls stored() when it submits the write (erases_before_write)

    // The order of calls
    begins_before_wait,   // calls begin_write() before backpressure (inserts_before_wait)
    arrives_after_wait,   // calls arrive() after backpressure
    writes_every_publish, // also writes if begin_write() does not call it (ignores_insert_status)
    no_timer,             // never calls tick()

    // Answers and connections
    takes_no_answers,      // never calls next_answer()
    ignores_is_closed,     // sends that answer as a rejection, to whoever has the connection's number now
    no_close,              // never calls close(), but gives every connection a new number
    no_close_with_reuse,   // never calls close(), and reuses the numbers
    replies_by_hand,       // calls stored() at submission, and answers the original itself once its write has ended
    confirms_if_no_write,  // confirms if begin_write() does not call it (confirms_live)
    confirms_if_no_wait,   // confirms if needs_backpressure is 0
    confirms_every_answer, // does not look at is_stored
    confirms_refusals,     // takes is_refused for a duplicate (full_as_duplicate)

    // Keys and options
    no_queue,               // (no_queue_prefix)
    no_producer,            // although IDs are unique only per producer
    truncated_id,           // to 16 bytes
    producer_joined_to_id,  // so that "1" and "12" equal "11" and "2" (no_length_prefix)
    placeholder_id,         // passes "null" for a missing ID
    counter_restarts,       // a producer reuses its IDs within the window
    queue_name_reused,      // a recreated queue has the same name, and its IDs start again (queue_id_survives_delete)
    connection_as_producer, // so every retry has a new key
    attempt_in_body,        // likewise
    shortest_window,        // 1 second, because the constructor refuses 60 ms (window_in_seconds)
    low_cap,                // max_ids is too low for the workload

    // Receipts and restarts
    no_load,                  // (no_restore)
    new_secret,               // at each start, and carries on when load() throws
    loads_newest_first,       // one receipt per call
    loads_twice,              // newest first, and then oldest first (loads_twice_reversed)
    restores_in_ms,           // saves keys in its own format, and passes restore() the wrong unit (now_in_ms)
    snapshot_only,            // replaces its receipts with a snapshot taken while writes are pending (restores_live)
    receipt_after_write,      // commits it in a later transaction
    receipt_before_write,     // commits it in an earlier transaction
    receipt_for_failed_write, // commits it although its message has failed

    count
};

// Times are in steps of 100 ms.
constexpr int step_ms = 100, second = 10, minute = 60 * second, window = minute;
constexpr int queue_count = 3;

struct Message {
    int producer = 0, queue = 0;
    std::string id, body;
    std::uint64_t bytes = 0, number = 0;
    int attempts = 0, stored_copies = 0;
    bool is_confirmed = false, is_rejected = false, is_abandoned = false, has_wrong_value = false;
};

// A broker with a memory limit, a store that is slow and sometimes fails, and one mistake. If the library throws, it
// carries on as if it had logged the error.
class Broker {
  public:
    Broker(Mistake mistake, Dice& dice) : mistake_(mistake), dice_(dice) { start(); }
    Broker(const Broker&) = delete;
    Broker& operator=(const Broker&) = delete;
    ~Broker() { stop(); }

    // Returns whether this is the broker's mistake. Ask last in a condition, because this also records that it was made.
    bool makes(Mistake mistake) {
        if (mistake != mistake_) return false;
        has_made_mistake = true;
        return true;
    }

    // Like a file descriptor, a connection gets the lowest free number.
    std::uint64_t connect() {
        std::uint64_t number = 0;
        while (connections_.contains(number)) number += 1;
        connection_count_ += 1;
        if (mistake_ == Mistake::no_close) number = connection_count_;
        connections_[number].serial = connection_count_;
        return number;
    }

    void disconnect(std::uint64_t connection) {
        connections_.erase(connection);
        waiting_.remove_if([&](const Publish& publish) {
            if (publish.connection != connection) return false;
            if (!usage_of(publish).cancel(*publish.request)) release(publish);
            if (publish.write) dedup_->reject(*publish.write); // only with begins_before_wait
            return true;
        });
        for (const Publish& publish : writing_) {
            if (publish.connection == connection && makes(Mistake::rejects_at_disconnect)) dedup_->reject(*publish.write);
        }
        if (!makes(Mistake::no_close) && !makes(Mistake::no_close_with_reuse)) dedup_->close(connection);
        take_answers();
    }

    void publish(std::uint64_t connection, Message& message) {
        Connection& sender = connections_.at(connection);
        sender.message = &message;
        sender.tag += 1;
        Publish publish{.message = &message, .connection = connection, .tag = sender.tag, .key = key_of(message, sender)};
        if (!makes(Mistake::arrives_after_wait)) arrive(publish);

        if (!publish.arrived || publish.arrived->needs_backpressure != 0 || makes(Mistake::writes_every_publish)) {
            if (makes(Mistake::begins_before_wait)) begin_write(publish);
            wait_for_memory(waiting_.emplace_back(std::move(publish)));
        } else {
            if (makes(Mistake::confirms_if_no_wait)) send(connection, publish.tag, true);
            begin_write(publish);
        }
        take_answers();
    }

    // Its pending writes still complete.
    void recreate_queue(int queue) {
        if (!makes(Mistake::queue_name_reused)) queues_[queue].generation += 1;
    }

    void crash_and_restart() {
        for (const Publish& publish : writing_) {
            if (!publish.fails && publish.due <= now + 1) commit(publish); // but the broker never learns of it
        }
        if (makes(Mistake::snapshot_only)) {
            receipts_.clear();
            qc_dedup_position position{};
            for (std::string part; !(part = dedup_->save(position)).empty();) receipts_.push_back(part);
        }
        stop();
        start();
    }

    void step() {
        now += 1;
        simulated_ms += step_ms;
        submit_admitted_publishes();
        finish_due_writes();
        if (now >= consumers_resume_at) consume();
        if (now % second == 0) receipts_.append_range(std::exchange(late_receipts_, {}));
        if (!makes(Mistake::no_timer)) dedup_->tick();
        take_answers();
    }

    qc_dedup_stats stats() const { return dedup_->stats(); }

    int now = 0, store_resumes_at = 0, consumers_resume_at = 0;
    bool has_made_mistake = false;
    std::uint64_t library_errors = 0;

  private:
    static constexpr std::uint64_t memory_limit = 24'000;

    // As in AMQP, a confirm names its message by a tag, which starts at 1 on each connection.
    struct Connection {
        std::uint64_t serial = 0, tag = 0;
        Message* message = nullptr; // the one with that tag
    };
    struct Publish {
        Message* message;
        std::uint64_t connection, tag;
        qc_key key;
        std::optional<qc_dedup_publish> arrived{};
        std::optional<qc_dedup_write> write{};
        std::optional<queuecore::Usage::Request> request{};
        bool is_admitted = false, fails = false;
        int submitted_at = 0, due = 0;
    };
    struct Queue {
        int generation = 0;
        std::optional<queuecore::Usage> usage;
        std::deque<std::uint64_t> stored_sizes;
    };

    template <typename Call>
    void attempt(const Call& call) {
        try {
            call();
        } catch (const queuecore::Error&) {
            library_errors += 1;
        }
    }

    void start() {
        memory_.emplace(memory_limit);
        for (Queue& queue : queues_) {
            queue.usage.emplace(memory_limit * 3 / 4, &*memory_);
            for (const std::uint64_t bytes : queue.stored_sizes) queue.usage->increase(bytes);
        }
        qc_dedup_options options{};
        options.remember_values = 1;
        if (makes(Mistake::low_cap) || mistake_ == Mistake::confirms_refusals) options.max_ids = 300;
        if (makes(Mistake::new_secret)) secret_.bytes[0] += 1;
        const std::chrono::milliseconds duration(step_ms * (makes(Mistake::shortest_window) ? second : window));
        dedup_.emplace(duration, secret_, options);
        another_dedup_.emplace(duration, secret_, options);
        attempt([this] { load(); });
    }

    void load() {
        if (makes(Mistake::no_load)) return;
        if (makes(Mistake::restores_in_ms)) {
            dedup_->restore(records_.data(), records_.size());
            return;
        }
        if (makes(Mistake::loads_newest_first) || makes(Mistake::loads_twice)) {
            for (const std::string& receipt : receipts_ | std::views::reverse) dedup_->load(receipt);
            if (mistake_ == Mistake::loads_newest_first) return;
        }
        std::string all;
        for (const std::string& receipt : receipts_) all += receipt;
        dedup_->load(all);
    }

    void stop() {
        for (const Publish& publish : waiting_) usage_of(publish).cancel(*publish.request);
        waiting_.clear();
        writing_.clear();
        late_receipts_.clear();
        previous_write_.reset();
        for (Queue& queue : queues_) queue.usage.reset();
    }

    qc_key key_of(const Message& message, const Connection& sender) {
        std::string queue = std::to_string(message.queue) + '/' + std::to_string(queues_[message.queue].generation);
        std::string producer = std::to_string(message.producer), id = message.id, body = message.body;
        if (makes(Mistake::no_queue)) queue.clear();
        if (makes(Mistake::no_producer)) producer.clear();
        if (id.size() > 16 && makes(Mistake::truncated_id)) id.resize(16);
        if (!id.empty() && makes(Mistake::producer_joined_to_id)) id = std::exchange(producer, "") + id;
        if (id.empty() && makes(Mistake::placeholder_id)) id = "null";
        if (makes(Mistake::connection_as_producer)) producer = std::to_string(sender.serial);
        if (makes(Mistake::attempt_in_body)) body += ':' + std::to_string(message.attempts);
        return dedup_->key_of(queue, producer, id, body);
    }

    void arrive(Publish& publish) { publish.arrived = dedup_->arrive(publish.key, publish.connection, publish.tag); }

    void wait_for_memory(Publish& publish) {
        const auto notify = [&publish](qc_status status) { publish.is_admitted = status == QC_OK; };
        publish.request = usage_of(publish).admit_async(publish.message->bytes, notify);
    }

    void begin_write(Publish& publish) {
        dedup_->begin_write(*publish.arrived, [&](qc_dedup_write write) {
            write.value = publish.message->number;
            publish.write = write;
        });
        if (publish.write) return;
        if (makes(Mistake::confirms_if_no_write)) send(publish.connection, publish.tag, true);
        if (makes(Mistake::reports_forged_write)) {
            qc_dedup_write forged{};
            forged.publish = *publish.arrived;
            forged.key = publish.key;
            attempt([&] { receipts_.push_back(queuecore::receipt(&forged, 1)); });
            attempt([&] { dedup_->stored(forged); });
        }
    }

    void submit_admitted_publishes() {
        for (auto next = waiting_.begin(); next != waiting_.end();) {
            const auto publish = next++;
            if (!publish->is_admitted) continue;
            if (!publish->arrived) arrive(*publish);
            if (mistake_ != Mistake::begins_before_wait) begin_write(*publish);
            if (publish->write || makes(Mistake::writes_every_publish)) {
                submit(*publish);
                writing_.splice(writing_.end(), waiting_, publish);
            } else {
                release(*publish);
                waiting_.erase(publish);
            }
        }
    }

    void submit(Publish& publish) {
        const int latency = dice_.chance(1) ? 5 * second : static_cast<int>(dice_.below(3));
        publish.submitted_at = now;
        publish.due = std::max(now, store_resumes_at) + 1 + latency;
        publish.fails = dice_.chance(2);
        if (makes(Mistake::receipt_before_write)) receipts_.push_back(receipt_of(publish));
        if (makes(Mistake::stored_before_write)) dedup_->stored(*publish.write);
        if (makes(Mistake::replies_by_hand)) dedup_->stored(*publish.write);
    }

    void finish_due_writes() {
        writing_.remove_if([this](const Publish& publish) {
            if (now - publish.submitted_at > 3 * second && makes(Mistake::rejects_at_timeout)) dedup_->reject(*publish.write);
            if (publish.due > now) return false;
            if (publish.fails) release(publish);
            else commit(publish);
            if (publish.fails && makes(Mistake::receipt_for_failed_write)) receipts_.push_back(receipt_of(publish));
            if (publish.write) attempt([&] { report(publish); });
            return true;
        });
    }

    static std::string receipt_of(const Publish& publish) { return queuecore::receipt(&*publish.write, 1); }

    void commit(const Publish& publish) {
        publish.message->stored_copies += 1;
        queues_[publish.message->queue].stored_sizes.push_back(publish.message->bytes);
        if (!publish.write || mistake_ == Mistake::receipt_before_write) return;
        (makes(Mistake::receipt_after_write) ? late_receipts_ : receipts_).push_back(receipt_of(publish));
        if (mistake_ == Mistake::restores_in_ms && !publish.message->id.empty()) {
            const auto time = std::chrono::system_clock::now().time_since_epoch();
            qc_record& record = records_.emplace_back();
            record.key = publish.write->key;
            record.inserted_at = std::chrono::duration_cast<std::chrono::milliseconds>(time).count();
        }
    }

    void report(const Publish& publish) {
        const qc_dedup_write& write = *publish.write;
        if (mistake_ == Mistake::stored_before_write) return;
        if (mistake_ == Mistake::replies_by_hand || (!publish.fails && makes(Mistake::never_reports_success))) {
            send(publish.connection, publish.tag, !publish.fails);
            return;
        }
        if (publish.fails && makes(Mistake::never_reports_failure)) return;
        if (previous_write_ && makes(Mistake::reports_stale_write)) attempt([this] { dedup_->stored(*previous_write_); });
        previous_write_ = write;

        auto& dedup = publish.message->queue == 0 && makes(Mistake::reports_to_another) ? *another_dedup_ : *dedup_;
        for (int reports = makes(Mistake::reports_twice) ? 2 : 1; reports > 0; --reports) {
            if (!publish.fails || makes(Mistake::failure_as_stored)) dedup.stored(write);
            else dedup.reject(write);
        }
    }

    void take_answers() {
        if (makes(Mistake::takes_no_answers)) return;
        while (const auto answer = dedup_->next_answer()) {
            if (answer->is_closed && !makes(Mistake::ignores_is_closed)) continue;
            if (answer->is_stored && !answer->is_duplicate && mistake_ == Mistake::replies_by_hand) continue;
            const bool confirms =
                answer->is_stored || makes(Mistake::confirms_every_answer) || (answer->is_refused && makes(Mistake::confirms_refusals));
            Message* message = send(answer->connection, answer->reply, confirms);
            if (message != nullptr && answer->is_stored) message->has_wrong_value |= answer->value != message->number;
        }
    }

    // Sends a confirm or a rejection, of which the network drops 1 %. Returns the message that the producer applies it to.
    Message* send(std::uint64_t connection, std::uint64_t tag, bool confirms) {
        const auto receiver = connections_.find(connection);
        if (receiver == connections_.end() || receiver->second.tag != tag || dice_.chance(1)) return nullptr;
        Message* message = receiver->second.message;
        (confirms ? message->is_confirmed : message->is_rejected) = true;
        return message;
    }

    void consume() {
        for (Queue& queue : queues_) {
            for (int taken = 0; taken < 2 && !queue.stored_sizes.empty(); ++taken) {
                if (dice_.chance(5)) continue;
                queue.usage->decrease(queue.stored_sizes.front());
                queue.stored_sizes.pop_front();
            }
        }
    }

    queuecore::Usage& usage_of(const Publish& publish) { return *queues_[publish.message->queue].usage; }
    void release(const Publish& publish) { usage_of(publish).decrease(publish.message->bytes); }

    Mistake mistake_;
    Dice& dice_;
    std::map<std::uint64_t, Connection> connections_;
    std::uint64_t connection_count_ = 0;

    // These survive a crash, as do the queues' stored messages.
    qc_key secret_{{1}};
    std::vector<std::string> receipts_;
    std::vector<qc_record> records_;

    std::optional<queuecore::Usage> memory_;
    std::array<Queue, queue_count> queues_;
    std::optional<queuecore::Deduplicator<>> dedup_, another_dedup_;
    std::list<Publish> waiting_, writing_;
    std::vector<std::string> late_receipts_;
    std::optional<qc_dedup_write> previous_write_;
};

#endif
