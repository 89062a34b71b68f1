// The baseline "Refs": a queue of references per subscriber, with one copy of each body. It evicts from the longest queues.
#ifndef QUEUECORE_BENCHES_FAN_OUT_REFS_HPP
#define QUEUECORE_BENCHES_FAN_OUT_REFS_HPP

#include "baseline.hpp"

class Refs final : public Baseline {
  public:
    using Baseline::Baseline;

    void append(int log, long sequence, const Body& body) override {
        for (const int c : world_.logs[log].clients) {
            if (world_.clients[c].received + long(queues_[c].size()) + 1 != sequence) continue;
            push(c, body);
            serve(c);
        }
    }

  private:
    Body take(int c, long /*sequence*/) override {
        if (queues_[c].empty()) return nullptr;
        Body body = std::move(queues_[c].front());
        queues_[c].pop_front();
        uncount(c, body);
        return body;
    }

    void start_read(int c) override {
        read(c, world_.logs[world_.clients[c].log].last, [this, c](const std::vector<Body>& rows) {
            for (const Body& body : rows) push(c, body);
            end_wait(c);
            serve(c);
        });
    }

    bool evict() override {
        long highest = 0;
        for (int c = 0; c < int(queues_.size()); ++c) highest = std::max(highest, rank(c));
        for (int c = 0; c < int(queues_.size()); ++c) {
            for (; rank(c) > highest * 7 / 8; queues_[c].pop_back()) uncount(c, queues_[c].back());
        }
        return highest > 0;
    }

    // The queue of a subscriber that has taken nothing for a second counts as 16 times as long.
    long rank(int c) const {
        const auto& client = world_.clients[c];
        return bytes_[c] * (client.is_connected && world_.now < client.last_received_at + second ? 1 : 16);
    }

    void push(int c, const Body& body) {
        memory_.increase(sizeof(Body));
        bytes_[c] += body->memory.bytes();
        queues_[c].push_back(body);
    }

    void uncount(int c, const Body& body) {
        memory_.decrease(sizeof(Body));
        bytes_[c] -= body->memory.bytes();
    }

    std::vector<std::deque<Body>> queues_{world_.clients.size()};
    std::vector<long> bytes_ = std::vector<long>(world_.clients.size());
};

#endif
