// Tests queuecore::Usage with reservations that release their bytes automatically, with moves, and with callbacks that
// use the tracker that invokes them.
#include "../harness/check.h"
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

// Returns the status of the error, or QC_OK.
qc_status merge(Reservation& target, Reservation& source) {
    try {
        target.merge(std::move(source));
        return QC_OK;
    } catch (const queuecore::Error& error) {
        return error.status();
    }
}

void resizing_keeps_the_count_exact() {
    Usage usage(100);
    Reservation whole = usage.acquire(100);
    whole.shrink_to(101);
    CHECK_EQUAL(whole.bytes(), 100);
    whole.shrink_to(80);
    Reservation part = whole.split(30);
    CHECK_EQUAL(part.bytes(), 30);
    CHECK_EQUAL(whole.bytes(), 50);
    CHECK_EQUAL(usage.bytes(), 80);
    CHECK_EQUAL(merge(whole, part), QC_OK);
    CHECK(!part);
    CHECK_EQUAL(whole.bytes(), 80);
    CHECK_EQUAL(usage.bytes(), 80);
    whole.shrink_to(0);
    CHECK(whole.split(0));
    CHECK_EQUAL(usage.bytes(), 0);
}

void a_failed_split_or_merge_loses_nothing() {
    Usage parent(100), child(0, &parent);
    Reservation held = parent.acquire(60), foreign = child.acquire(10), refused = parent.try_acquire(60);
    CHECK(!held.split(61));
    CHECK_EQUAL(held.split(61).status(), QC_ERR_INVALID);
    CHECK_EQUAL(merge(held, foreign), QC_ERR_MISUSE);
    CHECK_EQUAL(merge(held, refused), QC_ERR_MISUSE);
    CHECK_EQUAL(held.bytes(), 60);
    CHECK_EQUAL(foreign.bytes(), 10);
    CHECK_EQUAL(parent.bytes(), 70);
}

void a_merged_reservation_is_never_too_large_to_release() {
    constexpr std::uint64_t largest = std::uint64_t{1} << 56U;
    Usage usage(0);
    usage.increase(largest);
    usage.increase(1);
    Reservation huge = usage.adopt(largest - 1), fits = usage.adopt(1), excess = usage.adopt(1);
    CHECK_EQUAL(merge(huge, fits), QC_OK);
    CHECK_EQUAL(merge(huge, excess), QC_ERR_INVALID);
    huge.release();
    CHECK_EQUAL(usage.bytes(), 1);
}

void empty_reservations_and_self_merges_lose_nothing() {
    Usage usage(100);
    Reservation held = usage.acquire(60), refused = usage.try_acquire(60), empty;
    empty.shrink_to(0);
    CHECK_EQUAL(empty.split(0).status(), QC_ERR_INVALID);
    CHECK_EQUAL(merge(held, empty), QC_OK);
    CHECK_EQUAL(merge(held, held), QC_OK);
    CHECK_EQUAL(merge(refused, held), QC_OK);
    CHECK_EQUAL(refused.status(), QC_OK);
    refused.release();
    CHECK_EQUAL(usage.bytes(), 0);
}

void split_and_merged_reservations_keep_a_shared_tracker_alive() {
    auto usage = Usage::shared(100);
    const std::weak_ptr<Usage> observer = usage;
    Reservation part = usage->acquire(60).split(20), total;
    usage.reset();
    CHECK_EQUAL(merge(total, part), QC_OK);
    CHECK_EQUAL(observer.use_count(), 1);
    total.release();
    CHECK(observer.expired());
}

void a_callback_may_destroy_the_reservation_that_shrinks() {
    auto usage = Usage::shared(100);
    auto held = std::make_unique<Reservation>(usage->acquire(100));
    usage->notify_below(50, [&](qc_status status) {
        CHECK_EQUAL(status, QC_OK);
        CHECK_EQUAL(held->bytes(), 10);
        held.reset();
    });
    usage.reset();
    held->shrink_to(10);
    CHECK(!held);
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
    resizing_keeps_the_count_exact();
    a_failed_split_or_merge_loses_nothing();
    a_merged_reservation_is_never_too_large_to_release();
    empty_reservations_and_self_merges_lose_nothing();
    split_and_merged_reservations_keep_a_shared_tracker_alive();
    a_callback_may_destroy_the_reservation_that_shrinks();
    the_allocator_may_count_into_its_tracker();
    a_request_without_memory_changes_nothing();
}
