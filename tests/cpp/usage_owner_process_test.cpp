// What owners of trackers cost their process in barriers, and how they fare with fork and seccomp. The registration, the
// pause after a barrier and a seccomp filter all apply to a whole process, so each test runs in a child of its own.
#include "../harness/barriers.hpp"
#include "../harness/sample.hpp"

#include <csignal>
#include <ctime>
#include <fstream>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <thread>
#include <vector>

static std::atomic<int> skipped_seconds{0};

// Replaces the function of the C library, so that a test can move the clocks forward.
extern "C" int clock_gettime(clockid_t clock, timespec* time) noexcept {
    const long result = syscall(SYS_clock_gettime, clock, time);
    time->tv_sec += skipped_seconds;
    return static_cast<int>(result);
}

namespace {

using namespace std::chrono_literals;
using queuecore::Usage;

constexpr std::uint64_t limit = std::uint64_t{1} << 40U;

// Returns the child's wait status.
template <typename Work>
int status_of_child(const Work& work) {
    const pid_t child = fork();
    CHECK(child >= 0);
    if (child == 0) {
        alarm(100);
        work();
        _exit(0);
    }
    int status = -1;
    CHECK_EQUAL(waitpid(child, &status, 0), child);
    return status;
}

template <typename Work>
void run_in_child(const Work& work) {
    CHECK_EQUAL(status_of_child(work), 0);
}

template <typename Work>
void on_another_thread(const Work& work) {
    std::thread(work).join();
}

// Adds one byte on another thread.
void take_over(Usage& tracker) {
    on_another_thread([&] { tracker.increase(1); });
}

// Makes this thread the owner of a new tracker, if the library allows that, and lets another thread take over.
void hand_over_a_new_tracker() {
    Usage tracker(limit);
    count_until_owner(tracker);
    take_over(tracker);
    tracker.decrease(2);
    CHECK_EQUAL(tracker.bytes(), changes_to_own - 1);
}

// The clock on which the library measures its pauses. Unlike a precise clock, it needs no tolerance for its granularity.
std::int64_t coarse_milliseconds() {
    timespec now{};
    CHECK_EQUAL(clock_gettime(CLOCK_MONOTONIC_COARSE, &now), 0);
    return now.tv_sec * 1'000 + now.tv_nsec / 1'000'000;
}

// --- Barriers

void a_lone_thread_makes_no_barrier_and_a_take_over_makes_one() {
    Usage broker(limit), queue(limit, &broker);
    count_until_owner(queue);
    CHECK(queue.try_reserve(10));
    queue.decrease(10);
    CHECK_EQUAL(barriers, 0);
    take_over(queue);
    CHECK_EQUAL(barriers, 1);
    queue.increase(1);
    CHECK_EQUAL(queue.bytes(), changes_to_own + 2);
    CHECK_EQUAL(broker.bytes(), changes_to_own + 2);
    CHECK_EQUAL(barriers, 1);
}

void monitoring_from_another_thread_makes_no_barrier() {
    Usage tracker(10 * changes_to_own);
    count_until_owner(tracker);
    for (int percent = 10; percent < 20; ++percent) {
        on_another_thread([&] {
            CHECK_EQUAL(tracker.bytes(), percent * changes_to_own / 10);
            CHECK_EQUAL(tracker.stats().bytes, percent * changes_to_own / 10);
            CHECK_EQUAL(tracker.percent(), percent);
            CHECK(!tracker.is_below(percent));
            CHECK(!tracker.is_full());
            tracker.tick();
        });
        tracker.increase(changes_to_own / 10);
    }
    CHECK_EQUAL(barriers, 0);
    take_over(tracker);
    CHECK_EQUAL(barriers, 1);
}

void the_bytes_of_an_owner_that_has_exited_are_not_lost() {
    Usage tracker(limit);
    on_another_thread([&] { count_until_owner(tracker); });
    tracker.decrease(changes_to_own - 1);
    CHECK_EQUAL(tracker.bytes(), 1);
    CHECK_EQUAL(barriers, 1);
}

void moving_many_queues_to_another_thread_makes_one_barrier() {
    constexpr int count = is_sample ? 1'000 : 10'000;
    std::vector<Usage> queues;
    for (int index = 0; index < count; ++index) count_until_owner(queues.emplace_back(limit));
    // Check that queues have an owner by taking them over in a copy of the process, which leaves them owned in this one.
    for (int index = count - 1; index >= 0; index -= count / 10) {
        run_in_child([&] {
            take_over(queues[index]);
            CHECK_EQUAL(barriers, 1);
        });
    }
    on_another_thread([&] {
        for (Usage& queue : queues) queue.increase(1);
    });
    CHECK_EQUAL(barriers, 1);
    for (const Usage& queue : queues) CHECK_EQUAL(queue.bytes(), changes_to_own + 1);
}

// New trackers get an owner soonest, so they provoke the most barriers. The loop also shows that each pause ends.
void constant_hand_overs_wait_200_times_as_long_as_a_barrier_took() {
    static constexpr auto barrier_time = 2ms;
    static std::int64_t previous_end = 0;
    after_barrier = [] {
        if (barriers > 1) CHECK_AT_MOST(200 * barrier_time.count(), coarse_milliseconds() - previous_end);
        // Sleeping would often take much longer, and the pause with it.
        for (const auto end = std::chrono::steady_clock::now() + barrier_time; std::chrono::steady_clock::now() < end;) {}
        previous_end = coarse_milliseconds();
    };
    while (barriers < (is_sample ? 2 : 3)) hand_over_a_new_tracker();
}

// Loads the library a second time, as a plugin with a copy of its own would.
void* load_copy() {
    Dl_info library{};
    CHECK(dladdr(qc_status_string(QC_OK), &library) != 0);
    const std::string path = "/proc/self/fd/" + std::to_string(memfd_create("copy", 0));
    CHECK(std::ofstream(path) << std::ifstream(library.dli_fname).rdbuf());
    void* const copy = dlopen(path.c_str(), RTLD_NOW | RTLD_LOCAL);
    CHECK(copy != nullptr);
    return copy;
}

// A broker can keep a tracker while it replaces the only plugin that links the library.
void a_tracker_outlives_the_plugin_that_has_created_it() {
    void* const copy = load_copy();
    const auto create = reinterpret_cast<qc_status (*)(const qc_usage_options*, qc_usage**)>(dlsym(copy, "qc_usage_create"));
    qc_usage* tracker = nullptr;
    CHECK_EQUAL(create(nullptr, &tracker), QC_OK);
    CHECK_EQUAL(dlclose(copy), 0);
    for (int change = 0; change < changes_to_own; ++change) CHECK_EQUAL(qc_usage_increase(tracker, 1), QC_OK);
    CHECK_EQUAL(qc_usage_bytes(tracker), changes_to_own);
    qc_usage_destroy(tracker);
}

// If the copy's barrier did not end the ownership that the first copy has granted, the owner would go on counting, and its
// changes would be lost.
void another_copy_of_the_library_ends_the_first_ones_ownership() {
    void* const copy = load_copy();
    const auto increase = reinterpret_cast<qc_status (*)(qc_usage*, std::uint64_t)>(dlsym(copy, "qc_usage_increase"));

    Usage first(limit), second(limit);
    count_until_owner(first);
    count_until_owner(second);
    on_another_thread([&] { CHECK_EQUAL(increase(first.c_ptr(), 1), QC_OK); });
    CHECK_EQUAL(barriers, 1);
    take_over(second);
    CHECK_EQUAL(barriers, 1);
    CHECK_EQUAL(first.bytes(), changes_to_own + 1);
}

// --- Fork

void a_fork_leaves_both_copies_of_an_owned_tracker_exact() {
    Usage tracker(limit);
    count_until_owner(tracker);
    const auto carry_on = [&] {
        tracker.increase(10);
        take_over(tracker);
        tracker.increase(100);
        CHECK_EQUAL(tracker.bytes(), changes_to_own + 111);
        CHECK_EQUAL(barriers, 1);
    };
    run_in_child(carry_on);
    carry_on();
}

void a_child_can_take_over_from_an_owner_that_exists_only_in_its_parent() {
    Usage tracker(limit);
    count_until_owner(tracker);
    on_another_thread([&] {
        run_in_child([&] {
            tracker.increase(1);
            CHECK_EQUAL(tracker.bytes(), changes_to_own + 1);
            CHECK_EQUAL(barriers, 1);
        });
    });
    CHECK_EQUAL(tracker.bytes(), changes_to_own);
}

// --- Seccomp

constexpr std::uint32_t refuse = SECCOMP_RET_ERRNO | EPERM, kill_process = SECCOMP_RET_KILL_PROCESS;

// Applies `action` to the membarrier calls of this thread, and of the threads that it starts later.
void filter_membarrier(std::uint32_t action) {
    sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_membarrier, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, action),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const sock_fprog filter{std::size(rules), rules};
    CHECK_EQUAL(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), 0);
    CHECK_EQUAL(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter), 0);
}

