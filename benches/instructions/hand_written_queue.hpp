// The baseline of checklist.cpp: what a broker would write without the library.
#pragma once

#include "../../tests/harness/check.h"
#include <queuecore.h>

#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <unordered_map>
#include <utility>
#include <vector>

constexpr std::uint64_t memory_limit = 1 << 30, other_memory = memory_limit / 10;
constexpr std::uint32_t message_bytes = 1024;

// Each queue has a deque and a map of its messages in flight, and all share a ready list and an atomic counter. It waits
// for commits, which must come in order, but has no quotas, evictions or cross-thread wake-up. It tests for a full memory
// and for a backlog as a real one would, but the benchmark reaches neither, so there is no code to handle them.
//
// The calls are not inlined, because a broker would make them from different event handlers.
template <typename Queue>
class HandWritten {
  public:
    void add(Queue& queue) {
        queue.id = states_.size();
        states_.emplace_back(std::make_unique<State>())->queue = &queue;
    }

    [[gnu::noinline]] void push(std::uint64_t id, std::uint64_t sequence) {
        State& state = *states_.at(id);
        CHECK(state.first_uncached == sequence && used_ < memory_limit / 10 * 9);
        used_ += message_bytes;
        state.cache.push_back({sequence, sequence, message_bytes, 0});
        state.first_uncached = sequence + 1;
    }

    [[gnu::noinline]] void committed(std::uint64_t id, std::uint64_t sequence) {
        State& state = *states_.at(id);
        state.last_committed = sequence;
        if (!std::exchange(state.is_ready, true)) ready_.push_back(&state);
    }

    [[gnu::noinline]] Queue* next_ready() {
        if (ready_.empty()) return nullptr;
        State* const state = ready_.front();
        ready_.pop_front();
        state->is_ready = false;
        return state->queue;
    }

    [[gnu::noinline]] void pull(Queue& queue, std::uint64_t credit) {
        State& state = *states_.at(queue.id);
        for (; credit > 0 && !state.cache.empty() && state.cache.front().sequence <= state.last_committed; --credit) {
            state.in_flight.emplace(state.cache.front().sequence, state.cache.front());
            queue.in_flight.push_back(state.cache.front().sequence);
            state.cache.pop_front();
        }
        CHECK(state.first_uncached > state.last_committed);
    }

    [[gnu::noinline]] void sent(std::uint64_t /*id*/, std::uint64_t /*sequence*/) { CHECK(used_ < memory_limit / 2); }

    [[gnu::noinline]] void ack(std::uint64_t id, std::uint64_t sequence) {
        auto& in_flight = states_.at(id)->in_flight;
        const auto found = in_flight.find(sequence);
        CHECK(found != in_flight.end());
        used_ -= found->second.size_bytes;
        in_flight.erase(found);
    }

    void tick() {}

  private:
    struct State {
        Queue* queue = nullptr;
        std::uint64_t last_committed = 0, first_uncached = 1;
        bool is_ready = false;
        std::deque<qc_message> cache;
        std::unordered_map<std::uint64_t, qc_message> in_flight;
    };

    std::atomic<std::uint64_t> used_{other_memory};
    std::vector<std::unique_ptr<State>> states_;
    std::deque<State*> ready_;
};
