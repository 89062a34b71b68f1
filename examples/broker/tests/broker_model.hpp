// Compares the reference broker with a simple model, under seeded calls and store faults. SEEDS sets the number of runs,
// and FIRST_SEED where they start.
#ifndef QUEUECORE_TESTS_EXAMPLES_BROKER_MODEL_HPP
#define QUEUECORE_TESTS_EXAMPLES_BROKER_MODEL_HPP

#include "unsent_bodies.hpp"

#include <random>

// Only the broker's loop uses the model, apart from play().
class ModelRun {
  public:
    explicit ModelRun(unsigned seed) : random_(seed) {}

    void play() {
        rig_.memory.set_limit(5000 << pick(6));
        if (pick(2) == 0) rig_.fill_half_of_memory();
        rig_.options.max_unsent_bytes = pick(3) * 2000;
        rig_.options.max_pending_deletes = 1 + pick(30);
        rig_.fail_inserts("true", "io_error(31)");
        for (int life = 0; life < 2; ++life) {
            restart();
            disk::lose_every_nth_reply = 4 + pick(9);
            rig_.run([this] { may_call_back_ = true; });
            for (int step = 0; step < 300; ++step) rig_.run([this] { make_call(pick(100)); });
            rig_.run([this] { may_call_back_ = false; });
            disk::lose_every_nth_reply = 0;
            wait_on_loop([this] { return unanswered_ == 0 && rig_.broker->consumers().pending_deletes() == 0; });
            rig_.run([this] {
                while (!consumers_.empty()) unsubscribe(consumers_.begin()->first);
                producer_ = 0;
            });
            rig_.check_saved_total();
            CHECK_EQUAL(rig_.count_rows(), messages_.size());
            check_quota_counts_only_rows();
        }
        drain();
    }

  private:
    struct Stored {
        std::string queue;
        bool is_confirmed = false;
        ConsumerId holder = 0;
    };
    struct Subscription {
        std::string queue;
        std::size_t prefetch;
        std::map<std::uint64_t, int> in_flight{}; // each order's number by its sequence number
    };

    std::size_t pick(std::size_t choices) { return random_() % choices; }

    void restart() {
        rig_.restart();
        check_quota_counts_only_rows();
        first_since_restart_ = last_number_ + 1;
        last_sequence_before_restart_ = highest_sequence_;
    }

    void check_quota_counts_only_rows() const { CHECK_EQUAL(rig_.broker->disk_quota().bytes(), rig_.number("SELECT bytes FROM totals")); }

    void make_call(std::size_t choice) {
        const std::string queue = std::to_string(pick(3));
        if (choice < 30) {
            for (std::size_t count = 1 + pick(5); count > 0; --count) publish(queue);
        } else if (choice < 38) {
            if (consumers_.size() < 6) subscribe(queue, 1 + pick(8));
        } else if (choice < 40) {
            purge(queue);
        } else if (choice < 42) {
            expire_all(queue);
        } else if (choice < 43) {
            remove(queue);
        } else if (!consumers_.empty()) {
            const ConsumerId id = std::next(consumers_.begin(), pick(consumers_.size()))->first;
            if (choice < 48) unsubscribe(id);
            else if (choice < 51) rig_.broker->consumers().set_prefetch(id, consumers_.at(id).prefetch = pick(8));
            else settle_one(id, choice);
        }
    }

    Confirm counted(const Confirm& confirm) {
        unanswered_ += 1;
        return [this, confirm](Outcome outcome) {
            CHECK(outcome != Outcome::unknown);
            unanswered_ -= 1;
            confirm(outcome);
        };
    }

    void publish(const std::string& queue) {
        if (producer_ == 0) producer_ = rig_.broker->producers().add([] {});
        const qc_queue_id id = rig_.id(queue);
        const int number = ++last_number_;
        messages_[number] = {queue};
        for (std::size_t copies = pick(4) == 0 ? 2 : 1; copies > 0; --copies) {
            const Confirm confirm = counted([=, this, index = sent_++](Outcome outcome) {
                CHECK_EQUAL(index, confirmed_++);
                CHECK_EQUAL(outcome == Outcome::rejected, deleted_.count(id));
                if (messages_.count(number) != 0) messages_[number].is_confirmed = true;
            });
            rig_.broker->producers().publish(producer_, id, order(number), confirm);
        }
    }

    void subscribe(const std::string& queue, std::size_t prefetch) {
        const auto on_message = [this](ConsumerId id, const owning::Delivery<Body>& message) { receive(id, message); };
        consumers_[rig_.add_consumer(queue, prefetch, on_message, pick(3))] = {queue, prefetch};
    }

