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

// Gives a broker its sockets. The broker must not run after this is destroyed.
class Sockets {
  public:
    // The first parameter lets `benches/compare.sh reclaim` build the same workloads with the sockets of 0.2.9.
    Sockets(Broker& /*broker*/, const DeliveryRules& rules) : rules_(rules) {}

    // The messages up to `last_hung` go to a competing consumer, which has a window of its own.
    void connect(Queue& queue, Write write, std::uint64_t last_hung = 0) {
        queue.dispatcher = std::make_unique<Connection>(*this, queue, std::move(write), last_hung);
    }

  private:
    class Connection : public Dispatcher {
      public:
        Connection(Sockets& sockets, Queue& queue, Write write, std::uint64_t last_hung)
            : sockets_(sockets), queue_(queue), write_(std::move(write)), last_hung_(last_hung) {}

        bool may_start_pull(std::uint64_t next) override {
            return !sockets_.rules_.paces || !window_of(next).has_unsent() || !queue_.usage().is_under_pressure(example::pacing_percent);
        }

        std::size_t credit(std::uint64_t next) override { return window_of(next).credit(); }

        void send(const qc_message& message, const Schedule::Event& on_received) override {
            window_of(message.sequence).add(message.sequence, message.size_bytes, 0);
            write_(message.size_bytes, [this, sequence = message.sequence, on_received] {
                const bool was_limited = !may_start_pull(sequence) || credit(sequence) < queue_.credit();
                window_of(sequence).on_sent(queue_, sequence);
                on_received();
                if (was_limited) queue_.dispatch();
            });
        }

        void settle(std::uint64_t sequence) override { CHECK(window_of(sequence).remove(sequence).has_value()); }

      private:
        // The queue enforces the prefetch.
        example::Window new_window() const { return {queue_.id(), SIZE_MAX, sockets_.rules_.max_unsent_bytes}; }
        example::Window& window_of(std::uint64_t sequence) { return sequence <= last_hung_ ? hung_ : working_; }

        Sockets& sockets_;
        Queue& queue_;
        const Write write_;
        const std::uint64_t last_hung_;
        example::Window hung_ = new_window(), working_ = new_window();
    };

    const DeliveryRules rules_;
};

#endif
