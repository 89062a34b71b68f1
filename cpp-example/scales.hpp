// How each kind of figure is shown and compared. The summary and the conclusions share these, so they cannot disagree.
#pragma once

#include "output/text.hpp"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <optional>

enum class Order : std::uint8_t { less, same, more };

struct Scale {
    const char* unit;
    int decimals;
    double noise;      // figures are the same if they differ by at most this part of the larger one
    double negligible; // or if both are below this
    const char *less, *same, *more;

    std::string text(double value) const { return with_commas(value, decimals) + unit; }

    Order order(double ours, double theirs) const {
        const double larger = std::max(ours, theirs);
        if (text(ours) == text(theirs) || std::abs(ours - theirs) <= noise * larger || larger < negligible) return Order::same;
        return ours < theirs ? Order::less : Order::more;
    }

    // The same, but empty if the order could change when the ratio is wrong by this factor.
    std::optional<Order> order_despite(double ratio_error, double ours, double theirs) const {
        const Order lowest = order(ours / ratio_error, theirs), highest = order(ours, theirs / ratio_error);
        return lowest == highest ? std::optional(lowest) : std::nullopt;
    }

    std::string words(Order order) const { return order == Order::less ? less : order == Order::same ? same : more; }
};

namespace scales {

inline constexpr double noise_of_times = 0.1;
inline constexpr Scale memory{" MB", 1, 0, 1, "less than", "about as much as", "more than"};
inline constexpr Scale pauses{" ms", 1, noise_of_times, 1, "less than", "about as long as", "longer than"};
inline constexpr Scale percent{" %", 0, 0, 0, "less than", "about as much as", "more than"};
inline constexpr Scale count{"", 0, 0, 0, "fewer than", "as many as", "more than"};
inline constexpr Scale millions{" M", 1, noise_of_times, 0, "slower than", "about as fast as", "faster than"};
inline constexpr Scale throughput{"", 0, noise_of_times, 0, "slower than", "about as fast as", "faster than"};

} // namespace scales
