// Correct programs whose threads are ordered by a tracker alone. ThreadSanitizer must report nothing.
#include "../harness/test_case.hpp"
#include <queuecore.hpp>

#include <thread>

namespace {

constexpr int rounds = 2000;

template <typename Work>
void on_four_threads(Work work) {
    std::vector<std::thread> threads(4);
    for (auto& thread : threads) {
        thread = std::thread([&] {
            for (int i = 0; i < rounds; ++i) work(i);
        });
    }
    for (auto& thread : threads) thread.join();
}

// The callback frees the memory of its own ticket, on any thread.
TEST_CASE("requests_pass_between_threads") {
    struct Send {
        qc_usage* usage;
        std::uint64_t ticket = UINT64_MAX;
    };
    queuecore::Usage broker(100);
    queuecore::Usage queue(0, &broker);
    const auto done = [](void* context, qc_status status) {
        const std::unique_ptr<Send> send(static_cast<Send*>(context));
        CHECK(status == QC_OK && send->ticket != UINT64_MAX && qc_usage_decrease(send->usage, 60) == QC_OK);
    };
    on_four_threads([&](int) {
        broker.increase(50);
        auto* send = new Send{queue.c_ptr()};
        CHECK(qc_usage_reserve_async(queue.c_ptr(), 60, done, send, &send->ticket) == QC_OK);
        broker.decrease(50);
    });
    CHECK(broker.bytes() == 0);
}

TEST_CASE("the_whole_limit_works_like_a_lock") {
    queuecore::Usage usage(1);
    int guarded = 0, reports = 0;
    usage.listen([&](int, int) { ++reports; });
    on_four_threads([&](int round) {
        if (round % 2 == 0) {
            const auto reservation = usage.acquire(1);
            ++guarded;
        } else {
            usage.reserve_async(1, [&](qc_status) {
                ++guarded;
                usage.decrease(1);
            });
        }
    });
    CHECK(guarded == 4 * rounds && reports > 0);
}

TEST_CASE("a_cancel_comes_after_the_callback") {
    queuecore::Usage broker(100);
    on_four_threads([&](int) {
        queuecore::Usage queue(0, &broker);
        bool was_called = false;
        const auto request = queue.reserve_async(60, [&](qc_status) { was_called = true; });
        const bool is_cancelled = queue.cancel(request);
        CHECK(is_cancelled != was_called);
    });
    CHECK(broker.bytes() == 0);
}

} // namespace
