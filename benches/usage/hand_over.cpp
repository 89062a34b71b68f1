// Measures the cost of taking counts back from the threads that own them, which requires a barrier: the system call membarrier.
// The optional argument is the number of seconds per pattern of hand-overs.
//
// All times are real times, so they include any wait for a CPU.
#include "queue_tree.hpp"
#include "spread.hpp"
#include <queuecore.hpp>

#include <array>
#include <barrier>
#include <cstdarg>
#include <dlfcn.h>
#include <linux/membarrier.h>
#include <mutex>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

namespace {

using Tree = QueueTree<queuecore::Usage>;

double now_ms() { return std::chrono::duration<double, std::milli>(std::chrono::steady_clock::now().time_since_epoch()).count(); }

struct Barrier {
    double begin, end;
};
using Barriers = std::vector<Barrier>;
// Where the current thread records its barriers, if it does.
thread_local Barriers* recorded = nullptr;

} // namespace

// Replaces the C library's function, through which the library calls membarrier. Like that function, it always passes six arguments.
extern "C" long syscall(long number, ...) noexcept {
    static const auto real = reinterpret_cast<long (*)(long, ...)>(dlsym(RTLD_NEXT, "syscall"));
    std::array<long, 6> args{};
    va_list list;
    va_start(list, number);
    for (long& arg : args) arg = va_arg(list, long);
    va_end(list);
    const bool is_timed = recorded != nullptr && number == SYS_membarrier && static_cast<int>(args[0]) == MEMBARRIER_CMD_PRIVATE_EXPEDITED;
    const double begin = is_timed ? now_ms() : 0;
    const long result = real(number, args[0], args[1], args[2], args[3], args[4], args[5]);
    if (is_timed) recorded->push_back({begin, now_ms()});
    return result;
}

