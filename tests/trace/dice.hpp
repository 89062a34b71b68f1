// Random choices that are the same on all systems. The distributions of <random> are not.
#ifndef QUEUECORE_TESTS_TRACE_DICE_HPP
#define QUEUECORE_TESTS_TRACE_DICE_HPP

#include <cstdint>
#include <initializer_list>
#include <random>

// Make one choice in a statement: compilers evaluate arguments and operands in different orders.
class Dice {
  public:
    explicit Dice(std::uint64_t seed) : engine_(seed) {}

    std::uint64_t below(std::uint64_t end) { return engine_() % end; }
    bool one_in(std::uint64_t cases) { return below(cases) == 0; }
    std::uint64_t one_of(std::initializer_list<std::uint64_t> values) { return values.begin()[below(values.size())]; }

  private:
    std::mt19937_64 engine_;
};

#endif