// A kernel that supports filters complains about the null pointer.
bool has_seccomp() { return prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, nullptr) != 0 && errno == EFAULT; }

// Lets the pause after a barrier end, so that it cannot be the reason why no thread becomes an owner.
void skip_pause() { skipped_seconds += 20; }

void a_filter_that_refuses_from_the_start_leaves_counts_exact() {
    filter_membarrier(refuse);
    hand_over_a_new_tracker();
    CHECK_EQUAL(barriers, 0);
}

void a_filter_that_refuses_only_later_leaves_counts_exact() {
    Usage tracker(limit);
    count_until_owner(tracker);
    filter_membarrier(refuse);
    std::atomic<bool> is_taken{false};
    std::thread second([&] {
        tracker.increase(1);
        is_taken = true;
    });
    std::int64_t changes = 0;
    for (; !is_taken; ++changes) tracker.increase(1);
    second.join();
    CHECK_EQUAL(tracker.bytes(), changes_to_own + changes + 1);
    CHECK_EQUAL(barriers, 1);
    // The library does not rely on the barrier again.
    skip_pause();
    hand_over_a_new_tracker();
    CHECK_EQUAL(barriers, 1);
}

// This also shows that the filter of the next tests works.
void a_filter_that_kills_does_so_at_startup_instead_of_under_load() {
    const int status = status_of_child([] {
        CHECK_EQUAL(prctl(PR_SET_DUMPABLE, 0), 0);
        filter_membarrier(kill_process);
        const Usage tracker(limit);
    });
    CHECK(WIFSIGNALED(status));
    CHECK_EQUAL(WTERMSIG(status), SIGSYS);
}