    // A delivery must be the queue's oldest message that nobody holds. One that is expiring may be skipped.
    void receive(ConsumerId id, const owning::Delivery<Body>& message) {
        Subscription& consumer = consumers_.at(id);
        const int number = std::stoi(message.body->id);
        const auto next = std::find_if(messages_.begin(), messages_.end(), [&](const auto& entry) {
            const bool may_be_gone = expiring_.count(entry.first) != 0 && entry.first != number;
            return entry.second.queue == consumer.queue && entry.second.holder == 0 && !may_be_gone;
        });
        CHECK(next != messages_.end());
        CHECK_EQUAL(number, next->first);
        CHECK(message.body->text == order(number)->text);
        CHECK(next->second.is_confirmed);
        CHECK(number < first_since_restart_ || message.sequence > last_sequence_before_restart_);
        highest_sequence_ = std::max(highest_sequence_, message.sequence);
        next->second.holder = id;
        consumer.in_flight[message.sequence] = number;
        CHECK_AT_MOST(consumer.in_flight.size(), consumer.prefetch);
        // A requeue inside the pull would let the pull's later messages overtake, so those calls are left out.
        const std::size_t choice = pick(300);
        if (may_call_back_ && (choice < 43 || (choice >= 70 && choice < 100))) make_call(choice);
    }

    void settle_one(ConsumerId id, std::size_t choice) {
        std::map<std::uint64_t, int>& in_flight = consumers_.at(id).in_flight;
        if (in_flight.empty()) return;
        const auto [sequence, number] = *std::next(in_flight.begin(), pick(in_flight.size()));
        rig_.broker->consumers().on_sent(id, sequence);
        if (choice < 60) return;
        in_flight.erase(sequence);
        if (choice < 70) {
            rig_.broker->consumers().reject(id, sequence);
            if (messages_.count(number) != 0) messages_[number].holder = 0;
        } else {
            rig_.broker->consumers().acknowledge(id, sequence);
            messages_.erase(number);
        }
    }

    void complete_writes(ConsumerId id) {
        for (const auto& message : consumers_.at(id).in_flight) rig_.broker->consumers().on_sent(id, message.first);
    }

    void unsubscribe(ConsumerId id) {
        rig_.broker->consumers().unsubscribe(id);
        complete_writes(id);
        consumers_.erase(id);
        for (auto& message : messages_) {
            if (message.second.holder == id) message.second.holder = 0;
        }
    }

    // Returns the messages that a purge or an expiry covers.
    std::vector<int> confirmed_in(const std::string& queue) const {
        std::vector<int> numbers;
        for (const auto& [number, message] : messages_) {
            if (message.queue == queue && message.is_confirmed) numbers.push_back(number);
        }
        return numbers;
    }

    void purge(const std::string& queue) {
        rig_.broker->queues().purge(rig_.id(queue), counted([](Outcome) {}));
        for (const int number : confirmed_in(queue)) {
            if (messages_[number].holder == 0) messages_.erase(number);
        }
    }

    void expire_all(const std::string& queue) {
        const std::vector<int> numbers = confirmed_in(queue);
        expiring_.insert(numbers.begin(), numbers.end());
        rig_.broker->queues().expire(rig_.id(queue), 0, UINT64_MAX, counted([this, numbers](Outcome) {
                                         for (const int number : numbers) messages_.erase(number);
                                     }));
    }

    void remove(const std::string& queue) {
        deleted_.insert(rig_.id(queue));
        rig_.broker->queues().remove(queue, counted([](Outcome) {}));
        std::erase_if(messages_, [&](const auto& entry) { return entry.second.queue == queue; });
        for (auto consumer = consumers_.begin(); consumer != consumers_.end();) {
            if (consumer->second.queue == queue) complete_writes(consumer->first);
            consumer = consumer->second.queue == queue ? consumers_.erase(consumer) : std::next(consumer);
        }
    }

    void drain() {
        rig_.run([this] {
            for (const char* queue : {"0", "1", "2"}) subscribe(queue, 5);
        });
        wait_on_loop([this] {
            for (const auto& consumer : consumers_) {
                while (!consumer.second.in_flight.empty()) settle_one(consumer.first, 99);
            }
            return rig_.broker->disk_quota().bytes() <= 0;
        });
        CHECK_EQUAL(messages_.size(), 0);
        rig_.expect_empty_store();
    }

    void wait_on_loop(const std::function<bool()>& condition) {
        wait_until([&] {
            bool is_met = false;
            rig_.run([&] { is_met = condition(); });
            return is_met;
        });
    }

    std::mt19937 random_;
    std::map<int, Stored> messages_; // published, and not yet gone
    std::uint64_t highest_sequence_ = 0, last_sequence_before_restart_ = 0;
    std::set<int> expiring_;
    std::set<qc_queue_id> deleted_;
    std::map<ConsumerId, Subscription> consumers_;
    ProducerId producer_ = 0;
    int last_number_ = 0, first_since_restart_ = 0, unanswered_ = 0, sent_ = 0, confirmed_ = 0;
    bool may_call_back_ = false;
    Rig rig_;
};

TEST_CASE("random_calls_and_faults_agree_with_a_model") {
    const int seeds = setting("SEEDS", 8), first = setting("FIRST_SEED", 0);
    for (int seed = first; seed < first + seeds; ++seed) {
        restart_timeout();
        ModelRun(seed).play();
    }
}

#endif
