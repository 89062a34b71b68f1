// What a request costs while many others wait at a full broker. They are made at a queue below it, and differ in size.
#include "spread.hpp"
#include <queuecore.hpp>

#include <array>
#include <random>

namespace {

using Clock = std::chrono::steady_clock;

template <typename Work>
double microseconds_each(std::size_t count, Work work) {
    const auto start = Clock::now();
    for (std::size_t i = 0; i < count; ++i) {
        if (work(i) != QC_OK) std::abort();
    }
    return std::chrono::duration<double, std::micro>(Clock::now() - start).count() / static_cast<double>(count);
}

std::array<double, 4> run(std::size_t waiters) {
    constexpr std::uint64_t limit = 1 << 30;
    constexpr std::size_t singles = 1000;
    queuecore::Usage broker(limit);
    const queuecore::Usage queue(0, &broker);
    broker.increase(limit);
    std::mt19937 random(std::random_device{}());
    std::size_t served = 0;
    const auto count = [](void* number, qc_status) { ++*static_cast<std::size_t*>(number); };
    std::vector<std::uint64_t> tickets(waiters + 2 * singles);
    const double ask = microseconds_each(tickets.size(), [&](std::size_t i) {
        return qc_usage_reserve_async(queue.c_ptr(), 512 + random() % 1024, count, &served, &tickets[i]);
    });
    std::shuffle(tickets.begin(), tickets.end(), random);
    const double cancel = microseconds_each(singles, [&](std::size_t i) { return qc_usage_cancel(queue.c_ptr(), tickets[i]); });
    const double one = microseconds_each(singles, [&](std::size_t) { return qc_usage_decrease(broker.c_ptr(), 1024); });
    served = 0;
    const double all = microseconds_each(1, [&](std::size_t) { return qc_usage_decrease(broker.c_ptr(), limit); });
    return {ask, cancel, one, all / static_cast<double>(served)};
}

} // namespace

int main() {
    std::printf("\nmicroseconds per waiter\n%7s %23s %23s %23s %23s\n", "waiters", "reserve_async", "cancel any", "serve one", "serve all");
    for (const std::size_t waiters : {10'000, 100'000}) {
        std::array<std::vector<double>, 4> columns;
        for (int round = 0; round < 5; ++round) {
            const auto result = run(waiters);
            for (std::size_t i = 0; i < result.size(); ++i) columns[i].push_back(result[i]);
        }
        std::printf("%7zu", waiters);
        for (const auto& column : columns) print_spread(column);
        std::puts("");
    }
}
