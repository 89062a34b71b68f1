// The pools of C and C++ when the system refuses a thread. The test replaces two pthread functions, which requires dynamic
// linking, so it is not among the C tests that also run with the static library.
#include "../harness/check.h"
#include <queuecore/read_pool.hpp>

#include <cerrno>
#include <csignal>
#include <cstring>
#include <dlfcn.h>
#include <pthread.h>

namespace {
int max_threads = 0, threads = 0;

template <typename Function>
Function* original(const char* name) {
    return reinterpret_cast<Function*>(dlsym(RTLD_NEXT, name));
}

pthread_key_t create_key() {
    pthread_key_t key{};
    CHECK_EQUAL(pthread_key_create(&key, nullptr), 0);
    return key;
}

void check_that_a_cpp_pool_fails(std::size_t workers) {
    const auto captured = std::make_shared<int>();
    try {
        const queuecore::owning::ReadPool pool(workers, std::chrono::seconds(1), [captured](std::size_t /*worker*/) {});
        CHECK(false);
    } catch (const std::system_error& error) {
        CHECK(error.code() == std::errc::resource_unavailable_try_again);
    }
    CHECK_EQUAL(captured.use_count(), 1);
}
} // namespace

// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): glibc's parameter names are reserved
extern "C" int pthread_create(pthread_t* thread, const pthread_attr_t* attributes, void* (*run)(void*), void* argument) noexcept {
    if (threads == max_threads) return EAGAIN;
    threads += 1;
    return original<int(pthread_t*, const pthread_attr_t*, void* (*)(void*), void*)>("pthread_create")(thread, attributes, run, argument);
}

extern "C" int pthread_join(pthread_t thread, void** result) {
    threads -= 1;
    return original<int(pthread_t, void**)>("pthread_join")(thread, result);
}
// NOLINTEND(readability-inconsistent-declaration-parameter-name)

int main() {
    constexpr int workers = 3;
    const qc_read_callbacks callbacks{sizeof callbacks, nullptr, [](void*, const qc_read*, qc_page*) { return 1; },
                                      [](void*, const qc_message*) {}, nullptr};
    qc_read_pool* pool = nullptr;
    const pthread_key_t last_key = create_key();
    for (; max_threads <= workers; ++max_threads) {
        CHECK_EQUAL(qc_read_pool_create(&callbacks, workers, INT64_MAX, &pool), QC_ERR_NO_MEMORY);
        CHECK(std::strstr(qc_last_error(), "could not start a thread") != nullptr);
        CHECK(pool == nullptr);
        check_that_a_cpp_pool_fails(workers);
        CHECK_EQUAL(threads, 0);
        sigset_t blocked;
        CHECK_EQUAL(pthread_sigmask(SIG_BLOCK, nullptr, &blocked), 0);
        CHECK_EQUAL(sigismember(&blocked, SIGTERM), 0);
    }
    CHECK_EQUAL(qc_read_pool_create(&callbacks, workers, INT64_MAX, &pool), QC_OK);
    CHECK_EQUAL(threads, workers + 1);
    qc_read_pool_destroy(pool);
    CHECK_EQUAL(threads, 0);
    CHECK_EQUAL(create_key(), last_key + 1); // or a broker that keeps reloading the library would run out of keys
}
