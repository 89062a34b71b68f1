// The threads of a read pool must not harm their process: they take none of its signals, and a forked child can exit.
#include "../harness/pool_host.hpp"

#include <csignal>
#include <filesystem>
#include <sys/wait.h>
#include <unistd.h>

namespace {

using namespace std::chrono_literals;

constexpr auto never = std::chrono::milliseconds::max();

sigset_t only(int signal) {
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, signal);
    return set;
}

bool is_blocked(int signal) {
    sigset_t blocked;
    CHECK_EQUAL(pthread_sigmask(SIG_BLOCK, nullptr, &blocked), 0);
    return sigismember(&blocked, signal) == 1;
}

bool is_child = false;

// The child ends with exit(), which destroys the static objects.
template <typename Work>
void run_in_child(const Work& work) {
    const pid_t child = fork();
    if (child == 0) {
        is_child = true;
        alarm(30);
        work();
        std::exit(0);
    }
    int status = -1;
    CHECK_EQUAL(waitpid(child, &status, 0), child);
    CHECK_EQUAL(status, 0);
}

void a_signal_that_is_blocked_after_the_pool_has_started_reaches_sigwait() {
    const ReadPool pool(2, never);
    CHECK(!is_blocked(SIGTERM));
    const sigset_t stop = only(SIGTERM);
    CHECK_EQUAL(pthread_sigmask(SIG_BLOCK, &stop, nullptr), 0);
    CHECK_EQUAL(kill(getpid(), SIGTERM), 0);
    PoolHost host;
    const auto queue = host.add(pool, [](Page& page, std::size_t /*worker*/) {
        CHECK(is_blocked(SIGTERM) && !is_blocked(SIGSEGV) && !is_blocked(SIGPROF));
        fill(page);
    });
    host.run_until([&] { return queue->delivered == 100; });
    int signal = 0;
    CHECK_EQUAL(sigwait(&stop, &signal), 0);
    CHECK_EQUAL(pthread_sigmask(SIG_UNBLOCK, &stop, nullptr), 0);
}

// This is the changelog's upgrade step.
void a_cancel_hook_can_signal_a_query_that_unblocks_the_signal() {
    CHECK(std::signal(SIGUSR1, [](int /*signal*/) {}) != SIG_ERR);
    std::atomic<pthread_t> thread{};
    std::atomic<bool> has_started{false};
    const ReadPool pool(1, 20ms, [&](std::size_t /*worker*/) {
        if (has_started) pthread_kill(thread, SIGUSR1);
    });
    PoolHost host;
    const auto queue = host.add(pool, [&](Page& page, std::size_t /*worker*/) {
        const sigset_t cancel = only(SIGUSR1);
        CHECK_EQUAL(pthread_sigmask(SIG_UNBLOCK, &cancel, nullptr), 0);
        thread = pthread_self();
        has_started.exchange(true) ? fill(page) : static_cast<void>(pause());
    });
    host.run_until([&] { return queue->delivered == 100; });
}

void a_pool_that_its_own_query_destroys_leaves_no_thread() {
    const auto threads = [] { return std::distance(std::filesystem::directory_iterator("/proc/self/task"), {}); };
    const auto before = threads();
    auto pool = std::make_unique<ReadPool>(2, never);
    std::atomic<bool> is_submitted{false};
    PoolHost host;
    const auto queue = host.add(*pool, [&](Page& /*page*/, std::size_t /*worker*/) {
        wait_until([&] { return is_submitted.load(); });
        pool.reset();
    });
    is_submitted = true;
    host.run_until([&] { return queue->errors[QC_ERR_STOPPED] > 0; });
    wait_until([&] { return threads() <= before; });
}

// Another thread keeps the pool's lock busy, so that some children inherit it while it is held.
void a_child_exits_although_it_has_a_static_pool_and_reader() {
    static ReadPool pool(2, never);
    static const ReadPool::Reader reader(pool);
    std::atomic<bool> is_done{false};
    std::thread busy([&] {
        while (!is_done) CHECK_EQUAL(pool.stats().running, 0);
    });
    for (int child = 0; child < 20; ++child) run_in_child([] {});
    is_done = true;
    busy.join();

    PoolHost host;
    const auto queue = host.add(pool, fill);
    host.run_until([&] { return queue->delivered == 100; });
    pool.stop();
}

void a_read_in_a_child_fails_instead_of_hanging() {
    const ReadPool pool(2, never);
    run_in_child([&] {
        PoolHost host;
        const auto queue = host.add(pool, fill);
        host.run_until([&] { return queue->errors[QC_ERR_STOPPED] > 0; });
    });
}

void a_child_destroys_a_pool_of_the_c_api() {
    const qc_read_callbacks callbacks{sizeof callbacks, nullptr, [](void*, const qc_read*, qc_page*) { return 1; },
                                      [](void*, const qc_message*) {}, nullptr};
    qc_read_pool* pool = nullptr;
    CHECK_EQUAL(qc_read_pool_create(&callbacks, 2, INT64_MAX, &pool), QC_OK);
    run_in_child([&] { qc_read_pool_destroy(pool); });
    qc_read_pool_destroy(pool);
}

} // namespace

// A child inherits allocations that only its parent's threads refer to.
extern "C" int __lsan_is_turned_off() { return static_cast<int>(is_child); } // NOLINT(bugprone-reserved-identifier)

int main() {
    a_signal_that_is_blocked_after_the_pool_has_started_reaches_sigwait();
    a_cancel_hook_can_signal_a_query_that_unblocks_the_signal();
    a_pool_that_its_own_query_destroys_leaves_no_thread();
    a_read_in_a_child_fails_instead_of_hanging();
    a_child_destroys_a_pool_of_the_c_api();
    a_child_exits_although_it_has_a_static_pool_and_reader();
}
