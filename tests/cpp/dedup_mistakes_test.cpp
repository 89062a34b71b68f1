// Checks which mistakes of a broker that uses a Deduplicator can lose a confirmed message.
//
//   dedup_mistakes_test                       runs the checks
//   dedup_mistakes_test FIRST_SEED END_SEED   prints the harm that each mistake does, for the seeds below END_SEED
//
// The checks give every message a different body. The table also has the worst case, in which all bodies are equal, so that
// only the ID tells two messages apart. That is also what a broker gets with the option id_alone.
//
// Each producer has one unconfirmed message at a time, so mistakes with cumulative confirms are beyond this model.
#include "../harness/check.h"
#include "../harness/sample.hpp"
#include "../harness/seeds.hpp"
#include "dedup_mistakes.hpp"

#include <cinttypes>
#include <cstdio>

namespace {

// How a mistake loses messages although their bodies differ.
enum class Loss {
    none,
    // It tells the library or the producer that a message is stored whose write has failed, not finished or never begun.
    false_report,
    // It commits a receipt before or without its message, so a restarted broker drops the retry.
    false_receipt,
    // It sends a correct answer to a later connection with the same number, where the tag means another message. Without
    // close(), the library cannot know that the number has changed hands.
    misdirected_answer,
};

struct Case {
    Mistake mistake;
    const char* name;
    Loss loss = Loss::none;
};

constexpr Case cases[] = {
    {Mistake::none, "none"},
    {Mistake::never_reports_success, "never_reports_success"},
    {Mistake::never_reports_failure, "never_reports_failure"},
    {Mistake::reports_twice, "reports_twice"},
    {Mistake::reports_stale_write, "reports_stale_write"},
    {Mistake::reports_to_another, "reports_to_another"},
    {Mistake::reports_forged_write, "reports_forged_write"},
    {Mistake::rejects_at_timeout, "rejects_at_timeout"},
    {Mistake::rejects_at_disconnect, "rejects_at_disconnect"},
    {Mistake::failure_as_stored, "failure_as_stored", Loss::false_report},
    {Mistake::stored_before_write, "stored_before_write", Loss::false_report},
    {Mistake::begins_before_wait, "begins_before_wait"},
    {Mistake::arrives_after_wait, "arrives_after_wait"},
    {Mistake::writes_every_publish, "writes_every_publish"},
    {Mistake::no_timer, "no_timer"},
    {Mistake::takes_no_answers, "takes_no_answers"},
    {Mistake::ignores_is_closed, "ignores_is_closed"},
    {Mistake::no_close, "no_close"},
    {Mistake::no_close_with_reuse, "no_close_with_reuse", Loss::misdirected_answer},
    {Mistake::replies_by_hand, "replies_by_hand", Loss::false_report},
    {Mistake::confirms_if_no_write, "confirms_if_no_write", Loss::false_report},
    {Mistake::confirms_if_no_wait, "confirms_if_no_wait", Loss::false_report},
    {Mistake::confirms_every_answer, "confirms_every_answer", Loss::false_report},
    {Mistake::confirms_refusals, "confirms_refusals", Loss::false_report},
    {Mistake::no_queue, "no_queue"},
    {Mistake::no_producer, "no_producer"},
    {Mistake::truncated_id, "truncated_id"},
    {Mistake::producer_joined_to_id, "producer_joined_to_id"},
    {Mistake::placeholder_id, "placeholder_id"},
    {Mistake::counter_restarts, "counter_restarts"},
    {Mistake::queue_name_reused, "queue_name_reused"},
    {Mistake::connection_as_producer, "connection_as_producer"},
    {Mistake::attempt_in_body, "attempt_in_body"},
    {Mistake::shortest_window, "shortest_window"},
    {Mistake::low_cap, "low_cap"},
    {Mistake::no_load, "no_load"},
    {Mistake::new_secret, "new_secret"},
    {Mistake::loads_newest_first, "loads_newest_first"},
    {Mistake::loads_twice, "loads_twice"},
    {Mistake::restores_in_ms, "restores_in_ms"},
    {Mistake::snapshot_only, "snapshot_only"},
    {Mistake::receipt_after_write, "receipt_after_write"},
    {Mistake::receipt_before_write, "receipt_before_write", Loss::false_receipt},
    {Mistake::receipt_for_failed_write, "receipt_for_failed_write", Loss::false_receipt},
};
static_assert(std::size(cases) == static_cast<std::size_t>(Mistake::count), "every mistake needs a case");

struct Workload {
    int duration, crashes;
    bool has_equal_bodies = false;
};
constexpr Workload long_run{30 * minute, 2};
// Many mistakes do harm only if the broker crashes at the wrong moment.
constexpr Workload many_crashes{2 * minute, 8};

struct Result {
    std::uint64_t sent = 0, lost = 0, stored_twice = 0, wrong_values = 0;
    // Runs in which a producer has waited five minutes for a confirm, or a write was still pending at the end.
    std::uint64_t hangs = 0;
    std::uint64_t runs_with_mistake = 0, duplicates = 0, unanswered = 0, library_errors = 0;
};

// Twelve producers that retry until they get a confirm, while the store has outages, consumers pause and the broker crashes.
class Simulation {
  public:
    Simulation(Mistake mistake, const Workload& workload, std::uint64_t seed)
        : workload_(workload), has_temporary_queue_(mistake == Mistake::reports_stale_write || mistake == Mistake::queue_name_reused),
          dice_(seed), broker_(mistake, dice_) {
        for (int number = 1; number <= 12; ++number) producers_.push_back({.number = number, .connection = broker_.connect()});
        // A restart ends every hang, so a long run has its crashes early.
        const int last_crash = std::min(workload.duration, 8 * minute);
        for (int i = 0; i < workload.crashes; ++i) crash_times_.push_back(static_cast<int>(dice_.below(last_crash)));
    }

