// The program of docs/cursor.md. It stores 10 MB under a memory limit of 1 MB, restarts, and delivers the messages
// beside a hung consumer. The part to copy is paging.hpp.
#include "paging.hpp"
#include "stand_ins.hpp"

using namespace integration;

constexpr Connection producer = 1, worker = 2, hung_worker = 3;
constexpr std::size_t messages = 10'000, hung_prefetch = 1'000;

struct Broker {
    static Limits small_limits() {
        Limits limits;
        limits.memory = 1'000'000;
        limits.message_bytes = 10'000;
        limits.unsent_bytes = limits.memory / 8 / 2; // for two connections
        return limits;
    }

    // Runs the event loop for as long as `play_clients` returns true.
    void run(const std::function<bool()>& play_clients) {
        while (play_clients()) {
            store.drain();
            for (const Connection connection : std::exchange(sockets.closed, {})) paging.on_close(connection);
            if (std::exchange(is_tick_due, false)) paging.on_timer();
            paging.before_sleep();
            is_tick_due = loop.sleep();
        }
        paging.stop();
    }

    MemoryStore& store;
    Loop loop{};
    MemorySockets sockets{};
    Paging paging{loop, store, sockets, small_limits()};
    Queue& orders = paging.add_queue("orders", store.recover("orders"));
    bool is_tick_due = false;
};

void publish(MemoryStore& store) {
    Broker broker{store};
    const MemorySockets::Client& client = broker.sockets.clients[producer];
    std::size_t published = 0;
    broker.run([&] {
        for (; published < messages && !client.is_paused; ++published) {
            broker.paging.on_publish(producer, published, broker.orders, std::make_shared<std::string>(1'000, 'x'));
        }
        return client.confirms.size() < messages;
    });
    std::cout << client.confirms.size() << " confirmed\n";
}

void consume(MemoryStore& store) {
    Broker broker{store};
    broker.paging.on_subscribe(worker, broker.orders, 100);
    broker.paging.on_subscribe(hung_worker, broker.orders, hung_prefetch);
    std::size_t acknowledged = 0, held = 0;
    broker.run([&] {
        held += broker.sockets.receive(hung_worker).size(); // it never acknowledges
        for (const auto& message : broker.sockets.receive(worker)) {
            broker.paging.on_reply(worker, message.sequence, Paging::Reply::ack);
            acknowledged += 1;
        }
        if (acknowledged + held == messages) broker.sockets.close(hung_worker);
        return acknowledged < messages;
    });
    std::cout << acknowledged << " acknowledged, including " << held << " that a hung consumer held until it left\n";
    std::cout << broker.paging.missing_messages() << " missing, " << broker.paging.counted_bytes() << " bytes counted\n";
}

int main() {
    MemoryStore store; // only the store survives the restart
    publish(store);
    consume(store);
}
// prints: 10000 confirmed
// prints: 10000 acknowledged, including 1000 that a hung consumer held until it left
// prints: 0 missing, 0 bytes counted
