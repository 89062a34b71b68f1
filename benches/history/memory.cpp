// history-memory [IDS]: measures the resident memory of this many IDs per window, in one history or in one per queue.
//
// Publishes go to random queues, of which the busiest gets three times as many as the quietest, and gc runs 300 times per
// window. After three windows, the traffic falls to 1 % for three more. Each row has a process, and so a heap, of its own.
#include <queuecore.hpp>

#include <cstdio>
#include <fstream>
#include <random>

#include <malloc.h>
#include <sys/wait.h>
#include <unistd.h>

namespace {

constexpr std::int64_t window = 300'000'000'000;

double resident_bytes() {
    std::ifstream pages("/proc/self/statm");
    double total = 0, resident = 0, in_files = 0;
    pages >> total >> resident >> in_files;
    return (resident - in_files) * static_cast<double>(sysconf(_SC_PAGESIZE));
}

void measure(std::size_t count, std::int64_t ids) {
    const double before = resident_bytes();
    std::vector<queuecore::History<>> histories;
    while (histories.size() < count) histories.emplace_back(window);
    std::mt19937_64 random(count);
    std::int64_t now = 0, next_gc = 0;
    const auto run = [&](std::int64_t ids_per_window) {
        for (const std::int64_t end = now + 3 * window; now < end; now += window / ids_per_window) {
            const std::size_t one = random() % count, other = random() % count;
            auto& history = histories[random() % 2 == 0 ? one : std::min(one, other)];
            history.erase(history.insert(queuecore::key_from_bytes(std::to_string(now), qc_key{}), 0, now).entry);
            if (now < next_gc) continue;
            next_gc = now + window / 300;
            for (auto& each : histories) each.gc(now, SIZE_MAX);
        }
        return resident_bytes() - before;
    };
    const double peak = run(ids), after_burst = run(ids / 100);
#ifdef __GLIBC__
    malloc_trim(0);
#endif
    std::printf("%9zu %13.0f %14.0f %% %16.0f %%\n", count, peak / static_cast<double>(ids), 100 * after_burst / peak,
                100 * (resident_bytes() - before) / peak);
}

} // namespace

int main(int argc, char** argv) {
    const std::int64_t ids = argc > 1 ? std::strtoll(argv[1], nullptr, 10) : 2'000'000;
    if (ids < 100 || ids > window) return std::fputs("usage: history-memory [IDS], with at least 100 IDs\n", stderr), 2;
    std::puts("histories  bytes per ID  left after burst  after malloc_trim");
    for (const std::size_t count : {1, 10, 100, 400, 4'000}) {
        std::fflush(stdout);
        if (fork() == 0) return measure(count, ids), 0;
        if (int status = 0; wait(&status) < 0 || status != 0) return 1;
    }
}
