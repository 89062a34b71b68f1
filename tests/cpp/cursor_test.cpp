// Tests queuecore::Cursor with a store that throws, with moves, and with on_ready called from other threads.
#include "../harness/check.h"
#include <queuecore.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <thread>
#include <vector>

namespace {

struct Backlog : queuecore::Store {
    std::size_t fetch(std::uint64_t first, std::uint64_t last, std::size_t max_messages,
                      std::uint64_t max_bytes, qc_message *out) override {
        if (is_broken) throw std::runtime_error("disk on fire");
        const std::size_t fitting = std::min<std::size_t>(max_messages, std::max<std::size_t>(max_bytes / 10, 1));
        std::size_t count = 0;
        for (; first <= last && count < fitting; ++first) out[count++] = {first, 0, 10, 0};
        return count;
    }
    void discard(const qc_message &) noexcept override { ++discarded; }

    bool is_broken = false;
    int discarded = 0;
};

void exceptions_of_the_store_reach_the_caller(const queuecore::Usage &usage) {
    Backlog store;
    queuecore::Cursor cursor(usage, store);
    qc_message out[10];
    cursor.open(1, 100);
    store.is_broken = true;
    try {
        cursor.pull(out, 10);
        CHECK(!"an exception");
    } catch (const std::runtime_error &error) {
        CHECK(error.what() == std::string("disk on fire"));
    }
    store.is_broken = false;
    CHECK(cursor.pull(out, 10) > 0 && out[0].sequence == 1);
    CHECK(cursor.ack(1) && !cursor.ack(1) && !cursor.requeue(11));
}

void a_moved_cursor_keeps_its_store(const queuecore::Usage &usage) {
    Backlog one, two;
    queuecore::Cursor cursor(usage, one);
    CHECK(cursor.push({1, 0, 10, 0}) && cursor.push({2, 0, 10, 0}));
    queuecore::Cursor other(usage, two);
    CHECK(other.push({1, 0, 10, 0}));
    other = std::move(cursor);
    CHECK(two.discarded == 1 && one.discarded == 0);
    qc_message out[10];
    CHECK(other.pull(out, 10) == 2);
    CHECK(other.requeue(2));
    other.clear();
    CHECK(one.discarded == 1);
}

// One thread releases memory, which calls on_ready, while another thread destroys the cursor.
void destroying_waits_for_a_running_call() {
    for (int round = 0; round < 300; ++round) {
        queuecore::Usage usage(100);
        Backlog store;
        std::atomic<bool> exists{true};
        usage.increase(100);
        std::thread other;
        {
            queuecore::Cursor cursor(usage, store);
            qc_message out[10];
            cursor.on_ready([&] {
                for (int i = 0; i < round; ++i) CHECK(exists);
            });
            cursor.open(1, 100);
            CHECK(cursor.pull(out, 1) == 1);
            qc_wait wait;
            CHECK(cursor.pull(out, 1, &wait) == 0 && wait == QC_WAIT_MEMORY);
            other = std::thread([&] { usage.decrease(100); });
            if (round % 2 == 0) std::this_thread::yield();
        }
        exists = false;
        other.join();
        CHECK(usage.bytes() == 0);
    }
}

// A callback may take a lock that the cursor's thread holds during a pull, and may destroy the cursor.
void a_callback_may_lock_and_destroy() {
    queuecore::Usage usage(100);
    Backlog store;
    auto cursor = std::make_unique<queuecore::Cursor>(usage, store);
    qc_message out[10];
    std::mutex mutex;
    std::condition_variable changed;
    int calls = 0;
    usage.increase(100);
    cursor->on_ready([&] {
        const std::lock_guard<std::mutex> lock(mutex);
        ++calls;
        changed.notify_one();
    });
    cursor->open(1, 100);
    CHECK(cursor->pull(out, 1) == 1 && cursor->pull(out, 1) == 0);
    std::thread other([&] { usage.decrease(100); });
    {
        std::unique_lock<std::mutex> lock(mutex);
        while (calls == 0) {
            if (cursor->pull(out, 1) > 0) break; // this pull has ended the wait itself, so no call is due
            changed.wait_for(lock, std::chrono::milliseconds(1));
        }
    }
    other.join();

    cursor->on_ready([&] { cursor.reset(); });
    while (cursor->pull(out, 10) > 0) {}
    usage.increase(1);
    usage.decrease(100);
    CHECK(cursor == nullptr);
}

} // namespace

int main() {
    queuecore::Usage usage;
    exceptions_of_the_store_reach_the_caller(usage);
    a_moved_cursor_keeps_its_store(usage);
    CHECK(usage.bytes() == 0);
    destroying_waits_for_a_running_call();
    a_callback_may_lock_and_destroy();
    return 0;
}
