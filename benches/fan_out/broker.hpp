// A broker with two groups whose topics share each body among their subscribers. It knows how much memory the bodies really take.
#ifndef QUEUECORE_BENCHES_FAN_OUT_BROKER_HPP
#define QUEUECORE_BENCHES_FAN_OUT_BROKER_HPP

#include <queuecore.hpp>

#include <array>
#include <deque>

// Who counts a body that several queues have.
enum class Way : std::uint8_t {
    each_queue,
    // The first queue counts it, and the broker's tracker takes that over if others keep it longer. From 90 % on, each queue counts it.
    first_queue,
    // A tracker with a tenth of the limit counts it for its whole life. If that is full, each queue counts it.
    own_tracker,
};

class Broker {
  public:
    static constexpr std::uint64_t limit = 8 << 20;
    static constexpr std::uint32_t reference_bytes = 128;

    struct Body {
        std::uint32_t bytes = 0;
        int references = 0;
        int counting_queues = 0;
        queuecore::Reservation counted_by_host{};
    };
    struct Subscriber;
    struct Topic {
        std::deque<Body> bodies;
        std::vector<Subscriber*> subscribers;
    };
    struct Subscriber : queuecore::Store {
        Subscriber(Broker& of_broker, Topic& of_topic, queuecore::Group& in_group, std::size_t credit)
            : broker(of_broker), topic(of_topic), group(in_group), window(credit) {}

        std::size_t fetch(std::uint64_t first, std::uint64_t last, std::size_t max_messages, std::uint64_t max_bytes,
                          qc_message* out) override {
            broker.reads += 1;
            std::size_t count = 0;
            for (std::uint64_t bytes = 0; count < max_messages && first + count <= last; ++count) {
                bytes += broker.size_for_queue(topic.bodies[first + count - 1]);
                if (count > 0 && bytes > max_bytes) break;
                out[count] = broker.refer_to(topic, first + count);
            }
            return count;
        }
        void discard(const qc_message& message) noexcept override { broker.release(topic, message); }

        void pull() {
            std::vector<qc_message> messages(window - in_flight.size());
            messages.resize(group.pull(id, messages.data(), messages.size()));
            in_flight.insert(in_flight.end(), messages.begin(), messages.end());
        }
        // The host takes a body over before the queue releases its bytes, so that nobody else can get those.
        void acknowledge_one() {
            if (in_flight.empty()) return;
            discard(in_flight.front());
            group.ack(id, in_flight.front().sequence);
            in_flight.pop_front();
            pull();
        }

        Broker& broker;
        Topic& topic;
        queuecore::Group& group;
        std::size_t window;
        qc_queue_id id = group.add_queue(*this);
        std::deque<qc_message> in_flight;
    };

    explicit Broker(Way way) : way_(way) {}

    Topic& add_topic() { return topics_.emplace_back(); }
    // With a window of 0, it is offline.
    Subscriber& subscribe(Topic& topic, std::size_t window) {
        Subscriber& subscriber = subscribers_.emplace_back(*this, topic, groups_[subscribers_.size() % 2], window);
        topic.subscribers.push_back(&subscriber);
        subscriber.pull();
        return subscriber;
    }
    void publish(Topic& topic, std::uint32_t bytes) {
        Body& body = topic.bodies.emplace_back();
        body.bytes = bytes;
        if (way_ == Way::own_tracker) body.counted_by_host = shared_bodies_.try_acquire(bytes);
        for (Subscriber* subscriber : topic.subscribers) {
            const qc_message message = refer_to(topic, topic.bodies.size());
            if (!subscriber->group.push(subscriber->id, message)) release(topic, message);
        }
    }
    void tick() {
        for (queuecore::Group& group : groups_) {
            group.tick();
            while (const auto ready = group.next_ready()) static_cast<Subscriber*>(ready.store)->pull();
        }
        peak_bytes = std::max(peak_bytes, real_bytes_);
    }

    queuecore::Usage usage{limit};
    std::uint64_t reads = 0;
    std::uint64_t peak_bytes = 0;

  private:
    std::uint32_t size_for_queue(const Body& body) const {
        const bool is_counted = way_ == Way::first_queue ? body.references > 0 && usage.is_below(90) : static_cast<bool>(body.counted_by_host);
        return reference_bytes + (is_counted ? 0 : body.bytes);
    }
    qc_message refer_to(Topic& topic, std::uint64_t sequence) {
        Body& body = topic.bodies[sequence - 1];
        const std::uint32_t size = size_for_queue(body);
        if (size > reference_bytes) body.counting_queues += 1;
        if (body.references == 0) real_bytes_ += body.bytes;
        body.references += 1;
        real_bytes_ += reference_bytes;
        return {sequence, 0, size, 0};
    }
    void release(Topic& topic, const qc_message& message) {
        Body& body = topic.bodies[message.sequence - 1];
        if (message.size_bytes > reference_bytes) body.counting_queues -= 1;
        body.references -= 1;
        real_bytes_ -= reference_bytes;
        if (body.references == 0) {
            real_bytes_ -= body.bytes;
            body.counted_by_host.release();
        } else if (body.counting_queues == 0 && !body.counted_by_host) {
            usage.increase(body.bytes);
            body.counted_by_host = usage.adopt(body.bytes);
        }
    }

    Way way_;
    std::uint64_t real_bytes_ = 0;
    queuecore::Usage shared_bodies_{limit / 10, &usage};
    std::deque<Topic> topics_;
    std::deque<Subscriber> subscribers_;
    std::array<queuecore::Group, 2> groups_{queuecore::Group(usage), queuecore::Group(usage)};
};

#endif
