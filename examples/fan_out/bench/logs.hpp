// The recipe: topics in the example's log cache, and ordinary queues in a group under the same tracker.
#ifndef QUEUECORE_BENCHES_FAN_OUT_LOGS_HPP
#define QUEUECORE_BENCHES_FAN_OUT_LOGS_HPP

#include "../subscription.hpp"
#include "queues.hpp"

class Logs final : public Queues, fan_out::LogStore {
  public:
    // With `own_percent`, the topics get a child tracker with that share of the limit.
    explicit Logs(Simulation& world, long own_percent = 0)
        : Queues(world, Pages::standard, false), own_memory_(world.limit * own_percent / 100, &memory_),
          cache_(own_percent > 0 ? own_memory_ : memory_, *this, {store_connections}) {
        for (const auto& log : world.logs) logs_.emplace_back(cache_, logs_.size(), log.last);
        for (int c = 0; c < int(world.clients.size()); ++c) {
            const auto& client = world.clients[c];
            if (world.logs[client.log].is_queue) continue;
            const auto send = [this, c](const fan_out::Delivery& delivery) { world_.send(c, delivery.sequence, delivery.message); };
            subscribers_[c].reset(new Subscriber{{cache_.memory, send}, {0, logs_[client.log], fan_out::Position::at(client.first)}});
        }
    }

    Body body_of(int message) override {
        if (world_.logs[world_.messages[message].logs[0]].is_queue) return Queues::body_of(message);
        return cache_.memory.make_body(world_.text_of(message));
    }
    void append(int log, long sequence, const Body& body) override {
        if (world_.logs[log].is_queue) return Queues::append(log, sequence, body);
        logs_[log].append(body);
    }
    void serve(int c) override {
        if (!subscribers_[c]) return Queues::serve(c);
        auto& [connection, subscription] = *subscribers_[c];
        if (!subscription.is_attached_to(connection)) subscription.attach(connection, world_.clients[c].prefetch);
    }
    void on_sent(int c) override {
        if (!subscribers_[c]) return Queues::on_sent(c);
        subscribers_[c]->connection.on_sent(1);
    }
    void on_ack(int c) override {
        if (!subscribers_[c]) return Queues::on_ack(c);
        CHECK(subscribers_[c]->subscription.ack(world_.clients[c].acknowledged));
    }
    void trim(int log) override { logs_[log].trim(world_.logs[log].first_needed); }
    void tick() override {
        Queues::tick();
        cache_.tick();
    }
    void poll() override {
        cache_.dispatch();
        Queues::poll();
        cache_.dispatch(); // yields to what the queues have just taken
    }

  private:
    struct Subscriber {
        fan_out::Connection connection;
        fan_out::Subscription subscription;
    };

    void start(std::shared_ptr<fan_out::Read> read) override {
        const auto add = [this, read](long sequence, int message) { return read->add(sequence, world_.text_of(message)); };
        const auto done = [this, read] {
            read->succeed();
            cache_.finish(*read);
        };
        world_.queries.push_back({int(read->log), long(read->first), long(read->last), add, done});
    }
    void cancel(const fan_out::Read& /*read*/) override {} // simulated queries always end

    queuecore::Usage own_memory_;
    fan_out::LogCache cache_;
    std::deque<fan_out::LogCache::Log> logs_;
    std::vector<std::unique_ptr<Subscriber>> subscribers_{world_.clients.size()};
};

#endif
