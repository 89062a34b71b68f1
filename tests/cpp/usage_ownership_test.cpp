// queuecore::Usage: reservations that give themselves back, moves, and host code that uses the tracker which runs it.
#include "../check.h"
#include <queuecore.hpp>

using namespace std::chrono_literals;
using queuecore::Reservation;
using queuecore::Usage;

namespace {

void a_reservation_gives_itself_back() {
    Usage usage(100);
    try {
        const Reservation reservation = usage.acquire(60);
        CHECK(reservation && reservation.bytes() == 60 && usage.bytes() == 60);
        CHECK(usage.is_below(61) && !usage.is_below(60) && !usage.is_below(-1));
        CHECK(usage.try_acquire(60).status() == QC_ERR_FULL && usage.acquire(60, 1ms).status() == QC_ERR_TIMEOUT);
        throw std::runtime_error("insert");
    } catch (const std::runtime_error&) {
        CHECK(usage.bytes() == 0);
    }
    Reservation first = usage.try_acquire(10), second = usage.try_acquire(20);
    first = std::move(second);
    CHECK(usage.bytes() == 20 && first.detach() == 20 && !first);
    first = usage.adopt(20);
    const Usage moved = std::move(usage);
    first.release();
    first.release();
    CHECK(moved.bytes() == 0 && !Reservation());
}

template <typename Object>
void move_to(Object& target, Object& source) {
    target = std::move(source);
}

void moves_lose_nothing() {
    Usage usage(100);
    Reservation all = usage.acquire(100);
    move_to(usage, usage);
    move_to(all, all);
    CHECK(usage.bytes() == 100 && all.bytes() == 100);

    auto request = usage.reserve_async(1, [](qc_status) { CHECK(false); });
    auto other = request;
    move_to(other, request);
    CHECK(!usage.cancel(request) && usage.cancel(other));
}

void the_allocator_may_count_into_its_tracker() {
    static qc_usage* counted = nullptr;
    qc_usage_options options{};
    options.limit_bytes = 10'000;
    options.allocator.alloc = [](void*, std::size_t size, std::size_t align) {
        if (counted != nullptr) CHECK(qc_usage_increase(counted, size) == QC_OK && qc_usage_start(counted) == QC_OK);
        return aligned_alloc(align, size);
    };
    options.allocator.free = [](void*, void* block, std::size_t size, std::size_t) {
        if (counted != nullptr) CHECK(qc_usage_decrease(counted, size) == QC_OK && qc_usage_start(counted) == QC_OK);
        free(block);
    };
    Usage usage(options);
    counted = usage.c_ptr();
    int calls = 0;
    const auto count = [&](qc_status) { ++calls; };
    usage.listen([](int, int) {});
    usage.increase(10'000);
    usage.reserve_async(100, count);
    usage.notify_below(50, count);
    CHECK(usage.cancel(usage.reserve_async(100, count)));
    CHECK(usage.reserve(1, 1ms) == QC_ERR_TIMEOUT && usage.reserve(20'000) == QC_ERR_FULL);
    usage.tick();
    usage.decrease(10'000);
    usage.listen(nullptr);
    CHECK(calls == 2 && usage.bytes() == 100);
    counted = nullptr;
}

void a_request_without_memory_changes_nothing() {
    static int allocations_left = 100;
    qc_usage_options options{};
    options.allocator.alloc = [](void*, std::size_t size, std::size_t align) {
        return allocations_left-- > 0 ? aligned_alloc(align, size) : nullptr;
    };
    options.allocator.free = [](void*, void* block, std::size_t, std::size_t) { free(block); };
    Usage broker(1);
    options.parent = broker.c_ptr();
    const Usage queue(options);
    broker.increase(1);
    for (int allowed = 0;; ++allowed) {
        allocations_left = allowed;
        std::uint64_t ticket = 0;
        const qc_status status = qc_usage_reserve_async(queue.c_ptr(), 1, [](void*, qc_status) {}, nullptr, &ticket);
        if (status == QC_OK) break;
        CHECK(status == QC_ERR_NO_MEMORY && ticket == 0 && queue.stats().waiting + queue.stats().waits == 0);
    }
    CHECK(broker.stats().waiting == 1);
}

} // namespace

int main() {
    a_reservation_gives_itself_back();
    moves_lose_nothing();
    the_allocator_may_count_into_its_tracker();
    a_request_without_memory_changes_nothing();
}
