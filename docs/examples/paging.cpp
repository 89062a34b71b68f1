// Runs the broker of docs/cursor.md through failed writes, a restart, failed reads and redeliveries. Link with -lsqlite3.
#include "paging/broker.hpp"
#include "store/temporary_file.hpp"

#include <iostream>

constexpr std::uint64_t messages = 300, expired = 100, rejected = 150, disconnect_at = 200;
constexpr std::size_t memory_limit = 10'000, write_budget = 1000, prefetch = 20;

std::atomic<int> store_errors{0};

std::string text_of(std::uint64_t number) { return "order " + std::to_string(number); }

// Posts an event while the store is unusable, and repairs the store after the first error.
void post_during_outage(MessageStore& store, Broker& broker, const EventLoop::Task& event) {
    store.run("ALTER TABLE messages RENAME TO unavailable");
    store_errors = 0;
    broker.post(event);
    while (store_errors == 0) std::this_thread::sleep_for(std::chrono::milliseconds(1));
    store.run("ALTER TABLE unavailable RENAME TO messages");
}

// Shuts down as soon as the last message is accepted, while writes are still unfinished.
void produce(MessageStore& store) {
    std::uint64_t sent = 0, confirmed = 0;
    std::promise<void> done;
    EventLoop::Task send_next;
    {
        Broker broker(store, memory_limit, write_budget);
        send_next = [&] {
            const qc_queue_id id = broker.open_queue("orders");
            if (sent == 2 * expired) broker.expire(id, expired);
            if (sent == messages) return done.set_value();
            const auto confirm = [&](Outcome outcome) { confirmed += outcome == Outcome::stored ? 1 : 0; };
            broker.publish(id, make_body("", text_of(++sent)), confirm, send_next);
        };
        post_during_outage(store, broker, send_next);
        done.get_future().wait();
    }
    std::cout << confirmed << " confirmed\n";
}

// Takes one message at a time from its socket. It rejects one, and reconnects once.
struct Client {
    void connect(Broker& broker) {
        const qc_queue_id id = broker.open_queue("orders");
        broker.subscribe(id, prefetch, [this, &broker, id, own = ++connection](const owning::Delivery<Body>& message) {
            if (message.body->text != text_of(message.sequence)) std::cout << "wrong body\n";
            if (acknowledged.size() > messages - 1 - stored_rows() + prefetch) has_outrun_deletes = true;
            broker.post([this, &broker, id, own, sequence = message.sequence, is_new = message.redeliveries == 0] {
                if (own != connection) return;
                broker.on_sent(id, sequence); // the socket write has completed, and the client's answer follows
                if (is_new && sequence == rejected) return broker.reject(id, sequence);
                if (is_new && sequence == disconnect_at) return connect(broker);
                broker.acknowledge(id, sequence);
                if (!acknowledged.insert(sequence).second) std::cout << "duplicate\n";
                if (sequence == messages) done.set_value();
            });
        });
    }

    std::uint64_t stored_rows() {
        std::uint64_t count = 0;
        database.query("SELECT count(*) FROM messages", [&](const Sqlite::Row& row) { return (count = row.number(0)) > 0; });
        return count;
    }

    Sqlite database;
    bool has_outrun_deletes = false;
    int connection = 0;
    std::set<std::uint64_t> acknowledged{};
    std::promise<void> done{};
};

void consume(MessageStore& store, const std::string& path) {
    Client client{Sqlite(path)};
    {
        Broker broker(store, memory_limit, write_budget);
        post_during_outage(store, broker, [&] { client.connect(broker); });
        client.done.get_future().wait();
    }
    if (client.has_outrun_deletes) std::cout << "deletes have piled up\n";
    std::cout << client.acknowledged.size() << " acknowledged over " << client.connection << " connections\n";
}

// One message is being written and the others are waiting for the budget when their queue is deleted.
void delete_while_publishing(MessageStore& store) {
    int rejections = 0, outcomes = 0;
    std::promise<void> done;
    Broker broker(store, memory_limit, 1);
    const auto confirm = [&](Outcome outcome) {
        rejections += outcome == Outcome::rejected ? 1 : 0;
        if (++outcomes == 6) done.set_value(); // three publishes and three deletions
    };
    const auto resume = [&] { broker.delete_queue("temporary", confirm); };
    broker.post([&] {
        const qc_queue_id id = broker.open_queue("temporary");
        for (int i = 0; i < 3; ++i) broker.publish(id, make_body("", "late"), confirm, resume);
    });
    done.get_future().wait();
    std::cout << rejections << " rejected by a deleted queue\n";
}

int main() {
    log_error = [](const char* /*operation*/, const char* /*reason*/) { ++store_errors; };
    const TemporaryFile file;
    MessageStore store(file.path());
    produce(store);
    consume(store, file.path());
    delete_while_publishing(store);
    std::cout << store.last_sequences().size() << " queues have messages left\n";
}
// prints: 300 confirmed
// prints: 299 acknowledged over 2 connections
// prints: 3 rejected by a deleted queue
// prints: 0 queues have messages left
