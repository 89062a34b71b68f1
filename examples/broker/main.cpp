// Runs the reference broker, whose code is in this directory and in ../store. This file plays the clients: after a
// restart, a producer sends all of its orders again, and two competing consumers still receive each one once.
// Link with -lsqlite3.
#include "broker.hpp"
#include "../store/temporary_file.hpp"

#include <iostream>

using namespace example;

// Sends orders without waiting for their confirms, for as long as the broker lets it.
class OrderSource {
  public:
    OrderSource(Broker& broker, int orders) : broker_(broker), orders_(orders) {}

    int run() {
        broker_.post([this] {
            queue_ = broker_.queues().open("orders");
            producer_ = broker_.producers().add([this] { send(); });
            send();
        });
        return done_.get_future().get();
    }

  private:
    void send() {
        for (bool may_continue = true; may_continue && sent_ < orders_;) {
            const Body body = make_body("order-" + std::to_string(++sent_), std::string(1000, 'x'));
            const auto confirm = [this](Outcome outcome) { count(outcome); };
            may_continue = broker_.producers().publish(producer_, queue_, body, confirm);
        }
    }

    void count(Outcome outcome) {
        if (outcome == Outcome::stored) stored_ += 1;
        if (++answered_ < orders_) return;
        broker_.producers().remove(producer_);
        done_.set_value(stored_);
    }

    Broker& broker_;
    const int orders_;
    qc_queue_id queue_ = 0;
    ProducerId producer_ = 0;
    int sent_ = 0, answered_ = 0, stored_ = 0;
    std::promise<int> done_;
};

// A server also closes the socket here, and removes the connection's producer.
void close_connection(Broker& broker, ConnectionId connection) { broker.consumers().disconnect(connection); }

// Counts the orders that its consumers receive. Only the loop uses it until the broker is destroyed.
struct OrderSink {
    void subscribe(Broker& broker, ConnectionId connection) {
        const auto id = std::make_shared<ConsumerId>(); // nothing is delivered before subscribe() returns
        const auto deliver = [this, &broker, id](const owning::Delivery<Body>& message) {
            broker.consumers().on_sent(*id, message.sequence);     // a real connection calls this after its socket write,
            broker.consumers().acknowledge(*id, message.sequence); // and this when its client has acknowledged
            received += 1;
            if (message.body->id == last_id) done.set_value();
        };
        const auto on_deleted = [&broker, connection] { close_connection(broker, connection); }; // or send a cancellation
        *id = broker.consumers().subscribe(broker.queues().open("orders"), 20, deliver, on_deleted, connection);
    }

    std::string last_id;
    int received = 0;
    std::promise<void> done{};
};

int main() {
    const TemporaryFile file;
    MessageStore store(file.path());
    const queuecore::Usage memory(1 << 20); // far less than the backlog
    {
        Broker broker(store, memory, [&](ConnectionId frozen) { close_connection(broker, frozen); });
        std::cout << OrderSource(broker, 6000).run() << " orders confirmed\n";
    }
    OrderSink sink{"order-10000"};
    {
        Broker broker(store, memory, [&](ConnectionId frozen) { close_connection(broker, frozen); });
        std::cout << OrderSource(broker, 10'000).run() << " orders confirmed\n";
        broker.post([&] {
            sink.subscribe(broker, 1);
            sink.subscribe(broker, 2);
        });
        sink.done.get_future().wait();
    }
    std::cout << sink.received << " orders received\n" << store.recover().disk_bytes << " bytes left in the store\n";
}
// prints: 6000 orders confirmed
// prints: 10000 orders confirmed
// prints: 10000 orders received
// prints: 0 bytes left in the store
