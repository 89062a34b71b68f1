// One thread adds bytes and another subtracts them, on a queue whose broker is half full. The result is the throughput
// of queuecore's shared library, relative to one inlined atomic counter per level. The argument is the limit in MiB per
// pair of threads. With --placement instead, the program shows how the ratio depends on which CPUs one pair runs on.
#include "spread.hpp"
#include "thread_counts.hpp"
#include <queuecore.hpp>

#include <atomic>
#include <map>
#include <thread>

namespace {

using Clock = std::chrono::steady_clock;

class Atomic {
  public:
    explicit Atomic(std::uint64_t limit, Atomic* parent = nullptr) : limit_(limit), parent_(parent) {}
    void increase(std::uint64_t bytes) {
        bytes_ += bytes;
        if (parent_ != nullptr) parent_->bytes_ += bytes;
    }
    void decrease(std::uint64_t bytes) { increase(-bytes); }
    // This is cheaper than a real reservation, which must not exceed the limit.
    qc_status reserve(std::uint64_t bytes) {
        increase(bytes);
        return QC_OK;
    }
    bool is_below(int percent) const { return bytes_ * 100 < limit_ * percent; }
    int percent() const { return static_cast<int>(bytes_ * 100 / limit_); }

  private:
    std::uint64_t limit_;
    Atomic* parent_;
    alignas(128) std::atomic<std::uint64_t> bytes_{0};
};

// Only `plain` leaves the placement to the scheduler, which may run both threads on one CPU, without any contention.
enum class Shape { plain, pinned, one_processor, reserve, is_below, percent };

// Pins the calling thread to one of its permitted CPUs. The index wraps around.
void pin(int index) {
    cpu_set_t set;
    if (sched_getaffinity(0, sizeof set, &set) != 0) std::abort();
    index %= CPU_COUNT(&set);
    for (int cpu = 0; cpu < CPU_SETSIZE; ++cpu) {
        if (CPU_ISSET(cpu, &set) && index-- != 0) CPU_CLR(cpu, &set);
    }
    if (sched_setaffinity(0, sizeof set, &set) != 0) std::abort();
}

template <Shape shape, typename Tracker>
bool produce(Tracker& queue, Tracker& broker, std::uint64_t bytes) {
    if (shape == Shape::reserve) return queue.reserve(bytes) == QC_OK;
    if (shape == Shape::is_below && !(queue.is_below(70) && broker.is_below(70))) return false;
    if (shape == Shape::percent && !(queue.percent() < 70 && broker.percent() < 70)) return false;
    queue.increase(bytes);
    return true;
}

constexpr int batch = 256, batches_in_flight = 3, batches = 4000;

// A producer and its consumer synchronize once per batch, so that this costs little compared with the counting.
template <Shape shape, typename Tracker>
void run_pair(int pair, Tracker& queue, Tracker& broker, std::uint64_t bytes) {
    alignas(128) std::atomic<int> produced{0}, consumed{0};
    std::thread producer([&, bytes] {
        if (shape != Shape::plain) pin(2 * pair);
        for (int done = 0; done < batches; produced.store(++done, std::memory_order_release)) {
            while (done - consumed >= batches_in_flight) std::this_thread::yield();
            for (int i = 0; i < batch; ++i) {
                if (!produce<shape>(queue, broker, bytes)) std::abort();
            }
        }
    });
    if (shape != Shape::plain) pin(shape == Shape::one_processor ? 2 * pair : 2 * pair + 1);
    for (int done = 0; done < batches; consumed.store(++done, std::memory_order_release)) {
        while (done == produced) std::this_thread::yield();
        for (int i = 0; i < batch; ++i) queue.decrease(bytes);
    }
    producer.join();
}

// Returns the throughput in messages per second.
template <Shape shape, typename Tracker>
double rate(int pairs, std::uint64_t limit, std::uint64_t bytes) {
    Tracker broker(limit), queue(limit, &broker);
    queue.increase(limit / 1000 * 455);
    const auto start = Clock::now();
    std::vector<std::thread> consumers;
    for (int pair = 0; pair < pairs; ++pair) {
        consumers.emplace_back([&, pair] { run_pair<shape>(pair, queue, broker, bytes); });
    }
    for (std::thread& consumer : consumers) consumer.join();
    return 1.0 * pairs * batch * batches / std::chrono::duration<double>(Clock::now() - start).count();
}

template <Shape shape>
void row(const char* name, int pairs, std::uint64_t limit) {
    std::printf("%-10s", name);
    std::vector<double> nanoseconds;
    for (const std::uint64_t kib : {1, 10, 100}) {
        std::vector<double> ratios(7);
        for (double& ratio : ratios) {
            const double ours = rate<shape, queuecore::Usage>(pairs, limit, kib << 10);
            ratio = ours / rate<shape, Atomic>(pairs, limit, kib << 10);
            nanoseconds.push_back(1e9 / ours);
        }
        print_spread(ratios);
    }
    print_spread(nanoseconds);
    std::puts("");
}

// Returns the time in nanoseconds to transfer a cache line between the threads of a pinned pair.
double transfer_time() {
    constexpr int transfers = 40'000;
    alignas(128) std::atomic<int> turn{0};
    const auto pass_back_and_forth = [&](int side) {
        pin(side);
        for (int own = side; own < transfers; own += 2) {
            while (turn != own) {}
            turn.store(own + 1, std::memory_order_release);
        }
    };
    const auto start = Clock::now();
    std::thread first(pass_back_and_forth, 0), second(pass_back_and_forth, 1);
    first.join();
    second.join();
    return std::chrono::duration<double, std::nano>(Clock::now() - start).count() / transfers;
}

// A hypervisor may move virtual CPUs at any time, so each round is classified by the transfer time before and after it.
void print_placements() {
    cpu_set_t permitted;
    if (sched_getaffinity(0, sizeof permitted, &permitted) != 0 || CPU_COUNT(&permitted) < 2) {
        std::puts("--placement needs two processors");
        return;
    }
    constexpr std::uint64_t limit = 717 << 20, bytes = 1 << 10;
    constexpr double far_nanoseconds = 150;
    struct Rounds {
        std::vector<double> transfer, atomic, tracker, ratio;
    };
    std::map<std::string, Rounds> placements;
    const auto add = [&](const char* placement, double transfer, double atomic, double tracker) {
        Rounds& rounds = placements[placement];
        rounds.transfer.push_back(transfer);
        rounds.atomic.push_back(1e9 / atomic);
        rounds.tracker.push_back(1e9 / tracker);
        rounds.ratio.push_back(tracker / atomic);
    };
    for (int round = 0; round < 500; ++round) {
        add("one processor", 0, rate<Shape::one_processor, Atomic>(1, limit, bytes),
            rate<Shape::one_processor, queuecore::Usage>(1, limit, bytes));
        const double before = transfer_time();
        const double atomic = rate<Shape::pinned, Atomic>(1, limit, bytes),
                     tracker = rate<Shape::pinned, queuecore::Usage>(1, limit, bytes);
        const bool was_far = before > far_nanoseconds, is_far = transfer_time() > far_nanoseconds;
        add(was_far != is_far ? "two, changing" : is_far ? "two, far" : "two, near", before, atomic, tracker);
    }
    std::puts("\nThe placement and its rounds; ns for a transfer, for the atomic's message and for the tracker's; their ratio");
    for (const auto& [placement, rounds] : placements) {
        std::printf("%-14s %4zu", placement.c_str(), rounds.ratio.size());
        for (const auto& figures : {rounds.transfer, rounds.atomic, rounds.tracker, rounds.ratio}) print_spread(figures);
        std::puts("");
    }
}

} // namespace

int main(int count, char** arguments) {
    if (count > 1 && arguments[1] == std::string("--placement")) {
        print_placements();
        return 0;
    }
    const std::uint64_t mib_per_pair = count > 1 ? std::stoull(arguments[1]) : 717;
    for (const int threads : thread_counts("2")) {
        const int pairs = (threads + 1) / 2;
        const std::uint64_t mib = mib_per_pair * pairs;
        std::printf("\n%d threads add and %d subtract, limit %lu MiB: times one atomic number per level\n", pairs, pairs, mib);
        std::printf("%17s %23s %23s %31s\n", "1 KiB", "10 KiB", "100 KiB", "ns per message");
        row<Shape::plain>("increase", pairs, mib << 20);
        row<Shape::pinned>("pinned", pairs, mib << 20);
        row<Shape::reserve>("reserve", pairs, mib << 20);
        row<Shape::is_below>("is_below", pairs, mib << 20);
        row<Shape::percent>("percent", pairs, mib << 20);
    }
}