namespace {

// Each row has its own process, because the pause after a barrier and disable_membarrier() would affect later rows.
void in_new_process(auto print_row) {
    std::fflush(stdout);
    const pid_t child = fork();
    if (child == 0) {
        print_row();
        std::exit(0);
    }
    if (int status = 0; child < 0 || waitpid(child, &status, 0) != child || status != 0) throw std::runtime_error("a row has failed");
}

void move_queues(bool uses_membarrier) {
    if (!uses_membarrier) queuecore::disable_membarrier();
    std::vector<double> times, counts;
    for (int round = 0; round < 5; ++round) {
        Tree tree(10'000);
        tree.send_to_each(messages_to_own);
        Barriers barriers;
        std::atomic<bool> is_done{false};
        const std::jthread second([&] {
            recorded = &barriers;
            const double begin = now_ms();
            tree.send_to_each(1);
            times.push_back(now_ms() - begin);
            counts.push_back(barriers.size());
            is_done = true;
        });
        while (!is_done) {} // A barrier is much cheaper if it has no running thread to interrupt.
    }
    std::printf("%-20s", uses_membarrier ? "default" : "disable_membarrier()");
    print_spread(times);
    print_spread(counts);
    std::puts("");
}

// Each thread repeatedly sends messages to all queues of a tree, and then swaps that tree for the one that was handed in last.
struct Pattern {
    const char* name;
    int threads, queues, messages;
    bool is_fresh = false;   // A thread replaces the tree that it has taken over, since new trackers get an owner soonest.
    bool is_in_step = false; // The threads wait for each other before they swap, so that their barriers can overlap.
};

std::vector<Barriers> run(const Pattern& pattern, double end) {
    std::vector<Barriers> barriers(pattern.threads);
    auto spare = std::make_unique<Tree>(pattern.queues);
    std::mutex spare_mutex;
    std::barrier step(pattern.threads);
    const auto work = [&](Barriers* own) {
        recorded = own;
        for (auto tree = std::make_unique<Tree>(pattern.queues); now_ms() < end;) {
            tree->send_to_each(pattern.messages);
            if (pattern.is_in_step) step.arrive_and_wait();
            {
                const std::lock_guard lock(spare_mutex);
                tree.swap(spare);
            }
            tree->send_to_each(1);
            if (pattern.is_fresh) tree = std::make_unique<Tree>(pattern.queues);
        }
        step.arrive_and_drop();
    };
    std::vector<std::jthread> threads;
    for (Barriers& own : barriers) threads.emplace_back(work, &own);
    threads.clear();
    return barriers;
}

// The most time that one thread has spent in barriers within a window of this length. Some such window starts with a barrier.
double most_within(const Barriers& barriers, double window) {
    double most = 0;
    for (auto first = barriers.begin(); first != barriers.end(); ++first) {
        const double end = first->begin + window;
        double sum = 0;
        for (auto it = first; it != barriers.end() && it->begin < end; ++it) sum += std::min(it->end, end) - it->begin;
        most = std::max(most, sum);
    }
    return most;
}

void print_pattern(const Pattern& pattern, double seconds) {
    const double begin = now_ms();
    const std::vector<Barriers> threads = run(pattern, begin + 1000 * seconds);
    const double elapsed = now_ms() - begin;
    std::vector<double> microseconds;
    double percent = 0, worst_second = 0;
    for (const Barriers& barriers : threads) {
        for (const Barrier& barrier : barriers) microseconds.push_back(1000 * (barrier.end - barrier.begin));
        percent = std::max(percent, 100 * most_within(barriers, elapsed) / elapsed);
        worst_second = std::max(worst_second, most_within(barriers, 1000));
    }
    std::printf("%-40s %7d %10.1f", pattern.name, pattern.threads, 1000 * microseconds.size() / elapsed);
    if (!microseconds.empty()) {
        std::printf(" %10.1f %11.1f %8.3f %16.2f%s", median(microseconds), quantile(microseconds, 1), percent, worst_second,
                    percent > 1 || worst_second > 10 ? "  exceeds a goal" : "");
    }
    std::puts("");
}

constexpr int messages_to_own_again = 1'100'000; // After a hand-over, ownership requires about 2 million changes.
constexpr Pattern patterns[] = {
    {.name = "fresh trackers", .threads = 2, .queues = 1, .messages = messages_to_own, .is_fresh = true},
    {.name = "fresh trackers", .threads = 8, .queues = 1, .messages = messages_to_own, .is_fresh = true},
    {.name = "fresh trackers, in step", .threads = 2, .queues = 1, .messages = messages_to_own, .is_fresh = true, .is_in_step = true},
    {.name = "fresh trackers, in step", .threads = 8, .queues = 1, .messages = messages_to_own, .is_fresh = true, .is_in_step = true},
    {.name = "fresh trackers, in step", .threads = 64, .queues = 1, .messages = messages_to_own, .is_fresh = true, .is_in_step = true},
    {.name = "100 queues, turns of 4,200 messages", .threads = 2, .queues = 100, .messages = messages_to_own},
    {.name = "100 queues, turns of 4,200 messages", .threads = 8, .queues = 100, .messages = messages_to_own},
    {.name = "1 queue, turns of 1,100,000 messages", .threads = 2, .queues = 1, .messages = messages_to_own_again},
    {.name = "1 queue, turns of 1,100,000 messages", .threads = 8, .queues = 1, .messages = messages_to_own_again},
};

} // namespace

int main(int argc, char** argv) try {
    const double seconds = argc > 1 ? std::stod(argv[1]) : 3;
    std::puts("\na second thread sends one message to each of 10,000 queues that the first has used: median and range");
    std::printf("%-20s %23s %23s\n", "", "ms", "barriers");
    for (const bool uses_membarrier : {true, false}) in_new_process([&] { move_queues(uses_membarrier); });
    std::puts("\nrepeated hand-overs: the goals are that no thread spends more than 1 % of its time, or 10 ms of any second, in barriers");
    std::printf("%-40s %7s %10s %10s %11s %8s %16s\n", "", "threads", "barriers/s", "median, us", "longest, us", "share, %",
                "worst second, ms");
    for (const Pattern& pattern : patterns) in_new_process([&] { print_pattern(pattern, seconds); });
} catch (const std::exception& error) {
    std::fprintf(stderr, "%s\n", error.what());
    return 1;
}