void a_filter_that_kills_is_harmless_if_membarrier_is_disabled_first() {
    filter_membarrier(kill_process);
    queuecore::disable_membarrier();
    hand_over_a_new_tracker();
}

void a_filter_that_kills_is_harmless_if_membarrier_is_disabled_despite_owners() {
    Usage taken(limit), kept(limit);
    count_until_owner(taken);
    count_until_owner(kept);
    run_in_child([&] {
        take_over(taken);
        CHECK_EQUAL(barriers, 1);
    });
    on_another_thread(queuecore::disable_membarrier);
    CHECK_EQUAL(barriers, 1);
    filter_membarrier(kill_process);
    skip_pause();

    take_over(taken);
    CHECK_EQUAL(taken.bytes(), changes_to_own + 1);
    count_until_owner(kept);
    take_over(kept);
    CHECK_EQUAL(kept.bytes(), 2 * changes_to_own + 1);
    hand_over_a_new_tracker();
    queuecore::disable_membarrier();
}

} // namespace

int main() {
    if (!expects_owners()) return std::puts("skipped, because trackers get no owners here"), 0;
    run_in_child(a_lone_thread_makes_no_barrier_and_a_take_over_makes_one);
    run_in_child(monitoring_from_another_thread_makes_no_barrier);
    run_in_child(the_bytes_of_an_owner_that_has_exited_are_not_lost);
    run_in_child(moving_many_queues_to_another_thread_makes_one_barrier);
    run_in_child(constant_hand_overs_wait_200_times_as_long_as_a_barrier_took);
    run_in_child(a_tracker_outlives_the_plugin_that_has_created_it);
    run_in_child(another_copy_of_the_library_ends_the_first_ones_ownership);
    run_in_child(a_fork_leaves_both_copies_of_an_owned_tracker_exact);
    run_in_child(a_child_can_take_over_from_an_owner_that_exists_only_in_its_parent);

    if (!has_seccomp()) return std::puts("skipped the rest, because seccomp is unavailable"), 0;
    run_in_child(a_filter_that_refuses_from_the_start_leaves_counts_exact);
    run_in_child(a_filter_that_refuses_only_later_leaves_counts_exact);
    run_in_child(a_filter_that_kills_does_so_at_startup_instead_of_under_load);
    run_in_child(a_filter_that_kills_is_harmless_if_membarrier_is_disabled_first);
    run_in_child(a_filter_that_kills_is_harmless_if_membarrier_is_disabled_despite_owners);
}
