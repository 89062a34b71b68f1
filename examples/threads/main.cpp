// A multithreaded server with paged queues. The code to copy is server.hpp, with what it includes.
// This file plays the clients: four threads publish 20 times the memory limit, while a fifth receives the messages.
#include "memory_store.hpp"
#include "server.hpp"

using namespace example;

constexpr int producers = 4, messages_per_producer = 250;

void produce(Server& server, qc_queue_id queue, std::atomic<int>& confirmed) {
    for (int i = 0; i < messages_per_producer; ++i) {
        server.publish(queue, std::make_shared<std::string>(1000, 'x'), [&confirmed](bool is_stored) {
            if (is_stored) confirmed += 1;
        });
    }
}

void consume(Server& server, qc_queue_id queue) {
    int received = 0;
    std::promise<void> done;
    EventLoop connection;
    const auto send = [&](Subscription subscription, const owning::Delivery<Body>& message) {
        connection.post([&, subscription, sequence = message.sequence] {
            server.on_sent(subscription, sequence);     // a real connection first writes the body to its socket,
            server.acknowledge(subscription, sequence); // and then waits for the client's acknowledgement
            if (++received == producers * messages_per_producer) done.set_value();
        });
    };
    const Subscription subscription = server.subscribe(queue, 10, send);
    done.get_future().wait();
    server.unsubscribe(subscription);
    connection.stop();
    std::println("{} messages received", received);
}

int main() {
    std::atomic<int> confirmed{0};
    MemoryStore store;
    {
        Server server(store, queuecore::Usage(50'000), {.write_budget = 10'000});
        const qc_queue_id orders = server.add_queue();
        std::vector<std::jthread> threads(producers);
        for (std::jthread& thread : threads) thread = std::jthread([&] { produce(server, orders, confirmed); });
        consume(server, orders);
    }
    std::println("{} messages confirmed", confirmed.load());
}
// prints: 1000 messages received
// prints: 1000 messages confirmed
