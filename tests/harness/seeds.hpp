// The seeds that a command line or the environment asks for.
#ifndef QUEUECORE_TESTS_HARNESS_SEEDS_HPP
#define QUEUECORE_TESTS_HARNESS_SEEDS_HPP

#include <charconv>
#include <cstdint>
#include <cstdlib>
#include <iostream>
#include <ranges>
#include <string_view>

// Ends the program if the argument is not a number from `min` on.
inline std::uint64_t parse_number(std::string_view argument, std::string_view name = "the argument", std::uint64_t min = 0) {
    std::uint64_t number = 0;
    const char* end = argument.data() + argument.size();
    const auto parsed = std::from_chars(argument.data(), end, number);
    if (parsed.ec == std::errc() && parsed.ptr == end && number >= min) return number;
    std::cerr << name << " '" << argument << "' is not a number from " << min << '\n';
    std::exit(2);
}

inline bool is_full_scale() {
    const char* scale = std::getenv("TEST_SCALE");
    return scale != nullptr && std::string_view(scale) == "full";
}

// Returns the seeds of a seeded test: `full_count` of them with TEST_SCALE=full, and otherwise `sample_count`. SEEDS
// overrides the count, and FIRST_SEED the first seed.
inline auto seeds(std::uint64_t sample_count, std::uint64_t full_count, std::uint64_t first = 0) {
    std::uint64_t count = is_full_scale() ? full_count : sample_count;
    if (const char* text = std::getenv("SEEDS")) count = parse_number(text, "SEEDS", 1);
    if (const char* text = std::getenv("FIRST_SEED")) first = parse_number(text, "FIRST_SEED");
    return std::views::iota(first, first + count);
}

// Calls `play` with each seed of the arguments FIRST_SEED and COUNT.
template <typename Play>
void for_each_seed(std::string_view first_seed, std::string_view count, const Play& play) {
    const std::uint64_t first = parse_number(first_seed);
    const std::uint64_t end = first + parse_number(count);
    for (std::uint64_t seed = first; seed < end; ++seed) play(seed);
}

#endif
