// Sends 3 MiB to each of 1,000 subscribers within a memory limit of 8 MiB: first live, and then from the store after a
// restart. The code to copy is in the headers; this file plays the clients. Link with -lsqlite3.
#include "broker.hpp"
#include "../store/temporary_file.hpp"

#include <iostream>

using namespace fan_out;

constexpr std::size_t subscribers = 1000, messages = 200, message_bytes = 16 << 10, prefetch = 20;

// Runs an event, and waits until its changes are durable.
void run(Broker& broker, const Broker::Task& event) {
    const auto stored = std::make_shared<std::promise<void>>();
    const auto is_stored = stored->get_future();
    broker.post([&, stored] {
        event();
        broker.when_stored([stored] { stored->set_value(); });
    });
    is_stored.wait();
}

// The write budget applies backpressure, because messages cannot be evicted before they are committed.
void publish(Broker& broker, std::size_t count) {
    queuecore::Usage write_budget(1 << 20);
    for (; count > 0 && write_budget.admit(message_bytes) == QC_OK; --count) {
        broker.post([&] {
            broker.topics().publish("news/sport", std::string(message_bytes, 'x'));
            broker.when_stored([&] { write_budget.decrease(message_bytes); }); // also confirm it to the producer here
        });
    }
    run(broker, [] {});
}

// Connects all subscribers, calls `once_connected`, and waits until each has acknowledged the message `last`.
void consume(Broker& broker, const char* label, Sequence last, const Broker::Task& once_connected) {
    std::vector<std::weak_ptr<Connection>> connections(subscribers);
    std::size_t finished = 0, received = 0, missed = 0;
    std::promise<void> done;
    const auto is_done = done.get_future();

    // In a server, these are two events: the socket write completes, and later the acknowledgement arrives.
    const auto reply = [&](SubscriptionId id, Sequence sequence) {
        const auto connection = connections[id].lock();
        if (!connection) return;
        connection->on_sent(1);
        broker.topics().ack(*connection, id, sequence);
        if (sequence < last) return;
        broker.disconnect(connection);
        if (++finished == subscribers) done.set_value();
    };
    const auto send = [&](const Delivery& delivery) {
        received += 1;
        missed += delivery.missed;
        broker.post([&, id = delivery.subscription, sequence = delivery.sequence] { reply(id, sequence); });
    };
    run(broker, [&] {
        for (SubscriptionId id = 0; id < subscribers; ++id) {
            connections[id] = broker.connect(send);
            broker.topics().subscribe(id, "news/#");
            broker.topics().attach(*connections[id].lock(), id, prefetch);
        }
    });
    once_connected();
    is_done.wait();
    run(broker, [&] {
        std::cout << label << ": each subscriber received " << received / subscribers << " and missed " << missed / subscribers << ", with "
                  << broker.store_reads() << " store reads in total\n";
    });
}

int main() {
    const example::TemporaryFile file;
    const queuecore::Usage memory(8 << 20);
    Options options;
    options.retained_messages = messages;
    {
        Broker broker(file.path(), memory, options);
        consume(broker, "live", messages, [&] { publish(broker, messages); });
        publish(broker, messages + 50); // while the subscribers are offline
    }
    Broker restarted(file.path(), memory, options);
    consume(restarted, "after a restart", 2 * messages + 50, [] {});
}
// prints: live: each subscriber received 200 and missed 0, with 0 store reads in total
// prints: after a restart: each subscriber received 200 and missed 50, with 4 store reads in total
