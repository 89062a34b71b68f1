// An event-loop broker with persistent queues, backpressure and deduplication. The code to copy is in broker/ and
// store/writer.hpp. This file plays the clients: after a restart, a producer sends all of its orders again, and the
// consumer still receives each one once. Link with -lsqlite3.
#include "broker/broker.hpp"
#include "store/temporary_file.hpp"

#include <iostream>

// Waits for each confirmation. A producer may also pipeline its messages until publish() returns must_wait.
void produce(Broker& broker, int orders) {
    int confirmed = 0;
    for (int number = 1; number <= orders; ++number) {
        const Body body = make_body(std::to_string(number), std::string(1000, 'x'));
        const auto reply = std::make_shared<std::promise<Outcome>>();
        broker.post([&broker, body, reply] {
            broker.queue("orders")->publish(body, [reply](Outcome outcome) { reply->set_value(outcome); });
        });
        if (reply->get_future().get() == Outcome::stored) confirmed += 1;
    }
    std::cout << confirmed << " orders confirmed\n";
}

void consume_until(Broker& broker, const std::string& last_id) {
    const auto total = std::make_shared<std::promise<int>>();
    const auto consumer = [&broker, last_id, total, received = 0](std::uint64_t sequence, const Body& body) mutable {
        const auto queue = broker.queue("orders");
        queue->on_sent(sequence); // a real connection calls this when its socket write has completed,
        queue->ack(sequence);     // and this when its client has acknowledged
        received += 1;
        if (body->id == last_id) total->set_value(received);
    };
    broker.post([&broker, consumer] { broker.queue("orders")->attach_consumer(20, consumer); });
    std::cout << total->get_future().get() << " orders received\n";
}

int main() {
    const TemporaryFile file;
    MessageStore store(file.path());
    const queuecore::Usage memory(50'000);
    {
        Broker broker(store, memory);
        produce(broker, 60);
    }
    Broker broker(store, memory);
    produce(broker, 100);
    consume_until(broker, "100");
}
// prints: 60 orders confirmed
// prints: 100 orders confirmed
// prints: 100 orders received
