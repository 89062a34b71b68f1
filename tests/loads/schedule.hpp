// Events in simulated time.
#ifndef QUEUECORE_TESTS_LOADS_SCHEDULE_HPP
#define QUEUECORE_TESTS_LOADS_SCHEDULE_HPP

#include "../harness/memory_cap.hpp"
#include "../harness/simulated_clock.hpp"
#include "../harness/units.hpp"

#include <functional>
#include <map>

class Schedule {
  public:
    using Event = std::function<void()>;

    Nanoseconds now() const { return now_; }

    void at(Nanoseconds time, Event event) { events_.emplace(time, std::move(event)); }
    void after(Nanoseconds delay, Event event) { at(now_ + delay, std::move(event)); }
    void every(Nanoseconds period, const Event& event) { every(period, period, event); }
    void every(Nanoseconds period, Nanoseconds first_delay, const Event& event) {
        // NOLINTNEXTLINE(clang-analyzer-cplusplus.NewDeleteLeaks): the analyzer loses track of the copied std::function
        after(first_delay, [this, period, event] {
            event();
            every(period, event);
        });
    }

    // Runs all events of the next moment. If there is none up to `end`, goes there and returns false.
    bool advance(Nanoseconds end) {
        if (!has_event_until(end)) {
            go_to(end);
            return false;
        }
        go_to(events_.begin()->first);
        while (has_event_until(now_)) events_.extract(events_.begin()).mapped()();
        return true;
    }

    // Runs all events of the next moment, however late. If there is none, returns false without touching the clock.
    bool advance() { return !events_.empty() && advance(events_.begin()->first); }

  private:
    // The library's clock follows this one, and continues from where the previous broker left it.
    void go_to(Nanoseconds time) {
        simulated_ms += static_cast<std::int64_t>(time / millisecond - now_ / millisecond);
        now_ = time;
    }
    bool has_event_until(Nanoseconds time) const { return !events_.empty() && events_.begin()->first <= time; }

    Nanoseconds now_ = 0;
    std::multimap<Nanoseconds, Event> events_;
};

#endif
