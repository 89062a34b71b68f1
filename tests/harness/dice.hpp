// Random choices that are the same on all systems. The distributions of <random> are not.
#ifndef QUEUECORE_TESTS_HARNESS_DICE_HPP
#define QUEUECORE_TESTS_HARNESS_DICE_HPP

#include <cmath>
#include <cstdint>
#include <initializer_list>
#include <random>

// Make one choice in a statement: compilers evaluate arguments and operands in different orders.
template <typename Generator>
class BasicDice {
  public:
    explicit BasicDice(std::uint64_t seed) : engine_(seed) {}

    std::uint64_t below(std::uint64_t end) { return engine_() % end; }
    bool one_in(std::uint64_t cases) { return below(cases) == 0; }
    bool chance(std::uint64_t percent) { return below(100) < percent; }
    std::uint64_t one_of(std::initializer_list<std::uint64_t> values) { return pick(values); }
    template <typename Value>
    Value pick(std::initializer_list<Value> values) {
        return values.begin()[below(values.size())];
    }
    // The time between two independent events, at least 1.
    std::uint64_t exponential(std::uint64_t mean) {
        static_assert(Generator::word_size == 64);
        const double fraction = static_cast<double>((engine_() >> 11) + 1) / 0x1p53;
        return static_cast<std::uint64_t>(-std::log(fraction) * static_cast<double>(mean)) + 1;
    }

  private:
    Generator engine_;
};

using Dice = BasicDice<std::mt19937_64>;

#endif
