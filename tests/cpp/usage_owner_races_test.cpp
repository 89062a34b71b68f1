// A tracker's owner keeps counting while another thread takes the count back. No change may be lost or counted twice.
//
// Loom checks this protocol with ordinary fences, so only this test depends on what membarrier really does. It needs two
// free CPUs to find a fault, but passes with any number.
#include "../harness/barriers.hpp"
#include "../harness/sample.hpp"
#include "../harness/simulated_clock.hpp"

#include <sched.h>
#include <sys/time.h>
#include <thread>
#include <vector>

namespace {

using queuecore::Usage;

// Each test runs for this long, but a busy machine still has to complete `fewest_races`.
constexpr double seconds_per_test = is_sample ? 0.3 : 1.5;
constexpr int fewest_races = 24;

// Unlike clock_gettime(), this is not simulated.
double real_seconds() {
    timeval now{};
    CHECK_EQUAL(gettimeofday(&now, nullptr), 0);
    return static_cast<double>(now.tv_sec) + static_cast<double>(now.tv_usec) / 1e6;
}

// The CPUs that this process may use.
const std::vector<int> cpus = [] {
    cpu_set_t allowed;
    CHECK_EQUAL(sched_getaffinity(0, sizeof allowed, &allowed), 0);
    std::vector<int> numbers;
    for (int cpu = 0; cpu < CPU_SETSIZE; ++cpu) {
        if (CPU_ISSET(cpu, &allowed)) numbers.push_back(cpu);
    }
    return numbers;
}();

// A busy machine would often run both threads on the same CPU, where they cannot race.
void pin_to(int cpu) {
    cpu_set_t only;
    CPU_ZERO(&only);
    CPU_SET(cpu, &only);
    CHECK_EQUAL(sched_setaffinity(0, sizeof only, &only), 0);
}

// Repeats `step` until it returns true. It yields only if the other thread needs the same CPU.
template <typename Step>
void spin_until(const Step& step) {
    while (!step()) {
        if (cpus.size() == 1) std::this_thread::yield();
    }
}

// Writes to memory that is not cached. The thread's next store then waits behind these in the CPU's store buffer, where
// other threads cannot see it without the barrier.
void delay_next_store() {
    static std::vector<char> memory(std::size_t{32} << 20U);
    static std::size_t position = 0;
    for (int store = 0; store < 8; ++store) {
        position = (position + 1'000'003 * 64) % memory.size();
        *static_cast<volatile char*>(&memory[position]) = 1;
    }
}

// Runs many races. In each, this thread constructs a `Race`, which makes it an owner, and then repeats `owner_step` for
// as long as a second thread is in `take_over`.
template <typename Race>
void run_races(const char* name) {
    alignas(128) std::atomic<Race*> offered{nullptr};
    alignas(128) std::atomic<bool> is_over{false};
    pin_to(cpus.front());
    std::thread second([&] {
        pin_to(cpus.back());
        spin_until([&] {
            if (Race* const race = offered) {
                race->take_over();
                offered = nullptr;
            }
            return is_over.load();
        });
    });
    const int barriers_before = barriers;
    int races = 0, wrong = 0;
    for (const double end = real_seconds() + seconds_per_test; races < fewest_races || real_seconds() < end; ++races) {
        // Skip the pause after the previous barrier, in which no thread would become an owner.
        simulated_ms += 20'000;
        Race race(races);
        offered.store(&race, std::memory_order_release);
        spin_until([&] {
            race.owner_step();
            return offered == nullptr;
        });
        wrong += race.is_correct() ? 0 : 1;
    }
    is_over = true;
    second.join();
    std::fprintf(stderr, "%s: %d wrong in %d races, with %d barriers\n", name, wrong, races, barriers - barriers_before);
    CHECK_EQUAL(wrong, 0);
    CHECK_EQUAL(barriers - barriers_before, expects_owners() ? races : 0);
}

// Makes one of three kinds of change, and returns it.
std::int64_t change(Usage& tracker, std::size_t kind, std::int64_t bytes) {
    switch (kind % 3) {
        case 0: CHECK_EQUAL(qc_usage_increase(tracker.c_ptr(), bytes), QC_OK); return bytes;
        case 1: CHECK_EQUAL(qc_usage_try_reserve(tracker.c_ptr(), bytes), QC_OK); return bytes;
        default: CHECK_EQUAL(qc_usage_decrease(tracker.c_ptr(), bytes), QC_OK); return -bytes;
    }
}

// Only the first tracker that the second thread changes costs a barrier. It takes the others back without one, while their
// owner is finding out that its generation has ended. The first tracker varies, so the barriers show that all had an owner.
template <std::size_t count>
class Changes {
  public:
    explicit Changes(int number) : number_(number), target_(number % count) {
        for (std::size_t index = 0; index < count; ++index) {
            trackers_[index].increase(initial_bytes);
            count_until_owner(trackers_[index]);
        }
    }

