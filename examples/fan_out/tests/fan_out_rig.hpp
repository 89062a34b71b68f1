// The log cache of examples/fan_out with a simulated store and clients. Reads end when the test says so, and every
// delivery is compared with a model: the set of sequence numbers that the client is still owed.
#ifndef QUEUECORE_TESTS_EXAMPLES_FAN_OUT_RIG_HPP
#define QUEUECORE_TESTS_EXAMPLES_FAN_OUT_RIG_HPP

#include "../subscription.hpp"
#include "../../../tests/harness/check.h"
#include "../../../tests/harness/units.hpp"

#include <deque>

using fan_out::LogCache, fan_out::Position, fan_out::Sequence;

struct Topic {
    Topic(LogCache& cache, Count id, Count backlog, Bytes bytes) : id(id), last(backlog), log(cache, id, backlog) {
        for (Sequence sequence = 1; sequence <= backlog; ++sequence) stored[sequence] = bytes;
    }

    std::string text_of(Sequence sequence, Bytes capacity = 0) const {
        std::string text = std::to_string(id) + ':' + std::to_string(sequence);
        text.reserve(capacity);
        return text;
    }

    void trim(Sequence first) {
        stored.erase(stored.begin(), stored.lower_bound(first));
        log.trim(first);
    }

    const Count id;
    Sequence last, unreadable = 0;
    LogCache::Log log;
    std::map<Sequence, Bytes> stored;
};

struct Socket {
    void flush(Count count = UINT64_MAX) {
        count = std::min<Count>(count, unsent.size());
        for (Count i = 0; i < count; ++i, unsent.pop_front()) unsent_bytes -= unsent.front()->memory.bytes();
        if (count > 0) connection->on_sent(count);
    }

    std::optional<fan_out::Connection> connection;
    std::deque<const fan_out::Message*> unsent;
    Bytes unsent_bytes = 0;
    bool is_frozen = false;
};

struct Client {
    Client(Count id, Topic& topic, Sequence first) : id(id), topic(topic), subscription(std::in_place, id, topic.log, Position::at(first)) {
        for (; first <= topic.last; ++first) owed.insert(owed.end(), first);
    }

    void receive(const fan_out::Delivery& delivery) {
        CHECK_EQUAL(owed.count(delivery.sequence), 1);
        CHECK(delivery.message.text == topic.text_of(delivery.sequence));
        std::set<Sequence>& covered = in_flight[delivery.sequence];
        while (*owed.begin() < delivery.sequence) {
            CHECK_EQUAL(topic.stored.count(*owed.begin()), 0); // only a deleted message may be skipped
            covered.insert(owed.extract(owed.begin()));
        }
        CHECK_EQUAL(delivery.missed, covered.size());
        covered.insert(owed.extract(owed.begin()));
        CHECK_AT_MOST(in_flight.size(), prefetch);
        received += 1;
    }

    void on_detached() {
        for (auto& [sequence, covered] : std::exchange(in_flight, {})) owed.merge(covered);
        socket = nullptr;
    }

    void attach(Socket& to, Count new_prefetch = 20) {
        on_detached();
        socket = &to;
        subscription->attach(*to.connection, prefetch = new_prefetch);
    }

    // Keeps only what a store would.
    void restart() {
        on_detached();
        const Position saved(subscription->position().bounds());
        subscription.emplace(id, topic.log, saved);
    }

    void ack(Sequence sequence) {
        const bool was_in_flight = in_flight.erase(sequence) > 0;
        CHECK_EQUAL(subscription->ack(sequence), was_in_flight);
    }

    bool is_healthy() const { return socket != nullptr && !socket->is_frozen && !is_hung; }

    const Count id;
    Topic& topic;
    std::optional<fan_out::Subscription> subscription;
    Socket* socket = nullptr;
    std::set<Sequence> owed;
    std::map<Sequence, std::set<Sequence>> in_flight; // with the numbers that acknowledging each one settles
    Count prefetch = 0, received = 0;
    bool is_hung = false;
};

struct Rig : fan_out::LogStore {
    explicit Rig(Bytes limit, fan_out::ReadLimits limits = {}) : memory(limit), cache(memory, *this, limits) {}

