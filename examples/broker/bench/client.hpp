// The producer and the consumer of one queue. They run on the broker's loop without sockets, and handle all that has
// arrived in one event, as a socket's reader would.
#ifndef BENCH_BROKER_CLIENT_HPP
#define BENCH_BROKER_CLIENT_HPP

#include "../broker.hpp"
#include "recording_store.hpp"

/// Only the loop may use it, and it must outlive the broker.
class Client {
  public:
    Client(Broker& broker, const std::string& queue) : broker_(broker), queue_(broker.queues().open(queue)) {}

    struct Sending {
        std::uint64_t messages, window; ///< At most `window` are unconfirmed.
        std::size_t bytes;
        bool has_ids;
    };
    void produce(const Sending& sending) {
        sending_ = sending;
        producer_ = broker_.producers().add([this] {
            is_paused_ = false;
            send();
        });
        send();
    }

    /// Ends the program unless it gets every message once, and in order.
    void consume() {
        consumer_ = broker_.consumers().subscribe(
            queue_, 100, [this](const owning::Delivery<Body>& message) { receive(message); }, {}, no_connection);
    }

    /// Takes one message, and never acknowledges it.
    void hang() {
        broker_.consumers().subscribe(queue_, 1, [](const owning::Delivery<Body>& /*message*/) {}, {}, no_connection);
    }

    /// For a client that both produces and consumes.
    std::uint64_t lag() const { return consumer_ != 0 ? confirmed - acknowledged : 0; }

    std::uint64_t confirmed = 0, acknowledged = 0;
    std::vector<float> confirm_seconds; ///< Of every 16th message.

  private:
    void send() {
        while (!is_paused_ && sent_ < sending_.messages && sent_ - confirmed < sending_.window) {
            std::string text = payload(++sent_, sending_.bytes);
            std::memcpy(text.data(), &sent_, sizeof sent_);
            Body body = make_body(sending_.has_ids ? "order-" + std::to_string(100'000'000 + sent_) : "", std::move(text));
            const auto start = sent_ % 16 == 0 ? Clock::now() : Clock::time_point();
            const auto confirm = [this, start](Outcome outcome) { on_confirm(start, outcome); };
            is_paused_ = !broker_.producers().publish(producer_, queue_, std::move(body), confirm);
        }
    }

    void on_confirm(Clock::time_point start, Outcome outcome) {
        if (outcome == Outcome::unknown) return; // the run has ended
        if (outcome == Outcome::rejected) throw std::logic_error("a message was rejected");
        confirmed += 1;
        if (start != Clock::time_point()) confirm_seconds.push_back(static_cast<float>(seconds_since(start)));
        if (std::exchange(will_send_, true)) return;
        broker_.post([this] {
            will_send_ = false;
            send();
        });
    }

    void receive(const owning::Delivery<Body>& message) {
        received_ += 1;
        if (std::memcmp(message.body->text.data(), &received_, sizeof received_) != 0) {
            std::fputs("a message was lost, repeated or reordered\n", stderr);
            std::abort();
        }
        unanswered_.push_back(message.sequence);
        if (unanswered_.size() > 1) return;
        broker_.post([this] {
            for (const std::uint64_t sequence : unanswered_) broker_.consumers().on_sent(consumer_, sequence);
            for (const std::uint64_t sequence : unanswered_) broker_.consumers().acknowledge(consumer_, sequence);
            acknowledged += unanswered_.size();
            unanswered_.clear();
        });
    }

    Broker& broker_;
    const qc_queue_id queue_;
    Sending sending_{};
    ProducerId producer_ = 0;
    ConsumerId consumer_ = 0;
    std::uint64_t sent_ = 0, received_ = 0;
    bool is_paused_ = false, will_send_ = false;
    std::vector<std::uint64_t> unanswered_;
};

#endif