    // Adds the outcome to `result`.
    void run(Result& result) {
        while (broker_.now < workload_.duration || (!has_hung_ && std::ranges::any_of(producers_, &Producer::message))) {
            inject_faults();
            for (Producer& producer : producers_) {
                if (producer.message != nullptr) await_confirm(producer);
                else if (broker_.now < workload_.duration && broker_.now >= producer.sleeps_until && dice_.chance(15)) produce(producer);
            }
            broker_.step();
        }
        for (int step = 0; step < 20 * second; ++step) broker_.step(); // longer than any write takes
        count_outcomes(result);
    }

  private:
    struct Producer {
        int number;
        std::uint64_t connection;
        Message* message = nullptr; // unconfirmed
        int first_sent_at = 0, last_sent_at = 0, sleeps_until = 0;
        std::array<int, queue_count> last_ids{};
    };

    void inject_faults() {
        const int now = broker_.now;
        if (now > std::max(broker_.store_resumes_at, broker_.consumers_resume_at) + 10 * second && dice_.one_in(500)) {
            (dice_.chance(50) ? broker_.store_resumes_at : broker_.consumers_resume_at) = now + 6 * second;
        }
        for (const int time : crash_times_) {
            if (time != now) continue;
            duplicates_before_crash_ += broker_.stats().duplicates;
            broker_.crash_and_restart();
        }
        if (has_temporary_queue_ && dice_.chance(2)) recreate_queue(queue_count - 1);
    }

    // Its producers abandon their unconfirmed messages, and start their IDs again.
    void recreate_queue(int queue) {
        broker_.recreate_queue(queue);
        for (Producer& producer : producers_) {
            producer.last_ids[queue] = 0;
            Message* message = producer.message;
            if (message != nullptr && message->queue == queue && !message->is_confirmed) message->is_abandoned = true;
        }
    }

