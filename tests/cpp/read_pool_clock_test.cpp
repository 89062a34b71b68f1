// Setting the wall clock back must not suspend the timeouts and backoffs of a ReadPool.
//
// Before glibc 2.30, std::condition_variable converts every deadline to wall-clock time. This program selects that code
// in libstdc++, and reads a wall clock that is an hour ahead of the kernel's, as if the clock had been set back at the
// start of each wait. A wait on the wall clock therefore hangs until the test's timeout.
#include <cstddef> // defines the macro
#undef _GLIBCXX_USE_PTHREAD_COND_CLOCKWAIT

#include "../harness/pool_host.hpp"

#include <ctime>
#include <sys/syscall.h>
#include <unistd.h>

namespace {

using namespace std::chrono_literals;

constexpr auto never = std::chrono::milliseconds::max();
constexpr std::time_t step_seconds = 3600;

std::atomic<std::uint64_t> monotonic_clock_reads{0};

void fail(Page& /*page*/, std::size_t /*worker*/) { throw DiskError(); }

void the_standard_library_reads_the_simulated_clocks() {
    timespec of_kernel{};
    CHECK_EQUAL(syscall(SYS_clock_gettime, CLOCK_REALTIME, &of_kernel), 0);
    const std::time_t of_library = std::chrono::system_clock::to_time_t(std::chrono::system_clock::now());
    CHECK_AT_MOST(step_seconds / 2, of_library - of_kernel.tv_sec);

    const std::uint64_t reads_before = monotonic_clock_reads;
    static_cast<void>(std::chrono::steady_clock::now());
    CHECK_EQUAL(monotonic_clock_reads, reads_before + 1);
}

void a_hung_query_times_out_and_is_cancelled_repeatedly() {
    std::atomic<int> cancellations{0};
    const ReadPool pool(1, 20ms, [&](std::size_t /*worker*/) { cancellations += 1; });
    PoolHost host;
    host.add(pool, [&](Page& /*page*/, std::size_t /*worker*/) { wait_until([&] { return cancellations >= 2; }); });
    wait_until([&] { return cancellations >= 2; });
    CHECK_EQUAL(pool.stats().timeouts, 1);
}

// Backoff begins with the second failure in a row.
void a_failing_queue_is_retried_after_its_backoff() {
    const ReadPool pool(1, never);
    PoolHost host;
    const auto queue = host.add(pool, fail);
    host.run_until([&] { return queue->disk_errors >= 4; });
}

// No queue is retried here, so only the worker backs off.
void a_failing_worker_resumes_after_its_backoff() {
    const ReadPool pool(1, never);
    PoolHost host;
    for (int i = 0; i < 4; ++i) host.add(pool, fail);
    wait_until([&] { return pool.stats().failures == 4; });
}

// A monotonic deadline that is mistaken for wall-clock time has always passed, so the tests above would not notice.
void an_idle_pool_does_not_spin() {
    const std::uint64_t reads_before = monotonic_clock_reads;
    const ReadPool pool(1, never);
    std::this_thread::sleep_for(100ms);
    CHECK_AT_MOST(monotonic_clock_reads - reads_before, 100);
}

} // namespace

// Replaces the C library's function for the whole program, including libstdc++.
extern "C" int clock_gettime(clockid_t clock, timespec* time) noexcept {
    if (syscall(SYS_clock_gettime, clock, time) != 0) return -1;
    if (clock == CLOCK_REALTIME) time->tv_sec += step_seconds;
    if (clock == CLOCK_MONOTONIC) monotonic_clock_reads += 1;
    return 0;
}

int main() {
    the_standard_library_reads_the_simulated_clocks();
    an_idle_pool_does_not_spin();
    a_hung_query_times_out_and_is_cancelled_repeatedly();
    a_failing_queue_is_retried_after_its_backoff();
    a_failing_worker_resumes_after_its_backoff();
}
