// Fan-out to 1,000 subscribers in 8 MiB. The folder fan_out has the broker to copy. This file simulates its clients, and checks what
// they get. Link it with -lsqlite3.
#include "fan_out/broker.hpp"

#include <cassert>
#include <iostream>

using namespace fan_out;

constexpr std::size_t body_bytes = 16 << 10, window = 20;
constexpr TopicId news = 1;

std::string text_of(MessageId id) { return std::string(body_bytes, static_cast<char>(id)); }

// Expects each message once, in order, and intact.
struct Client {
    std::size_t receive(MessageId id, const std::string& body, std::size_t offset) {
        assert(id == received + 1);
        assert(body == text_of(id));
        const std::size_t taken = std::min(body.size() - offset, room);
        room -= taken;
        if (offset + taken == body.size()) received = id;
        return taken;
    }

    MessageId received = 0, acknowledged = 0;
    std::size_t room = SIZE_MAX; // in its socket
};

struct Demo {
    void connect(SubscriberId id) {
        Client& client = clients[id];
        client.received = client.acknowledged;
        broker->subscriber(id).connect(window, [&client](MessageId message, const std::string& body, std::size_t offset) {
            return client.receive(message, body, offset);
        });
    }

    void publish(int count) {
        for (; count > 0; --count) broker->publish(news, text_of(++published));
    }

    // In each round trip, the clients acknowledge what they have got.
    void run() {
        for (int round_trip = 0; round_trip < 30; ++round_trip) {
            for (auto& [id, client] : clients) {
                for (const MessageId last = client.received; client.acknowledged < last;) broker->subscriber(id).ack(++client.acknowledged);
            }
            broker->tick();
            broker->dispatch_ready();
            assert(static_cast<std::size_t>(broker->memory().bytes()) + broker->shared().cache.bytes() <= (8 << 20) * 11 / 10);
        }
    }

    void deliver_all() {
        run();
        for (const auto& entry : clients) assert(entry.second.acknowledged == published);
        assert(database.count_bodies() == 0);
        assert(broker->memory().bytes() == 0);
    }

    Database database{":memory:"}; // in a broker: a file
    std::optional<Broker> broker{database};
    std::map<SubscriberId, Client> clients;
    MessageId published = 0;
};

void send_a_burst(Demo& demo, int messages, std::uint64_t max_reads) {
    demo.database.reads = 0;
    demo.publish(messages);
    demo.deliver_all();
    assert(demo.database.reads <= max_reads);
    std::cout << messages << " messages to " << demo.clients.size() << " subscribers: at most " << max_reads << " reads\n";
}

void stall_a_socket(Demo& demo) {
    demo.clients[0].room = 1000;
    demo.publish(100);
    demo.run();
    assert(demo.clients[1].acknowledged == demo.published);
    assert(demo.broker->subscriber(0).unsent_bytes() == body_bytes - 1000);
    assert(demo.database.count_bodies() == 100); // they wait for their last subscriber
    demo.broker->subscriber(0).ack(demo.published); // it has not got this one yet
    assert(demo.database.count_bodies() == 100);
}

// The cache has dropped the bodies that the stalled subscriber needs next.
void fail_a_read_of_bodies(Demo& demo) {
    demo.database.run("ALTER TABLE bodies RENAME body TO hidden");
    demo.clients[0].room = SIZE_MAX;
    demo.broker->subscriber(0).dispatch();
    demo.run();
    assert(demo.broker->shared().failed_reads_of_bodies > 0);
    assert(demo.broker->shared().failed_reads_of_bodies < 10);
    demo.database.run("ALTER TABLE bodies RENAME hidden TO body");
    demo.deliver_all();
}

void lose_subscribers(Demo& demo) {
    demo.publish(5);
    assert(demo.clients[1].received == demo.published);
    demo.broker->subscriber(1).disconnect();
    demo.broker->subscriber(1).ack(++demo.clients[1].acknowledged); // late, but it must not come again
    demo.connect(1);
    demo.broker->remove_subscriber(2);
    demo.clients.erase(2);
    demo.deliver_all();
}

void restart_with_messages_in_flight(Demo& demo) {
    demo.publish(30);
    demo.broker.emplace(demo.database); // only the database remains
    demo.database.reads = 0;
    demo.publish(1);
    for (const auto& entry : demo.clients) demo.connect(entry.first);
    demo.deliver_all();
    assert(demo.database.reads > demo.clients.size());
}

int main() {
    Demo demo;
    for (SubscriberId id = 0; id < 1000; ++id) {
        demo.broker->subscribe(id, news);
        demo.connect(id);
    }
    send_a_burst(demo, 20, 0);
    send_a_burst(demo, 200, 1500);
    stall_a_socket(demo);
    fail_a_read_of_bodies(demo);
    lose_subscribers(demo);
    restart_with_messages_in_flight(demo);
}
// prints: 20 messages to 1000 subscribers: at most 0 reads
// prints: 200 messages to 1000 subscribers: at most 1500 reads
