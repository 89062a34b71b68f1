// A producer that asks for memory again and again, and measures its waits.
#ifndef QUEUECORE_TESTS_LOADS_PRODUCER_HPP
#define QUEUECORE_TESTS_LOADS_PRODUCER_HPP

#include "broker.hpp"

#include <optional>

enum class Call { reserve, admit, notify_below };

struct Habit {
    Call call;
    std::uint64_t amount;                 // bytes, or the percentage of a notice
    Nanoseconds pause;                    // between a write and the next request, give or take a quarter
    Nanoseconds write_time = millisecond; // for which it keeps its bytes
};

// It asks as soon as it is created. The broker must not run after it is destroyed.
class Producer {
  public:
    Producer(World& world, queuecore::Usage& usage, const Habit& habit) : world_(world), usage_(usage), habit_(habit) { ask(); }
    Producer(const Producer&) = delete;
    Producer& operator=(const Producer&) = delete;
    ~Producer() { usage_.cancel(*request_); }

    Count grants() const { return grants_; }

    // Includes a wait that has not ended.
    Nanoseconds longest_wait() const { return std::max(longest_wait_, is_waiting_ ? world_.schedule.now() - asked_at_ : 0); }

    // Adds its longest wait to an outcome, and returns that wait.
    Nanoseconds add_wait_to(Outcome& outcome) const {
        outcome.counts.longest_wait = std::max(outcome.counts.longest_wait, longest_wait());
        outcome.has_producer_waited |= longest_wait() > 0;
        return longest_wait();
    }

  private:
    void ask() {
        is_waiting_ = true;
        asked_at_ = world_.schedule.now();
        const auto answer = [this](qc_status status) {
            CHECK_EQUAL(status, QC_OK);
            write();
        };
        switch (habit_.call) {
            case Call::reserve: request_ = usage_.reserve_async(habit_.amount, answer); break;
            case Call::admit: request_ = usage_.admit_async(habit_.amount, answer); break;
            case Call::notify_below: request_ = usage_.notify_below(static_cast<int>(habit_.amount), answer); break;
        }
    }

    void write() {
        longest_wait_ = longest_wait();
        is_waiting_ = false;
        grants_ += 1;
        world_.schedule.after(habit_.write_time, [this] {
            if (habit_.call != Call::notify_below) usage_.decrease(habit_.amount);
            world_.schedule.after(world_.about(habit_.pause), [this] { ask(); });
        });
    }

    World& world_;
    queuecore::Usage& usage_;
    const Habit habit_;
    std::optional<queuecore::Usage::Request> request_;
    bool is_waiting_ = false;
    Nanoseconds asked_at_ = 0;
    Nanoseconds longest_wait_ = 0;
    Count grants_ = 0;
};

#endif
