// What all parts of one simulated broker share: its seed, its time, and the record of what it has observed.
#pragma once

#include "../harness/check.h"
#include "../harness/dice.hpp"
#include "../harness/field.hpp"
#include "../harness/units.hpp"
#include <queuecore.h>

#include <iostream>
#include <string_view>

using Sequence = std::uint64_t;
using Steps = std::uint64_t; // of simulated time. In most brokers, each step has one tick.
constexpr std::uint64_t unlimited = UINT64_MAX;

inline void require(bool holds, const char* harm) {
    if (holds) return;
    std::cerr << harm << '\n';
    std::abort();
}

inline void require_ok(qc_status status) {
    if (status != QC_OK) require(false, qc_last_error());
}

template <typename Struct>
Struct sized() {
    Struct zeroed{};
    zeroed.struct_size = sizeof zeroed;
    return zeroed;
}

// How often things have happened, so that a test can judge the outcome and assert that its path has run.
struct Totals {
    Count deliveries = 0, redeliveries = 0, reads = 0, failed_reads = 0, invalid_pages = 0, expired = 0, purged = 0;
    Count released = 0;     // bodies of messages in flight
    Count removed_sent = 0; // messages that were removed while the group had their sent body
    Count late_sent = 0;    // socket writes that completed when their message was not in flight
    Count oversized = 0;    // deliveries of more than half of the broker's limit
    Count wake_ups = 0, granted_requests = 0, checks_near_limit = 0, hangs = 0;
    Count missing_errors = 0, skips = 0, missing_at_end = 0, lost = 0, late = 0;
};

// Everything that a broker can observe, in order: results, reads, discards, callbacks and statistics.
class Trace {
  public:
    explicit Trace(bool prints) : prints_(prints) {}

    void add(std::string_view event, std::initializer_list<Field> fields) {
        for (const char letter : event) mix(static_cast<unsigned char>(letter));
        for (const Field& field : fields) mix(field.value);
        if (!prints_) return;
        std::cout << event;
        for (const Field& field : fields) std::cout << ' ' << field;
        std::cout << '\n';
    }

    std::uint64_t digest() const { return digest_; }

  private:
    // Both steps can be undone, so one changed number always changes the digest.
    void mix(std::uint64_t number) {
        digest_ = (digest_ ^ number) * 0x9e3779b97f4a7c15;
        digest_ ^= digest_ >> 32;
    }

    const bool prints_;
    std::uint64_t digest_ = 0;
};

struct World {
    void note(std::string_view event, std::initializer_list<Field> fields) const {
        if (trace != nullptr) trace->add(event, fields);
    }

    std::uint64_t seed;
    Totals& totals;
    Trace* trace = nullptr;
    Dice dice{seed};
    Steps now = 0;
    Steps last_progress = 0;
    bool is_draining = false;
    bool has_stopped_tracker = false;
    bool excuses_rereads = true; // see Oracle::excuse_reread
    // Events name things by these numbers, because the library's IDs depend on the brokers that have run before.
    int next_number = 0;
    std::uint64_t next_body = 1;
};
