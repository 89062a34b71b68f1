// Plays a workload against a design in simulated time, and checks the order and content of every delivery. It models
// the store's read connections, one shared network link and each client's socket. Writes and CPU time are free.
#ifndef QUEUECORE_BENCHES_FAN_OUT_SIMULATION_HPP
#define QUEUECORE_BENCHES_FAN_OUT_SIMULATION_HPP

#include "../topic_memory.hpp"
#include "../../../tests/harness/check.h"
#include "../../../tests/harness/simulated_clock.hpp"
#include "heap.hpp"
#include "workload.hpp"

#include <deque>
#include <map>
#include <optional>

using fan_out::Body;
constexpr long store_connections = 4, max_unsent_bytes = 256 * KiB;

struct Design {
    virtual ~Design() = default;
    virtual Body body_of(int message) = 0;
    virtual void append(int log, long sequence, const Body& body) = 0;
    virtual void serve(int client) = 0; // after its connect, completed writes or acknowledgements
    virtual void on_sent(int client) = 0;
    virtual void on_ack(int client) = 0;
    virtual void trim(int /*log*/) {}
    virtual void tick() {}
    virtual void poll() = 0; // after each batch of events
};

struct Result {
    double reads = 0, queue_reads = 0, store_seconds = 0, mean_seconds = 0, peak_mib = 0;
    double fewest_reads = 0; // of all settings that a baseline has tried
};

class Simulation {
  public:
    struct ClientState : Client {
        long credit() const { return is_connected ? prefetch - (received - acknowledged) : 0; }

        long received = first - 1, sent = received, acknowledged = received, unsent_bytes = 0, last_ack_at = 0, last_received_at = 0;
        double socket_free_at = 0;
        bool is_connected = false, is_due = false;
        std::vector<Body> socket{};
    };

    struct LogState : Log {
        std::vector<int> messages{-1}, unacknowledged{}; // by sequence number
        long last = 0, first_needed = 1;
    };

    struct Query {
        int log;
        long first, last;
        std::function<bool(long sequence, int message)> add;
        std::function<void()> done;
    };

    explicit Simulation(const Workload& workload) : limit(workload.limit), messages(workload.messages), workload_(workload) {
        std::stable_sort(messages.begin(), messages.end(), [](const Publish& a, const Publish& b) { return a.time < b.time; });
        for (const Log& log : workload.logs) logs.push_back({log});
        for (int i = 0; i < int(messages.size()); ++i) {
            for (const int log : messages[i].logs) {
                logs[log].messages.push_back(i);
                if (messages[i].time == before_start) logs[log].last += 1;
            }
        }
        for (const Client& client : workload.clients) add(client);
        for (int i = 0; i < int(messages.size()); ++i) {
            if (messages[i].time >= 0 && !messages[i].logs.empty()) schedule(messages[i].time, Kind::publish, i);
        }
        schedule(0, Kind::tick, 0);
        heap::bytes = heap::peak_bytes = 0;
    }

