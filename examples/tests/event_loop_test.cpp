// The timer of examples/event_loop.hpp.
//
// Before glibc 2.30, std::condition_variable converts every deadline to wall-clock time. This program selects that code
// in libstdc++, and reads a wall clock that is an hour ahead of the kernel's, as if the clock had been set back at the
// start of each wait. A wait on the wall clock therefore hangs until the test's timeout.
#include <cstddef> // defines the macro
#undef _GLIBCXX_USE_PTHREAD_COND_CLOCKWAIT

#include "../event_loop.hpp"
#include "../../tests/harness/test_case.hpp"

#include <ctime>
#include <sys/syscall.h>

using example::EventLoop;

constexpr std::time_t step_seconds = 3600;

// Replaces the C library's function for the whole program, including libstdc++.
extern "C" int clock_gettime(clockid_t clock, timespec* time) noexcept {
    if (syscall(SYS_clock_gettime, clock, time) != 0) return -1;
    if (clock == CLOCK_REALTIME) time->tv_sec += step_seconds;
    return 0;
}

TEST_CASE("setting_the_clock_back_does_not_stop_an_idle_loop") {
    timespec of_kernel{};
    CHECK_EQUAL(syscall(SYS_clock_gettime, CLOCK_REALTIME, &of_kernel), 0);
    const std::time_t of_library = std::chrono::system_clock::to_time_t(std::chrono::system_clock::now());
    CHECK_AT_MOST(step_seconds / 2, of_library - of_kernel.tv_sec);

    int ticks = 0;
    std::promise<void> done;
    EventLoop loop;
    loop.start_timer([&] {
        if (++ticks == 3) done.set_value();
    });
    done.get_future().wait();
}

TEST_CASE("a_loop_that_is_never_idle_still_ticks_and_stops") {
    int ticks = 0;
    std::promise<void> done;
    EventLoop::Task keep_busy;
    EventLoop loop;
    keep_busy = [&] { loop.post(keep_busy); };
    loop.post(keep_busy);
    loop.start_timer([&] {
        if (++ticks == 3) done.set_value();
    });
    done.get_future().wait();
}

// The tasks are slow until the third tick, which therefore comes before the last of them unless ticks wait in line.
TEST_CASE("ticks_go_ahead_of_waiting_tasks") {
    int ticks = 0, tasks = 0, tasks_before_third_tick = 0;
    EventLoop loop;
    loop.call([&] {
        for (int i = 0; i < 10'000; ++i) {
            loop.post([&] {
                tasks += 1;
                if (ticks < 3) std::this_thread::sleep_for(std::chrono::milliseconds(1));
            });
        }
    });
    loop.start_timer([&] {
        if (++ticks == 3) tasks_before_third_tick = tasks;
    });
    loop.call([] {});
    loop.stop();
    CHECK(ticks >= 3 && tasks_before_third_tick < tasks);
}
