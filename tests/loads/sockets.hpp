// Consumers behind sockets, with the reference broker's own code for limiting unsent bytes and for releasing bodies.
#ifndef QUEUECORE_TESTS_LOADS_SOCKETS_HPP
#define QUEUECORE_TESTS_LOADS_SOCKETS_HPP

#include "../../examples/broker/body_release.hpp"
#include "broker.hpp"

// Starts a socket write, and runs the event when it has completed.
using Write = std::function<void(Bytes, const Schedule::Event&)>;

inline void never_completes(Bytes /*bytes*/, const Schedule::Event& /*on_sent*/) {}

// The defaults are those of the reference broker.
struct DeliveryRules {
    int release_percent = 50;
    Bytes max_unsent_bytes = 256 * KiB;
    bool paces = true;
    bool checks_each_second = true;
};

// Gives the first group of a broker its sockets. The broker must not run after this is destroyed.
class Sockets {
  public:
    Sockets(Broker& broker, const DeliveryRules& rules) : rules_(rules), group_{broker.first_group()}, release_(rules.release_percent) {
        if (rules.checks_each_second) broker.world.schedule.every(10 * millisecond, [this] { release_.tick(group_); });
    }

    // The messages up to `last_hung` go to a competing consumer, which has a window of its own.
    void connect(Queue& queue, Write write, std::uint64_t last_hung = 0) {
        queue.dispatcher = std::make_unique<Connection>(*this, queue, std::move(write), last_hung);
    }

  private:
    // The calls of an owning group that BodyRelease makes.
    struct GroupAdapter {
        auto usage(qc_queue_id queue) const { return raw.usage(queue); }
        bool waits_for_memory(qc_queue_id queue) const { return raw.waits_for_memory(queue); }
        qc_cursor_stats queue_stats(qc_queue_id queue) const { return raw.queue_stats(queue); }
        void put_back(qc_queue_id queue, std::uint64_t sequence) { CHECK(raw.put_back(queue, sequence)); }

        queuecore::owning::Settled release_body(qc_queue_id queue, std::uint64_t sequence) {
            return raw.release_body(queue, sequence) ? queuecore::owning::Settled::done : queuecore::owning::Settled::not_in_flight;
        }

        std::size_t pull(qc_queue_id queue, std::size_t max, const std::function<void(const qc_message&)>& consumer) {
            std::vector<qc_message> messages(max);
            messages.resize(raw.pull(queue, messages.data(), max));
            std::for_each(messages.begin(), messages.end(), consumer);
            return messages.size();
        }

        queuecore::Group& raw;
    };

    class Connection : public Dispatcher {
      public:
        Connection(Sockets& sockets, Queue& queue, Write write, std::uint64_t last_hung)
            : sockets_(sockets), queue_(queue), write_(std::move(write)), last_hung_(last_hung) {}

        bool may_start_pull(std::uint64_t next) override {
            return !sockets_.rules_.paces || !window_of(next)->has_unsent() || !queue_.usage().is_under_pressure(example::pacing_percent);
        }

        std::size_t credit(std::uint64_t next) override { return window_of(next)->credit(); }

        void send(const qc_message& message, const Schedule::Event& on_received) override {
            window_of(message.sequence)->add(message.sequence, message.size_bytes, 0);
            sockets_.release_.watch(window_of(message.sequence));
            write_(message.size_bytes, [this, sequence = message.sequence, on_received] {
                const bool was_limited = !may_start_pull(sequence) || credit(sequence) < queue_.credit();
                sockets_.release_.on_sent(sockets_.group_, window_of(sequence), sequence);
                on_received();
                if (was_limited) queue_.dispatch();
            });
        }

        void settle(std::uint64_t sequence) override { CHECK(window_of(sequence)->remove(sequence).has_value()); }

      private:
        // The queue enforces the prefetch.
        std::shared_ptr<example::Window> new_window() const {
            return std::make_shared<example::Window>(queue_.id(), SIZE_MAX, sockets_.rules_.max_unsent_bytes);
        }
        const std::shared_ptr<example::Window>& window_of(std::uint64_t sequence) const { return sequence <= last_hung_ ? hung_ : working_; }

        Sockets& sockets_;
        Queue& queue_;
        const Write write_;
        const std::uint64_t last_hung_;
        const std::shared_ptr<example::Window> hung_ = new_window(), working_ = new_window();
    };

    const DeliveryRules rules_;
    GroupAdapter group_;
    example::BodyRelease release_;
};

#endif
