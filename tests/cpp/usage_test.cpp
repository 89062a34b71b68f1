// Tests the callbacks of queuecore::Usage, and the outcomes that it returns instead of throwing.
#include "../harness/check.h"
#include <queuecore.hpp>

#include <memory>
#include <thread>

using namespace std::chrono_literals;
using queuecore::Usage;

namespace {

void counts_for_its_parent() {
    auto broker = std::make_unique<Usage>(1000);
    Usage queue(0, broker.get());
    CHECK(queue.try_reserve(600) && !queue.try_reserve(600));
    CHECK(broker->bytes() == 600 && broker->percent() == 60);
    queue.increase(400);
    CHECK(queue.is_full() && broker->stats().bytes == 1000);
    broker.reset(); // the child keeps it alive
    CHECK(queue.is_full() && !queue.try_reserve(1));
    queue.decrease(1000);
    CHECK(!queue.is_full() && queue.try_reserve(1));
}

void waits_end_with_a_value() {
    Usage usage(100);
    CHECK(usage.reserve(100) == QC_OK);
    CHECK(usage.reserve(1, 1ms) == QC_ERR_TIMEOUT && usage.wait_for_space(1ms) == QC_ERR_TIMEOUT);
    CHECK(usage.reserve(1, -1ns) == QC_ERR_TIMEOUT); // The deadline has passed.
    CHECK(usage.reserve(101) == QC_ERR_FULL);
    std::thread waiting([&] { CHECK(usage.reserve(1, std::chrono::hours::max()) == QC_ERR_STOPPED); });
    usage.stop();
    waiting.join();
    CHECK(usage.wait_for_space() == QC_ERR_STOPPED);
    usage.start();
    std::thread second([&] { CHECK(usage.reserve(50) == QC_OK); });
    usage.decrease(60);
    second.join();
    CHECK(usage.bytes() == 90);
}

void requests_are_answered_once_or_cancelled() {
    Usage usage(100);
    usage.increase(100);
    int answered = 0;
    const auto count = [&](qc_status status) {
        CHECK(status == QC_OK);
        ++answered;
    };
    const auto first = usage.reserve_async(10, count);
    const auto second = usage.reserve_async(10, count);
    const auto below = usage.notify_below(50, count);
    CHECK(usage.cancel(second) && !usage.cancel(second));
    usage.decrease(20);
    CHECK(answered == 1 && !usage.cancel(first) && usage.bytes() == 90);
    usage.decrease(50);
    CHECK(answered == 2 && !usage.cancel(below));
}

void the_listener_gets_the_last_percentage() {
    Usage usage(100);
    int last = 0;
    usage.listen([&](int old_percent, int new_percent) {
        CHECK(old_percent == last);
        last = new_percent;
        if (new_percent == 100) usage.listen(nullptr); // replaces itself
    });
    usage.increase(30);
    CHECK(last == 30);
    usage.increase(70);
    usage.decrease(10);
    CHECK(last == 100);

    Usage other(10);
    other.listen([](int, int) {});
    other = std::move(usage);
    CHECK(other.bytes() == 90);
}

template <typename Call>
bool is_misuse(Call call) {
    try {
        call();
    } catch (const queuecore::Error& error) {
        return error.status() == QC_ERR_MISUSE;
    }
    return false;
}

void the_limit_can_be_read() {
    Usage broker(100);
    CHECK(broker.limit() == 100 && Usage(0, &broker).limit() == 0);
    broker.set_limit(1ULL << 40);
    CHECK(broker.limit() == 1ULL << 40);
}

void wrong_use_is_an_exception() {
    Usage moved(100);
    const Usage usage = std::move(moved);
    CHECK(is_misuse([&] { moved.increase(1); }));
    CHECK(is_misuse([&] { const Usage child(0, &moved); }));
    Usage full(1);
    full.increase(1);
    CHECK(is_misuse([&] { full.reserve_async(1, nullptr); }));
}

} // namespace

int main() {
    counts_for_its_parent();
    waits_end_with_a_value();
    requests_are_answered_once_or_cancelled();
    the_listener_gets_the_last_percentage();
    the_limit_can_be_read();
    wrong_use_is_an_exception();
    return 0;
}
