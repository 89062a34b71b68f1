// queuecore::Usage: a request of any size is admitted while a byte is free.
#include "../harness/check.h"
#include <queuecore.hpp>

#include <array>
#include <atomic>
#include <thread>

using namespace std::chrono_literals;
using queuecore::Usage;

namespace {

void waiting_requests_are_admitted_in_order() {
    Usage broker(100), queue(1000, &broker);
    CHECK(queue.try_admit(99) && queue.try_admit(500) && !queue.try_admit(1) && queue.bytes() == 599);
    CHECK(queue.admit(1, 1ms) == QC_ERR_TIMEOUT);
    int admitted = 0;
    for (const int bytes : {2000, 1}) queue.admit_async(bytes, [&](qc_status status) { admitted += status == QC_OK ? 1 : 9; });
    broker.set_limit(50);
    queue.decrease(549);
    CHECK(admitted == 0);
    queue.decrease(1);
    CHECK(admitted == 1 && broker.bytes() == 2049);
    queue.decrease(2000);
    CHECK(admitted == 2 && broker.bytes() == 50);
}

void only_one_request_exceeds_the_limit() {
    Usage broker(100);
    std::atomic<int> inside = 0;
    std::array<std::thread, 4> threads;
    for (auto& thread : threads) {
        thread = std::thread([&] {
            Usage queue(0, &broker);
            for (int i = 0; i < 20'000; ++i) {
                CHECK(queue.admit(500) == QC_OK && ++inside == 1 && broker.bytes() == 500);
                --inside;
                queue.decrease(500);
            }
            CHECK(queue.bytes() == 0);
        });
    }
    for (auto& thread : threads) thread.join();
}

} // namespace

int main() {
    waiting_requests_are_admitted_in_order();
    only_one_request_exceeds_the_limit();
}
