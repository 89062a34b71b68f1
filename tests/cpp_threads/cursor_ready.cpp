// Queues on several threads wait for each other's memory. Their on_ready takes the lock that guards the cursor.
#include "../harness/check.h"
#include <queuecore.hpp>

#include <condition_variable>
#include <mutex>
#include <thread>

namespace {

constexpr std::uint64_t messages = 20;

struct Backlog : queuecore::Store {
    std::size_t fetch(std::uint64_t first, std::uint64_t, std::size_t, std::uint64_t, qc_message* out) override {
        *out = {first, 0, 100, 0};
        return 1;
    }
};

void drain_a_queue(const queuecore::Usage& broker) {
    Backlog store;
    std::mutex mutex;
    std::condition_variable changed;
    bool is_ready = false;
    qc_cursor_options options{};
    options.hard_limit = 1;
    queuecore::Cursor cursor(queuecore::Usage(0, &broker), store, options);
    cursor.open(1, messages);
    cursor.on_ready([&] {
        const std::lock_guard lock(mutex);
        is_ready = true;
        changed.notify_one();
    });
    for (std::uint64_t next = 1; next <= messages;) {
        {
            const queuecore::DeferReady later;
            const std::lock_guard lock(mutex);
            qc_message message;
            const std::uint64_t first = next;
            is_ready = false;
            while (cursor.pull(&message, 1) == 1) CHECK(message.sequence == next++);
            std::this_thread::yield();
            for (std::uint64_t held = first; held < next; ++held) CHECK(cursor.ack(held));
        }
        std::unique_lock lock(mutex);
        changed.wait(lock, [&] { return is_ready || next > messages; });
    }
}

} // namespace

int main() {
    // Many short-lived brokers, so that threads also meet at the first cursor and the first wait.
    for (int round = 0; round < 50; ++round) {
        queuecore::Usage broker(1000);
        broker.increase(900);
        std::vector<std::thread> threads(4);
        for (auto& thread : threads) thread = std::thread([&] { drain_a_queue(broker); });
        for (auto& thread : threads) thread.join();
        CHECK(broker.bytes() == 900);
    }
}