    void start(std::shared_ptr<fan_out::Read> read) override {
        for (const auto& other : reads) CHECK(other->slot != read->slot);
        reads.push_back(read);
        started_reads += 1;
    }
    void cancel(const fan_out::Read& /*read*/) override { cancellations += 1; }

    Topic& add_topic(Count backlog = 0, Bytes bytes = KiB) {
        last_id += 1;
        return topics.try_emplace(last_id, cache, last_id, backlog, bytes).first->second;
    }

    Socket& add_socket() { return reopen(sockets.emplace_back()); }

    Socket& reopen(Socket& socket) {
        for (auto& [id, client] : clients) {
            if (client.socket == &socket) client.on_detached();
        }
        socket.unsent.clear();
        socket.unsent_bytes = 0;
        socket.connection.emplace(cache.memory, [this, &socket](const fan_out::Delivery& delivery) {
            CHECK(clients.at(delivery.subscription).socket == &socket);
            clients.at(delivery.subscription).receive(delivery);
            socket.unsent.push_back(&delivery.message);
            socket.unsent_bytes += delivery.message.memory.bytes();
        });
        return socket;
    }

    Client& subscribe(Topic& topic, Socket& socket, Sequence first = 1, Count prefetch = 20) {
        last_id += 1;
        Client& client = clients.try_emplace(last_id, last_id, topic, first).first->second;
        client.attach(socket, prefetch);
        cache.dispatch();
        return client;
    }
    Client& subscribe(Topic& topic) { return subscribe(topic, add_socket()); }

    void publish(Topic& topic, Count count, Bytes bytes) {
        for (; count > 0; --count) {
            topic.stored[++topic.last] = bytes;
            for (auto& [id, client] : clients) {
                if (&client.topic == &topic) client.owed.insert(client.owed.end(), topic.last);
            }
            topic.log.append(cache.memory.make_body(topic.text_of(topic.last, bytes)));
            cache.dispatch();
        }
    }

    // Returns whether the query has succeeded.
    static bool fill(fan_out::Read& read, const Topic& topic, Count rows_until_error) {
        for (auto row = topic.stored.lower_bound(read.first); row != topic.stored.end() && row->first <= read.last; ++row) {
            if (rows_until_error-- == 0 || row->first == topic.unreadable) return false;
            if (!read.add(row->first, topic.text_of(row->first, row->second))) break;
        }
        return true;
    }

    void end_read(Count index = 0, Count rows_until_error = UINT64_MAX) {
        if (reads.empty()) return;
        const auto read = reads[index %= reads.size()];
        reads.erase(reads.begin() + index);
        if (topics.count(read->log) == 0 || fill(*read, topics.at(read->log), rows_until_error)) read->succeed();
        cache.finish(*read);
        cache.dispatch();
    }

    void tick(Count count = 1) {
        for (; count > 0; --count) {
            cache.tick();
            cache.dispatch();
        }
    }

    // One round trip. Clients act only on what they have received, so a lost wake-up stalls them.
    void step() {
        for (Count count = reads.size(); count > 0; --count) end_read();
        for (Socket& socket : sockets) {
            if (!socket.is_frozen) socket.flush();
        }
        for (auto& [id, client] : clients) {
            for (Count count = client.is_healthy() ? client.in_flight.size() : 0; count > 0; --count)
                client.ack(client.in_flight.begin()->first);
        }
        tick();
    }

    // Fails if the healthy clients do not get all of their stored messages.
    void drain() {
        const auto is_behind = [](const auto& entry) {
            const Client& client = entry.second;
            const auto is_stored = [&](Sequence sequence) { return client.topic.stored.count(sequence) > 0; };
            return client.is_healthy() && std::any_of(client.owed.rbegin(), client.owed.rend(), is_stored);
        };
        for (Count steps = 0; std::any_of(clients.begin(), clients.end(), is_behind); step()) CHECK_AT_MOST(++steps, 200'000);
    }

    queuecore::Usage memory;
    LogCache cache;
    std::deque<std::shared_ptr<fan_out::Read>> reads;
    std::map<Count, Topic> topics;
    std::deque<Socket> sockets;
    std::map<Count, Client> clients;
    Count last_id = 0, started_reads = 0, cancellations = 0;
};

#endif
