// A bare cursor pages one queue for a dispatcher thread, which sleeps while there is nothing to deliver.
// Most brokers should use a group instead, as group.cpp does.
#include <queuecore.hpp>

#include <condition_variable>
#include <iostream>
#include <map>
#include <mutex>
#include <string>
#include <thread>

std::size_t size_of(const std::string& body) { return sizeof(std::string) + body.size() + QC_MESSAGE_OVERHEAD_BYTES; }

// Your database or journal.
struct Journal : queuecore::Store {
    std::map<std::uint64_t, std::string> messages;

    std::size_t fetch(std::uint64_t first, std::uint64_t last, std::size_t max_messages, std::uint64_t max_bytes,
                      qc_message* out) override {
        std::size_t count = 0;
        std::uint64_t bytes = 0;
        for (auto next = messages.lower_bound(first); next != messages.end() && next->first <= last; ++next) {
            bytes += size_of(next->second);
            if (count == max_messages || (count > 0 && bytes > max_bytes)) break;
            out[count++] = load(next->first, next->second);
        }
        return count;
    }
    void discard(const qc_message& message) noexcept override { delete reinterpret_cast<std::string*>(message.user); }

    static qc_message load(std::uint64_t sequence, const std::string& text) {
        auto* body = new std::string(text);
        return {sequence, reinterpret_cast<std::uintptr_t>(body), static_cast<std::uint32_t>(size_of(text)), 0};
    }
};

// Any thread can wake the dispatcher, and a wake-up that arrives before it sleeps is not lost.
class Alarm {
  public:
    void ring() {
        const std::lock_guard<std::mutex> lock(mutex_);
        is_ringing_ = true;
        changed_.notify_one();
    }
    void wait() {
        std::unique_lock<std::mutex> lock(mutex_);
        changed_.wait(lock, [&] { return is_ringing_; });
        is_ringing_ = false;
    }

  private:
    std::mutex mutex_;
    std::condition_variable changed_;
    bool is_ringing_ = false;
};

int main() {
    Alarm alarm;
    std::mutex mutex; // only one thread at a time may use the cursor and the journal
    // [create]
    queuecore::Usage broker(1'000'000);        // the limit for all queues
    queuecore::Usage memory(100'000, &broker); // the limit for this queue
    Journal journal;                           // your queuecore::Store
    queuecore::Cursor queue(memory, journal);
    // [create]
    queue.on_ready([&] { alarm.ring(); });

    const auto publish = [&](std::uint64_t sequence) {
        // DeferReady is required only if on_ready takes `mutex` too.
        const queuecore::DeferReady later;             // in C: qc_cursor_defer_ready(), qc_cursor_resume_ready()
        const std::lock_guard<std::mutex> lock(mutex); // released before on_ready runs
        const std::string& text = journal.messages[sequence] = std::string(1000, 'x');
        const qc_message message = Journal::load(sequence, text);
        if (!queue.push(message)) journal.discard(message);
    };
    const auto deliver = [&] {
        const std::lock_guard<std::mutex> lock(mutex);
        qc_message messages[50];
        const std::size_t count = queue.pull(messages, 50);
        for (std::size_t i = 0; i < count; ++i) {
            queue.ack(messages[i].sequence);
            journal.messages.erase(messages[i].sequence);
            journal.discard(messages[i]);
        }
        return count;
    };

    for (std::uint64_t sequence = 1; sequence <= 1000; ++sequence) publish(sequence);
    std::cout << queue.stats().in_memory << " of 1000 messages are in memory\n";

    std::size_t delivered = 0;
    std::thread dispatcher([&] {
        while (delivered < 2000) {
            const std::size_t count = deliver();
            if (count == 0) alarm.wait(); // on_ready runs only after a pull that returned nothing
            delivered += count;
        }
    });
    for (std::uint64_t sequence = 1001; sequence <= 2000; ++sequence) publish(sequence);
    dispatcher.join();
    std::cout << delivered << " delivered, " << journal.messages.size() << " left in the store\n";
}
// prints: 66 of 1000 messages are in memory
// prints: 2000 delivered, 0 left in the store