    void produce(Producer& producer) {
        if (dice_.one_in(1'000)) { // the producer restarts
            producer.last_ids = {};
            producer.sleeps_until = broker_.now + (broker_.makes(Mistake::counter_restarts) ? second : 2 * window);
            return;
        }
        Message& message = messages_.emplace_back();
        message.number = messages_.size();
        message.producer = producer.number;
        message.queue = static_cast<int>(dice_.below(queue_count));
        message.bytes = 264 + dice_.below(1'800);
        message.body = workload_.has_equal_bodies ? "ping" : std::to_string(message.number);
        const std::string prefix = producer.number == 6 ? "invoice-2027-01-04-" : "";
        if (!dice_.chance(1)) message.id = prefix + std::to_string(++producer.last_ids[message.queue]);
        producer.message = &message;
        producer.first_sent_at = broker_.now;
        send(producer);
    }

    void await_confirm(Producer& producer) {
        const Message& message = *producer.message;
        if (message.is_confirmed || message.is_abandoned) {
            producer.message = nullptr;
            return;
        }
        has_hung_ |= broker_.now - producer.first_sent_at > 5 * minute;
        // Half of the producers time out during a slow write or an outage, so that their retries meet a pending original.
        const int timeout = (producer.number % 2 == 1 ? 2 : 14) * second;
        if (broker_.now - producer.last_sent_at > timeout || (message.is_rejected && dice_.chance(30))) {
            // The broker sees the new connection before the old one closes, so numbers pass from one producer to another.
            broker_.disconnect(std::exchange(producer.connection, broker_.connect()));
            send(producer);
        }
    }

    void send(Producer& producer) {
        producer.last_sent_at = broker_.now;
        producer.message->is_rejected = false;
        producer.message->attempts += 1;
        broker_.publish(producer.connection, *producer.message);
    }

    void count_outcomes(Result& result) const {
        for (const Message& message : messages_) {
            if (message.is_abandoned) continue;
            result.sent += 1;
            result.lost += message.is_confirmed && message.stored_copies == 0;
            result.stored_twice += message.stored_copies > 1 && !message.id.empty();
            result.wrong_values += message.has_wrong_value;
        }
        const qc_dedup_stats stats = broker_.stats();
        result.hangs += has_hung_ || stats.pending_writes > 0;
        result.runs_with_mistake += broker_.has_made_mistake;
        result.duplicates += duplicates_before_crash_ + stats.duplicates;
        result.unanswered += stats.unanswered;
        result.library_errors += broker_.library_errors;
    }

    Workload workload_;
    bool has_temporary_queue_, has_hung_ = false;
    std::uint64_t duplicates_before_crash_ = 0;
    Dice dice_;
    std::deque<Message> messages_;
    Broker broker_;
    std::vector<Producer> producers_;
    std::vector<int> crash_times_;
};

Result simulate(Mistake mistake, const Workload& workload, std::uint64_t first_seed, std::uint64_t end_seed) {
    Result result;
    for (std::uint64_t seed = first_seed; seed < end_seed; ++seed) Simulation(mistake, workload, seed).run(result);
    return result;
}

void a_correct_broker_stores_and_confirms_each_message_once(Workload workload, std::uint64_t seeds) {
    for (const bool has_equal_bodies : {false, true}) {
        workload.has_equal_bodies = has_equal_bodies;
        const Result result = simulate(Mistake::none, workload, 0, seeds);
        CHECK(result.duplicates > 0);
        CHECK_EQUAL(result.lost, 0);
        CHECK_EQUAL(result.stored_twice, 0);
        CHECK_EQUAL(result.hangs, 0);
        CHECK_EQUAL(result.wrong_values, 0);
        CHECK_EQUAL(result.unanswered, 0);
        CHECK_EQUAL(result.library_errors, 0);
    }
}

// Ends the test, like CHECK, but also names the mistake.
void require(bool condition, const Case& test, const char* problem, const Result& result) {
    if (condition) return;
    std::fprintf(stderr, "%s %s: %" PRIu64 " of %" PRIu64 " messages are lost\n", test.name, problem, result.lost, result.sent);
    std::abort();
}

void other_mistakes_lose_no_message(const Workload& workload, std::uint64_t seeds) {
    for (const Case& test : cases) {
        if (test.mistake == Mistake::none || test.loss != Loss::none) continue;
        const Result result = simulate(test.mistake, workload, 0, seeds);
        require(result.runs_with_mistake > 0, test, "was never made", result);
        require(result.lost == 0, test, "must lose no message", result);
    }
}

// Without this, a model that could not see a loss would pass.
void the_model_sees_each_known_loss() {
    for (const Case& test : cases) {
        if (test.loss == Loss::none) continue;
        Result result;
        for (std::uint64_t seed = 0; seed < 200 && result.lost == 0; ++seed) Simulation(test.mistake, many_crashes, seed).run(result);
        require(result.lost > 0, test, "should lose messages", result);
    }
}

void print_table(std::uint64_t first_seed, std::uint64_t end_seed) {
    std::printf("%-24s %30s | %30s\n", "", "different bodies", "equal bodies");
    std::printf("%-24s %7s %7s %7s %6s | %7s %7s %7s %6s\n", "", "sent", "lost", "twice", "hangs", "sent", "lost", "twice", "hangs");
    for (const Case& test : cases) {
        std::printf("%-24s", test.name);
        for (const bool has_equal_bodies : {false, true}) {
            const Result result = simulate(test.mistake, {long_run.duration, long_run.crashes, has_equal_bodies}, first_seed, end_seed);
            std::printf(" %7" PRIu64 " %7" PRIu64 " %7" PRIu64 " %6" PRIu64 "%s", result.sent, result.lost, result.stored_twice,
                        result.hangs, has_equal_bodies ? "\n" : " |");
        }
        std::fflush(stdout);
    }
}

} // namespace

int main(int count, char** arguments) {
    if (count == 3) {
        print_table(parse_number(arguments[1]), parse_number(arguments[2]));
        return 0;
    }
    if (count != 1) {
        std::fprintf(stderr, "usage: %s [FIRST_SEED END_SEED]\n", arguments[0]);
        return 2;
    }
    a_correct_broker_stores_and_confirms_each_message_once(many_crashes, is_sample ? 2 : 50);
    other_mistakes_lose_no_message(many_crashes, is_sample ? 1 : 15);
    the_model_sees_each_known_loss();
    if (!is_sample) {
        a_correct_broker_stores_and_confirms_each_message_once(long_run, 5);
        other_mistakes_lose_no_message(long_run, 1);
    }
}