    void owner_step() {
        const std::size_t index = target_;
        delay_next_store();
        by_owner_[index] += change(trackers_[index], steps_++, 1);
    }

    void take_over() {
        for (std::size_t turn = number_; turn < number_ + count; ++turn) {
            const std::size_t index = turn % count;
            target_ = index;
            // Vary the owner's head start, so that either thread can reach the tracker first.
            for (volatile std::size_t left = number_ * 37 % 1'000; left > 0;) left = left - 1;
            by_second_[index] += change(trackers_[index], number_ / count + index, 1000);
        }
    }

    bool is_correct() const {
        for (std::size_t index = 0; index < count; ++index) {
            if (trackers_[index].bytes() != initial_bytes + changes_to_own + by_owner_[index] + by_second_[index]) return false;
        }
        return true;
    }

  private:
    static constexpr std::int64_t initial_bytes = 1'000'000;
    std::size_t number_;
    std::array<Usage, count> trackers_;
    alignas(128) std::atomic<std::size_t> target_; // the tracker that both threads change next
    alignas(128) std::size_t steps_ = 0;
    std::array<std::int64_t, count> by_owner_{};
    alignas(128) std::array<std::int64_t, count> by_second_{};
};

// The limit has room for one reservation. The owner keeps making and releasing it, while the second thread tries to get it.
class LastBytes {
  public:
    explicit LastBytes(int /*number*/) { count_until_owner(tracker_); }

    void owner_step() {
        delay_next_store();
        if (!tracker_.try_reserve(bytes)) return;
        both_held_ |= second_holds_;
        tracker_.decrease(bytes);
    }

    void take_over() {
        // A lost release would leave no room ever again, so the attempts are limited.
        for (int attempt = 0; attempt < 100 && !second_holds_; ++attempt) second_holds_ = tracker_.try_reserve(bytes);
        // A refusal leaves the owner alone, but every race must end with a take-over.
        tracker_.increase(1);
    }

    bool is_correct() const { return !both_held_ && tracker_.bytes() == changes_to_own + 1 + (second_holds_ ? bytes : 0); }

  private:
    static constexpr std::int64_t bytes = 60;
    Usage tracker_{changes_to_own + 100};
    alignas(128) bool both_held_ = false;
    alignas(128) std::atomic<bool> second_holds_{false};
};

void a_take_over_loses_no_change() { run_races<Changes<1>>("one tracker"); }
void a_take_over_without_its_own_barrier_loses_no_change() { run_races<Changes<4>>("four trackers"); }
void a_take_over_does_not_grant_the_last_bytes_twice() { run_races<LastBytes>("at the limit"); }

} // namespace

int main() {
    a_take_over_loses_no_change();
    a_take_over_without_its_own_barrier_loses_no_change();
    a_take_over_does_not_grant_the_last_bytes_twice();
}
