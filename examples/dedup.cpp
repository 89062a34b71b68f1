// Deduplicates the publishes to durable queues, whose writes complete later, and keeps the IDs across a restart.
#include <queuecore.hpp>

#include <deque>
#include <iostream>
#include <utility>

struct Message {
    std::string queue, producer, id, body;
};

// Stands in for the rest of your broker: its backpressure, its store and its sockets.
struct Host {
    qc_key secret{{42}}; // in a broker: 16 bytes from getrandom(), generated once and stored
    std::string receipts;
    std::deque<std::pair<qc_dedup_publish, Message>> paused;
    std::deque<std::pair<qc_dedup_write, Message>> unwritten;
    std::vector<Message> rows;
    std::function<void(std::uint64_t connection, std::uint64_t tag, bool is_confirmed)> reply;

    void wait_for_room(qc_dedup_publish publish, Message message) { paused.emplace_back(publish, std::move(message)); }
    void submit(const qc_dedup_write& write, Message message) { unwritten.emplace_back(write, std::move(message)); }

    // Stores the submitted messages and their receipt in one transaction, or none of them. It returns their writes.
    std::vector<qc_dedup_write> commit(bool succeeds) {
        std::vector<qc_dedup_write> writes;
        for (auto& [write, message] : std::exchange(unwritten, {})) {
            writes.push_back(write);
            if (succeeds) rows.push_back(std::move(message));
        }
        if (succeeds) receipts += queuecore::receipt(writes.data(), writes.size());
        return writes;
    }
};

// [program]
struct Broker {
    Host& host; // your backpressure, store and sockets
    queuecore::Deduplicator<std::uint64_t> dedup{std::chrono::minutes(5), host.secret};

    void on_start() { dedup.load(host.receipts); }
    void on_timer() { dedup.tick(); } // every 10 to 100 ms
    void on_disconnect(std::uint64_t connection) { dedup.close(connection); }

    void on_publish(std::uint64_t connection, std::uint64_t tag, const Message& message) {
        const qc_key key = dedup.key_of(message.queue, message.producer, message.id, message.body);
        const qc_dedup_publish publish = dedup.arrive(key, connection, tag);
        if (publish.needs_backpressure) host.wait_for_room(publish, message); // continues in on_room
    }

    void on_room(qc_dedup_publish publish, const Message& message) {
        // If the function is not called, release the message's bytes.
        dedup.begin_write(publish, [&](const qc_dedup_write& write) { host.submit(write, message); });
    }

    // The store has committed the messages together with queuecore::receipt() of their writes, or has certainly failed to.
    void on_commit(const std::vector<qc_dedup_write>& writes, bool is_stored) {
        for (const qc_dedup_write& write : writes) {
            if (is_stored) dedup.stored(write);
            else dedup.reject(write);
        }
    }

    void after_each_event() {
        while (const auto answer = dedup.next_answer()) {
            if (!answer->is_closed) host.reply(answer->connection, answer->reply, answer->is_stored);
        }
    }
};
// [program]

void send(Broker& broker, std::uint64_t tag) {
    broker.on_publish(7, tag, {"orders", "shop-1", "order-113", "two pizzas"});
    for (const auto& [publish, message] : std::exchange(broker.host.paused, {})) broker.on_room(publish, message);
    broker.after_each_event();
}

void commit(Broker& broker, bool succeeds) {
    broker.on_commit(broker.host.commit(succeeds), succeeds);
    broker.after_each_event();
}

int main() {
    Host host;
    host.reply = [](std::uint64_t /*connection*/, std::uint64_t tag, bool is_confirmed) {
        std::cout << "copy " << tag << (is_confirmed ? ": confirmed\n" : ": rejected\n");
    };
    Broker broker{host};
    broker.on_start();
    send(broker, 1);
    send(broker, 2); // waits for the write of the first copy
    commit(broker, false);
    send(broker, 3);
    commit(broker, true);

    Broker restarted{host};
    restarted.on_start();
    send(restarted, 4);
    std::cout << host.rows.size() << " stored\n";
    return 0;
}
// prints: copy 1: rejected
// prints: copy 2: rejected
// prints: copy 3: confirmed
// prints: copy 4: confirmed
// prints: 1 stored
