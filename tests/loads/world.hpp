// What the queues of a simulated broker share: the clock, the disk and the settings.
#ifndef QUEUECORE_TESTS_LOADS_WORLD_HPP
#define QUEUECORE_TESTS_LOADS_WORLD_HPP

#include "../harness/dice.hpp"
#include "schedule.hpp"
#include <queuecore.h>

#include <algorithm>
#include <vector>

constexpr Nanoseconds network_delay = millisecond / 2;
constexpr Nanoseconds hour = 3'600 * second, never = 1'000'000 * second;

// The store that all queues of a broker share.
struct Disk {
    Nanoseconds read_time = 0;    // give or take a quarter; 0: it answers at once
    Nanoseconds time_per_row = 0; // a read takes this and `time_per_mib` in addition
    Nanoseconds time_per_mib = 0;
    Nanoseconds write_time = 0; // 0: a message is stored before its push
    bool commits_in_groups = false;
    bool returns_short_pages = false;
    bool returns_deleted_rows = false;  // as a log does that retains acknowledged messages
    bool hides_errors = false;          // every read returns an empty page, which stops its queue
    Bytes bytes_per_second = 100 * MiB; // for the writes of Queue::flood
    Nanoseconds flooded_until = 0;
};

// The connections of a store, for which reads wait in FIFO order.
class Connections {
  public:
    explicit Connections(Count count) : busy_until_(count) {}

    bool has_free(Nanoseconds now) const { return std::ranges::min(busy_until_) <= now; }

    // Returns the time from now until a new read of this duration has ended.
    Nanoseconds occupy(Nanoseconds now, Nanoseconds duration) {
        Nanoseconds& end = *std::min_element(busy_until_.begin(), busy_until_.end());
        end = std::max(end, now) + duration;
        return end - now;
    }

  private:
    std::vector<Nanoseconds> busy_until_;
};

// Why the store has ended a page.
enum class PageEnd { no_more_rows, no_room, stopped_early, failed };

struct World {
    // Returns a time, give or take a quarter.
    Nanoseconds about(Nanoseconds time) { return time * (750 + dice.below(501)) / 1000; }

    Schedule schedule;
    Dice dice{7};
    Disk disk;
    qc_queue_options queue_options{};
    bool reports_sent = false;      // BasicBroker::set_reclaim_percent() sets it
    bool releases_manually = false; // instead: release_body() when a write completes, from 50 % usage
    Nanoseconds send_time = network_delay;
    bool reads_ahead = std::getenv("READ_AHEAD") != nullptr;
    // Runs inside each read. If that is asynchronous, the event that it returns runs once the group has its result.
    std::function<Schedule::Event(qc_queue_id, PageEnd)> on_read = [](qc_queue_id /*queue*/, PageEnd /*end*/) { return [] {}; };

    // The bodies that the broker has created and not yet freed, whatever the trackers say. It includes reads in progress.
    Bytes body_bytes = 0;
    Bytes peak_body_bytes = 0;
};

#endif
