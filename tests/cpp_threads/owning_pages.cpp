// Deferred pages end on other threads, while the group's thread falls asleep or destroys the group. Only the signal wakes it.
#include "../harness/owning_host.hpp"

#include <condition_variable>
#include <thread>

namespace {

void deliver_and_destroy(std::uint64_t wanted) {
    std::mutex mutex;
    std::condition_variable woken;
    bool is_signalled = false;
    std::vector<std::thread> readers;

    const auto journal = std::make_shared<Journal>();
    journal->on_read = [&](Page& page) {
        readers.emplace_back([deferred = page.defer()] {
            deferred->add(deferred->first(), message_bytes, Body(deferred->first()));
            deferred->finish();
        });
    };
    {
        Group group(queuecore::Usage(100'000));
        group.on_signal([&] {
            const std::lock_guard lock(mutex);
            is_signalled = true;
            woken.notify_one();
        });
        const qc_queue_id queue = group.add_queue(journal);
        group.open(queue, 1, 1000);
        std::uint64_t delivered = 0;
        const auto consumer = [&](const Delivery& delivery) { CHECK_EQUAL(delivery.body.sequence, ++delivered); };
        // It ends after a pull that has started a read.
        while (group.pull(queue, 1, consumer) > 0 || delivered < wanted) {
            while (!group.next_ready()) {
                std::unique_lock lock(mutex);
                woken.wait(lock, [&] { return std::exchange(is_signalled, false); });
            }
        }
    }
    for (std::thread& reader : readers) reader.join();
    CHECK_EQUAL(Body::alive, 0);
}

} // namespace

int main() {
    for (std::uint64_t run = 0; run < 200; ++run) deliver_and_destroy(run % 5);
}
