// Clients for the broker of examples/fan_out, and for its baselines in the benchmark. A step is one round trip, and one tick.
#ifndef QUEUECORE_TESTS_FAN_OUT_CLIENTS_HPP
#define QUEUECORE_TESTS_FAN_OUT_CLIENTS_HPP

#include "../../examples/fan_out/broker.hpp"
#include "../check.h"
#include "../harness/simulated_clock.hpp"
#include "../harness/units.hpp"
#include "heap.hpp"

enum class Kind {
    fast,
    slow,        // acknowledges one message in a step
    slow_socket, // takes 3 KiB in a step
    silent,      // takes its window, and acknowledges nothing
    full_socket,
    offline,
};

struct Client {
    fan_out::SubscriberId id;
    fan_out::TopicId topic;
    Kind kind;
    Count received = 0;
    Count acknowledged = 0;
    Bytes offset = 0; // in the next message
    Bytes room = 0;   // in its socket
    bool is_blocked = false;
};

// It checks that each client gets each message of its topic in order, and intact.
template <typename Broker>
class Clients {
  public:
    Clients(const fan_out::Options& options, std::size_t window) : options_(options), window_(window) { restart(); }

    void add(Count count, Kind kind, fan_out::TopicId topic = 0) {
        for (; count > 0; --count) {
            Client& client = all.emplace_back(Client{all.size(), topic, kind});
            broker->subscribe(client.id, topic);
            reconnect(client, kind);
        }
        topics_[topic].reserve(4'000); // now, so that this list does not count as the broker's memory
        heap::peak_bytes = bytes_without_messages_ = heap::bytes;
    }

    void reconnect(Client& client, Kind kind) {
        client = {client.id, client.topic, kind, client.acknowledged, client.acknowledged, 0, room_of(kind)};
        if (kind == Kind::offline) return broker->subscriber(client.id).disconnect();
        broker->subscriber(client.id).connect(window_, [this, &client](fan_out::MessageId id, const std::string& body, std::size_t offset) {
            return receive(client, id, body, offset);
        });
    }

    void restart() {
        broker.emplace(database, options_);
        for (Client& client : all) reconnect(client, client.kind);
    }

    // The topic must have a client.
    void publish(Count count, Bytes bytes, fan_out::TopicId topic = 0) {
        for (; count > 0; --count) {
            topics_[topic].push_back(++newest_);
            broker->publish(topic, std::string(bytes, static_cast<char>(newest_)));
        }
    }

    void step() {
        for (Client& client : all) {
            auto& subscriber = broker->subscriber(client.id);
            const Count max_acks = client.kind == Kind::silent ? 0 : client.kind == Kind::slow ? 1 : window_;
            for (Count due = std::min(client.received - client.acknowledged, max_acks); due > 0; --due) {
                subscriber.ack(topics_[client.topic][client.acknowledged++]);
            }
            client.room = room_of(client.kind);
            if (client.room > 0 && std::exchange(client.is_blocked, false)) subscriber.dispatch();
        }
        steps += 1;
        simulated_ms += 10;
        broker->tick();
        broker->dispatch_ready();
    }

    // Runs until the fast clients have acknowledged all.
    void drain() {
        const auto is_behind = [this](const Client& client) { return client.kind == Kind::fast && client.acknowledged < topics_[client.topic].size(); };
        while (std::any_of(all.begin(), all.end(), is_behind)) {
            CHECK_AT_MOST(steps, 100'000);
            step();
        }
    }

    Bytes peak_bytes() const { return heap::peak_bytes - bytes_without_messages_; }

    fan_out::Database database{":memory:"};
    std::deque<Client> all;
    std::optional<Broker> broker;
    Count steps = 0;

  private:
    static Bytes room_of(Kind kind) { return kind == Kind::full_socket ? 0 : kind == Kind::slow_socket ? 3 * KiB : UINT64_MAX; }

    std::size_t receive(Client& client, fan_out::MessageId id, const std::string& body, std::size_t offset) {
        CHECK_EQUAL(id, topics_[client.topic].at(client.received));
        CHECK_EQUAL(body.back(), static_cast<char>(id));
        CHECK_EQUAL(offset, client.offset);
        CHECK_AT_MOST(client.received + 1 - client.acknowledged, window_);
        const Bytes taken = std::min<Bytes>(body.size() - offset, client.room);
        client.room -= taken;
        client.is_blocked = offset + taken < body.size();
        client.offset = client.is_blocked ? offset + taken : 0;
        if (!client.is_blocked) client.received += 1;
        return taken;
    }

    fan_out::Options options_;
    std::size_t window_;
    std::map<fan_out::TopicId, std::vector<fan_out::MessageId>> topics_;
    fan_out::MessageId newest_ = 0;
    Bytes bytes_without_messages_ = 0;
};

#endif