    // Runs until every client that stays healthy has acknowledged all of its messages.
    Result run(Design& design) {
        const long start_ms = simulated_ms;
        for (std::size_t next = 0; finished_ < finishers_;) {
            const Event event = events_.begin()->second[next++];
            now = events_.begin()->first;
            simulated_ms = start_ms + now / ms;
            CHECK_AT_MOST(now, 3'000 * second);
            if (next == events_.begin()->second.size()) {
                events_.erase(events_.begin());
                next = 0;
            }
            handle(design, event);
            if (next == 0 || event.kind == Kind::publish || event.kind == Kind::read) end_batch(design);
        }
        result_.peak_mib = double(heap::peak_bytes) / MiB;
        // These refer to the design, which is destroyed first.
        for (auto& query : running_) query.reset();
        queries.clear();
        clients.clear();
        return result_;
    }

    long bytes_of(int log, long sequence) const { return messages[logs[log].messages[sequence]].bytes; }

    std::string text_of(int message) const {
        std::string text;
        text.reserve(messages[message].bytes);
        text += std::to_string(message);
        return text;
    }

    // The socket keeps the body until it is sent.
    void send(int index, long sequence, const Body& body) {
        clients[index].socket.push_back(body);
        send(index, sequence, *body);
    }

    void send(int index, long sequence, const fan_out::Message& message) {
        ClientState& client = clients[index];
        CHECK(client.credit() > 0);
        CHECK_EQUAL(sequence, ++client.received);
        CHECK_EQUAL(std::stoi(message.text), logs[client.log].messages[sequence]);
        const long bytes = bytes_of(client.log, sequence);
        client.unsent_bytes += bytes;
        client.last_received_at = now;
        if (now >= client.freezes_at) return;
        network_free_at_ = std::max<double>(network_free_at_, now) + double(bytes) / double(workload_.network_bytes_per_us);
        client.socket_free_at =
            std::max(network_free_at_, std::max<double>(client.socket_free_at, now) + double(bytes) / client.bytes_per_us);
        schedule(long(client.socket_free_at) + 1, Kind::sent, index);
        client.last_ack_at = std::max(client.last_ack_at, long(client.socket_free_at) + client.round_trip) + client.work;
        if (client.last_ack_at < client.hangs_at) schedule(client.last_ack_at, Kind::ack, index);
    }

    const long limit;
    long now = 0;
    std::vector<Publish> messages;
    std::vector<LogState> logs;
    std::vector<ClientState> clients;
    std::pmr::deque<Query> queries{&heap::uncounted}; // that wait for a connection

  private:
    enum class Kind { connect, publish, sent, ack, read, tick };
    struct Event {
        Kind kind;
        int index;
    };

    // Events are rounded up to 100 µs, so that they arrive in batches, as on an event loop.
    void schedule(long time, Kind kind, long index) { events_[(time + 99) / 100 * 100].push_back({kind, int(index)}); }

    void add(const Client& client) {
        LogState& log = logs[client.log];
        const long end = long(log.messages.size());
        log.unacknowledged.resize(end);
        for (long i = client.first; i < end; ++i) log.unacknowledged[i] += 1;
        if (client.finishes() && client.first < end) finishers_ += 1;
        schedule(client.connects_at, Kind::connect, long(clients.size()));
        clients.push_back({client});
    }

    void handle(Design& design, Event event) {
        const auto [kind, index] = event;
        if (kind == Kind::tick) {
            design.tick();
            schedule(now + 10 * ms, Kind::tick, 0);
        } else if (kind == Kind::read) {
            std::exchange(running_[index], {})->done();
        } else if (kind == Kind::publish) {
            const Body body = design.body_of(index);
            for (const int log : messages[index].logs) design.append(log, ++logs[log].last, body);
        } else {
            clients[index].is_connected = true;
            if (!std::exchange(clients[index].is_due, true)) due_.push_back(index);
            if (kind == Kind::sent) on_sent(design, index);
            if (kind == Kind::ack) on_ack(design, index);
        }
    }

    void on_sent(Design& design, int index) {
        ClientState& client = clients[index];
        client.unsent_bytes -= bytes_of(client.log, ++client.sent);
        design.on_sent(index);
        if (!client.socket.empty()) client.socket.erase(client.socket.begin());
    }

    void on_ack(Design& design, int index) {
        ClientState& client = clients[index];
        LogState& log = logs[client.log];
        log.unacknowledged[++client.acknowledged] -= 1;
        design.on_ack(index);
        const long old_first = log.first_needed;
        while (log.first_needed <= log.last && log.unacknowledged[log.first_needed] == 0) log.first_needed += 1;
        if (log.first_needed != old_first) design.trim(client.log);
        if (!client.finishes() || client.acknowledged + 1 < long(log.messages.size())) return;
        finished_ += 1;
        result_.mean_seconds += double(now) / second / double(finishers_);
    }

    void end_batch(Design& design) {
        for (; !due_.empty(); due_.pop_front()) {
            clients[due_.front()].is_due = false;
            design.serve(due_.front());
        }
        design.poll();
        for (long i = 0; i < store_connections && !queries.empty(); ++i) {
            if (!running_[i]) start_query(i);
        }
    }

    void start_query(long connection) {
        const Query& query = running_[connection].emplace(std::move(queries.front()));
        queries.pop_front();
        long bytes = 0;
        for (long sequence = query.first; sequence <= query.last; ++sequence) {
            bytes += bytes_of(query.log, sequence);
            if (!query.add(sequence, logs[query.log].messages[sequence])) break;
        }
        const long duration = workload_.store_latency + bytes / workload_.store_bytes_per_us;
        result_.reads += 1;
        if (logs[query.log].is_queue) result_.queue_reads += 1;
        result_.store_seconds += double(duration) / second;
        schedule(now + duration, Kind::read, connection);
    }

    const Workload& workload_;
    std::pmr::map<long, std::pmr::vector<Event>> events_{&heap::uncounted}; // by time
    std::pmr::deque<int> due_{&heap::uncounted};
    std::optional<Query> running_[store_connections];
    double network_free_at_ = 0;
    long finishers_ = 0, finished_ = 0;
    Result result_;
};

template <typename Contender, typename... Settings>
Result simulate(const Workload& workload, Settings... settings) {
    Simulation simulation(workload);
    Contender design(simulation, settings...);
    return simulation.run(design);
}

#endif
