// Compares the owning group, with and without read-ahead, with a hand-written double buffer. The consumer runs on the
// dispatcher's thread, busy-waits for a while per message, and has a prefetch window of 32.
#include "slow_store.hpp"

#include "../../tests/harness/median.hpp"
#include "../../examples/event_loop.hpp"
#include "stores.hpp"
#include <queuecore/owning.hpp>

#include <cstdio>
#include <deque>
#include <future>

using example::EventLoop;

namespace {

using std::chrono::microseconds;
using Rows = std::vector<std::string>;

constexpr std::size_t prefetch = 32;
constexpr std::size_t page_messages = 200;

struct Load {
    microseconds delay;
    microseconds work;
    std::uint64_t messages;
};

struct Disk {
    // Only the worker thread calls this.
    Rows select(std::uint64_t first, std::size_t max_messages) {
        std::this_thread::sleep_for(load.delay);
        return sqlite.read(first, load.messages, max_messages);
    }

    void read(queuecore::owning::Page<std::string>& request) {
        worker.post([this, page = request.defer()] {
            std::uint64_t sequence = page->first();
            for (std::string& row : select(sequence, page->max_messages())) page->add(sequence++, body_bytes, std::move(row));
            page->finish();
        });
    }

    Load load;
    Sqlite& sqlite;
    EventLoop& worker;
};

void spin_for(microseconds time) {
    for (const auto end = Clock::now() + time; Clock::now() < end;) {}
}

void consume_with_group(const Disk& disk, bool reads_ahead) {
    queuecore::owning::Group<std::string, Disk> group(queuecore::Usage(64 << 20));
    const qc_queue_id queue = group.add_queue(std::make_shared<Disk>(disk));
    group.set_read_ahead(queue, reads_ahead);
    group.open(queue, 1, disk.load.messages);
    std::uint64_t pulled = 0;
    for (std::uint64_t acknowledged = 0; acknowledged < disk.load.messages;) {
        group.next_ready();
        pulled += group.pull(queue, prefetch - (pulled - acknowledged), [](const auto& /*delivery*/) {});
        if (pulled == acknowledged) continue;
        spin_for(disk.load.work);
        group.ack(queue, ++acknowledged);
    }
}

void consume_with_double_buffer(Disk& disk) {
    std::deque<std::string> loaded; // the first of them are in flight
    std::future<Rows> read;
    for (std::uint64_t acknowledged = 0; acknowledged < disk.load.messages;) {
        if (read.valid() && read.wait_for(microseconds(0)) == std::future_status::ready) {
            for (std::string& row : read.get()) loaded.push_back(std::move(row));
        }
        const std::uint64_t next = acknowledged + loaded.size() + 1;
        if (!read.valid() && loaded.size() <= prefetch + page_messages && next <= disk.load.messages) {
            const auto task = std::make_shared<std::packaged_task<Rows()>>([&disk, next] { return disk.select(next, page_messages); });
            read = task->get_future();
            disk.worker.post([task] { (*task)(); });
        }
        if (loaded.empty()) continue;
        spin_for(disk.load.work);
        loaded.pop_front();
        acknowledged += 1;
    }
}

template <typename Run>
double seconds_of(const Run& run) {
    const auto begin = Clock::now();
    run();
    return Seconds(Clock::now() - begin).count();
}

} // namespace

double measure_slow_store(const std::string& file) {
    constexpr int rounds = 11;
    Sqlite sqlite(file, 40'000);
    EventLoop worker;
    std::vector<double> medians;
    std::puts("SQLite with a delay, on a worker: throughput relative to a double buffer");
    for (const Load& load : {Load{microseconds(20'000), microseconds(100), 4'000}, Load{microseconds(2'000), microseconds(10), 40'000}}) {
        Disk disk{load, sqlite, worker};
        std::vector<double> off, on;
        for (int round = 0; round < rounds; ++round) {
            const double by_hand = seconds_of([&] { consume_with_double_buffer(disk); });
            off.push_back(by_hand / seconds_of([&] { consume_with_group(disk, false); }));
            on.push_back(by_hand / seconds_of([&] { consume_with_group(disk, true); }));
        }
        std::printf("  %2jd ms a read, %3jd us a message: read-ahead off %.2f (%.2f to %.2f), on %.2f (%.2f to %.2f)\n",
                    std::intmax_t{load.delay.count() / 1000}, std::intmax_t{load.work.count()}, median(off), quantile(off, 0.1),
                    quantile(off, 0.9), median(on), quantile(on, 0.1), quantile(on, 0.9));
        medians.push_back(median(on));
    }
    worker.stop();
    return quantile(medians, 0);
}
