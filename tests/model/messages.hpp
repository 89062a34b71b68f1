// The sizes of a queue's messages, and lists of their sequences.
#ifndef QUEUECORE_TESTS_TRACE_MESSAGES_HPP
#define QUEUECORE_TESTS_TRACE_MESSAGES_HPP

#include "../harness/dice.hpp"

#include <algorithm>
#include <deque>

// Most sizes are near `usual_size`, and a few are up to 30 times as large.
inline std::uint32_t random_size(Dice& dice, std::uint64_t usual_size) {
    if (dice.one_in(40)) return static_cast<std::uint32_t>(usual_size * (1 + dice.below(30)));
    return static_cast<std::uint32_t>(1 + usual_size / 2 + dice.below(usual_size));
}

using Sequences = std::deque<std::uint64_t>;

inline bool contains(const Sequences& sequences, std::uint64_t sequence) {
    return std::find(sequences.begin(), sequences.end(), sequence) != sequences.end();
}

// Takes out the oldest sequence, or a random one in one of `cases` calls.
inline std::uint64_t take_one(Dice& dice, Sequences& sequences, std::uint64_t cases) {
    const auto chosen = sequences.begin() + static_cast<long>(dice.one_in(cases) ? dice.below(sequences.size()) : 0);
    const std::uint64_t sequence = *chosen;
    sequences.erase(chosen);
    return sequence;
}

#endif
