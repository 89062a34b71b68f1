// Units of size and time.
#ifndef QUEUECORE_TESTS_HARNESS_UNITS_HPP
#define QUEUECORE_TESTS_HARNESS_UNITS_HPP

#include <cstdint>

using Count = std::uint64_t;

using Bytes = std::uint64_t;
constexpr Bytes KiB = 1024;
constexpr Bytes MiB = 1024 * KiB;

using Nanoseconds = std::uint64_t;
constexpr Nanoseconds microsecond = 1'000;
constexpr Nanoseconds millisecond = 1'000 * microsecond;
constexpr Nanoseconds second = 1'000 * millisecond;

#endif
