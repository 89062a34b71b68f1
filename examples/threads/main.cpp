// A multi-threaded server with persistent queues. The code to copy is server.hpp, with what it includes.
// This file plays the clients: four threads publish to one queue, and a consumer receives the messages after a restart.
// Link with -lsqlite3.
#include "../store/temporary_file.hpp"
#include "server.hpp"

#include <iostream>

using namespace example;

constexpr int producers = 4, messages_per_producer = 25;

void produce(Server& server, std::atomic<int>& confirmed) {
    for (int i = 0; i < messages_per_producer; ++i) {
        server.publish("orders", make_body("", std::string(1000, 'x')), [&confirmed](Outcome outcome) {
            if (outcome == Outcome::stored) confirmed += 1;
        });
    }
}

void consume(Server& server, int expected) {
    int received = 0;
    std::promise<void> done;
    EventLoop connection;
    const auto consumer = std::make_shared<Consumer>();
    consumer->prefetch = 10;
    consumer->connection = server.connect(); // further subscriptions of this client would share it
    consumer->send = [&](const owning::Delivery<Body>& message) {
        connection.post([&, sequence = message.sequence] {
            server.on_sent(*consumer, sequence);     // a real connection first writes the body to its socket,
            server.acknowledge(*consumer, sequence); // and then waits for the client's acknowledgement
            if (++received == expected) done.set_value();
        });
    };
    server.subscribe("orders", consumer);
    done.get_future().wait();
    server.unsubscribe(*consumer);
    connection.stop();
    std::cout << received << " messages received after the restart\n";
}

int main() {
    const TemporaryFile file;
    MessageStore store(file.path());
    const queuecore::Usage memory(50'000);
    ServerOptions options;
    options.write_budget = 10'000;

    std::atomic<int> confirmed{0};
    {
        Server server(store, memory, options);
        std::vector<std::thread> threads(producers);
        for (std::thread& thread : threads) thread = std::thread([&] { produce(server, confirmed); });
        for (std::thread& thread : threads) thread.join();
    }
    std::cout << confirmed << " messages confirmed\n";

    Server server(store, memory, options);
    consume(server, confirmed);
}
// prints: 100 messages confirmed
// prints: 100 messages received after the restart
