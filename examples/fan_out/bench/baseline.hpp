// What the two hand-written baselines share. They serve queues and topics alike, fill the whole limit, and keep one copy
// of a body even if several logs read it from the store.
#ifndef QUEUECORE_BENCHES_FAN_OUT_BASELINE_HPP
#define QUEUECORE_BENCHES_FAN_OUT_BASELINE_HPP

#include "simulation.hpp"

// Once all sockets hold 1/`divisor` of the limit, each is limited to `min_bytes` and one more message.
struct SocketLimit {
    long divisor, min_bytes;
};

class Baseline : public Design {
  public:
    // A page size of 0 reads twice what the subscriber has consumed since its last read.
    Baseline(Simulation& world, long page_bytes, SocketLimit sockets) : world_(world), page_bytes_(page_bytes), sockets_(sockets) {}

    Body body_of(int message) override {
        if (const auto found = alive_.find(message); found != alive_.end()) return found->second.lock();
        const long bytes = world_.messages[message].bytes + overhead_bytes;
        memory_.increase(bytes);
        Body body(new fan_out::Message{world_.text_of(message), memory_.adopt(bytes)}, [this, message](auto* last) {
            alive_.erase(message);
            delete last;
        });
        alive_[message] = body;
        return body;
    }

    void serve(int c) override {
        for (const auto& client = world_.clients[c]; client.credit() > 0 && client.received < world_.logs[client.log].last;) {
            if (client.unsent_bytes > (in_sockets_ < world_.limit / sockets_.divisor ? max_unsent_bytes : sockets_.min_bytes)) return;
            const Body body = take(c, client.received + 1);
            if (!body && !std::exchange(states_[c].is_waiting, true)) line_.push_back(c);
            if (!body) return;
            if (body->sockets++ == 0) in_sockets_ += body->memory.bytes();
            states_[c].consumed_bytes += body->memory.bytes();
            states_[c].in_flight.push_back(client.received + 1);
            world_.send(c, client.received + 1, body);
        }
    }

    void on_sent(int c) override {
        const Body& body = world_.clients[c].socket.front();
        if (--body->sockets == 0) in_sockets_ -= body->memory.bytes();
    }
    void on_ack(int c) override { states_[c].in_flight.pop_back(); }
    void poll() override {
        for (; reads_ < store_connections && !line_.empty(); line_.pop_front()) start_read(line_.front());
        while (memory_.bytes() > std::max(world_.limit, in_sockets_ + world_.limit / 16) && evict()) {}
    }

  protected:
    virtual Body take(int client, long sequence) = 0;
    virtual void start_read(int client) = 0;
    virtual bool evict() = 0;

    void end_wait(int c) { states_[c].is_waiting = false; }

    // Reads from the client's position. Returns where the read will end, which a real broker could only estimate.
    long read(int c, long last, const std::function<void(const std::vector<Body>&)>& on_rows) {
        const int log = world_.clients[c].log;
        const long first = world_.clients[c].received + 1, consumed = std::exchange(states_[c].consumed_bytes, 0);
        const long wanted = std::min({page_bytes_ > 0 ? page_bytes_ : std::max(2 * consumed, 16 * KiB), world_.limit / 8, MiB});
        long end = first, bytes = 0;
        while (end <= last && bytes < wanted) bytes += world_.bytes_of(log, end++) + overhead_bytes;
        reads_ += 1;
        memory_.increase(bytes);
        const auto rows = std::make_shared<std::vector<Body>>();
        const auto add = [this, rows](long /*sequence*/, int message) {
            memory_.decrease(world_.messages[message].bytes + overhead_bytes);
            rows->push_back(body_of(message));
            return true;
        };
        const auto done = [this, rows, on_rows] {
            reads_ -= 1;
            on_rows(*rows);
        };
        world_.queries.push_back({log, first, end - 1, add, done});
        return end - 1;
    }

    Simulation& world_;
    queuecore::Usage memory_{0}; // it only counts

  private:
    static constexpr long overhead_bytes = 224;

    struct State {
        std::vector<long> in_flight; // only its memory matters
        long consumed_bytes = 0;
        bool is_waiting = false;
    };

    const long page_bytes_;
    const SocketLimit sockets_;
    long reads_ = 0, in_sockets_ = 0;
    std::map<int, std::weak_ptr<const fan_out::Message>> alive_;
    std::deque<int> line_;
    std::vector<State> states_{world_.clients.size()};
};

// Returns the result of the settings that need the least store time for this workload, chosen with hindsight.
template <typename Contender>
Result simulate_best(const Workload& workload) {
    std::optional<Result> best;
    double fewest_reads = INFINITY;
    for (const SocketLimit sockets : {SocketLimit{4, 0}, SocketLimit{16, 4 * KiB}}) {
        for (const long page_kib : {0, 16, 64, 256, 1'024}) {
            const Result result = simulate<Contender>(workload, page_kib * KiB, sockets);
            if (result.reads == 0) return result;
            if (!best || result.store_seconds < best->store_seconds) best = result;
            best->fewest_reads = fewest_reads = std::min(fewest_reads, result.reads);
        }
    }
    return *best;
}

#endif
