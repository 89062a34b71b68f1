// Consumers behind sockets, with the reference broker's own code for limiting unsent bytes.
#ifndef QUEUECORE_TESTS_LOADS_SOCKETS_HPP
#define QUEUECORE_TESTS_LOADS_SOCKETS_HPP

#include "../../examples/broker/window.hpp"
#include "broker.hpp"

// Starts a socket write, and runs the event when it has completed.
using Write = std::function<void(Bytes, const Schedule::Event&)>;

inline void never_completes(Bytes /*bytes*/, const Schedule::Event& /*on_sent*/) {}

// The defaults are those of the reference broker.
struct DeliveryRules {
    Bytes max_unsent_bytes = 256 * KiB;
    bool paces = true;
};

// Gives a broker its sockets.
class Sockets {
  public:
    explicit Sockets(const DeliveryRules& rules = {}) : rules_(rules) {}

    struct Socket {
        DeliveryRules rules;
        Write write;
        std::shared_ptr<example::SendBudget> budget;
        std::map<qc_queue_id, Queue*> queues{};
    };
    std::shared_ptr<Socket> open(Write write) const {
        const auto budget = std::make_shared<example::SendBudget>(rules_.max_unsent_bytes);
        return std::make_shared<Socket>(Socket{rules_, std::move(write), budget});
    }

    // The messages up to `last_hung` go to a competing consumer, which has a limit of its own.
    static void subscribe(Queue& queue, const std::shared_ptr<Socket>& socket, std::uint64_t last_hung = 0) {
        socket->queues[queue.id()] = &queue;
        queue.dispatcher = std::make_unique<Subscription>(queue, socket, last_hung);
    }

    // Opens a socket for this queue alone.
    void connect(Queue& queue, Write write, std::uint64_t last_hung = 0) const { subscribe(queue, open(std::move(write)), last_hung); }

  private:
    class Subscription : public Dispatcher {
      public:
        Subscription(Queue& queue, std::shared_ptr<Socket> socket, std::uint64_t last_hung)
            : queue_(queue), socket_(std::move(socket)), last_hung_(last_hung) {}

        bool may_start_pull(std::uint64_t next) override {
            return !socket_->rules.paces || !window_of(next).has_unsent() || !queue_.usage().is_under_pressure(example::pacing_percent);
        }

        std::size_t credit(std::uint64_t next) override { return window_of(next).request_credit(); }

        void send(const qc_message& message, const Schedule::Event& on_received) override {
            window_of(message.sequence).add(message.sequence, message.size_bytes, 0);
            window_of(message.sequence).request_credit(); // waits for its next turn if the socket is now full
            socket_->write(message.size_bytes, [this, sequence = message.sequence, on_received] {
                const bool was_limited = !may_start_pull(sequence) || window_of(sequence).credit() < queue_.credit();
                window_of(sequence).on_sent(queue_, sequence);
                on_received();
                if (was_limited) queue_.dispatch();
                while (socket_->budget->can_resume()) {
                    Queue& next = *socket_->queues.at(socket_->budget->resume_next());
                    if (next.credit() > 0) next.dispatch();
                }
            });
        }

        void settle(std::uint64_t sequence) override { CHECK(window_of(sequence).remove(sequence).has_value()); }

      private:
        example::Window& window_of(std::uint64_t sequence) { return sequence <= last_hung_ ? hung_ : working_; }

        Queue& queue_;
        const std::shared_ptr<Socket> socket_;
        const std::uint64_t last_hung_;
        // The queue enforces the prefetch.
        example::Window hung_{queue_.id(), SIZE_MAX, socket_->rules.max_unsent_bytes};
        example::Window working_{queue_.id(), SIZE_MAX, socket_->budget, queue_.id()};
    };

    const DeliveryRules rules_;
};

#endif
