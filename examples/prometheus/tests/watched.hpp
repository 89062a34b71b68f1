// A simulated broker with the manual's exporter. It prints a scrape for every 15 s of 20 minutes.
#ifndef QUEUECORE_TESTS_MONITORING_WATCHED_HPP
#define QUEUECORE_TESTS_MONITORING_WATCHED_HPP

#include "../exporter.hpp"
#include "../../../tests/harness/test_case.hpp"
#include "../../../tests/loads/case.hpp"

using namespace example;

constexpr Nanoseconds tick = 100 * millisecond;
constexpr Nanoseconds minute = 60 * second;
constexpr Count long_backlog = 130'000;

class Watched : public Broker {
  public:
    Watched() : Broker(Setup{64 * MiB, 1, Tenants::none, tick}) {}

    std::vector<Queue*> add_named(const char* name, Count count, Bytes bytes, Count stored, Bytes limit = 0) {
        world.queue_options.limit_bytes = limit;
        auto queues = add_many(count, {bytes}, stored);
        for (const Queue* queue : queues) watch_.add(first_group(), queue->id(), name);
        return queues;
    }

    // Adds queues whose consumers take 100 messages a second from a backlog.
    std::vector<Queue*> add_backlogs(const char* name = "healthy", Count count = 10, Bytes limit = 0) {
        auto queues = add_named(name, count, 1'000, long_backlog, limit);
        for (Queue* queue : queues) acknowledge_every(*queue, tick, 10, 50);
        return queues;
    }

    // Adds healthy backlogs, and returns a queue without consumers beside them.
    Queue& add_victim(Count stored, Bytes limit = 0) {
        add_backlogs();
        return *add_named("victim", 1, 1'000, stored, limit).front();
    }

    void add_idle_caches() {
        for (Queue* queue : add_named("idle", 10, 100'000, 0)) every(tick, [queue] { queue->push_committed(1); });
    }

    void add_producers(Count count, const Habit& habit) {
        while (producers_.size() < count) producers_.emplace_back(world, memory, habit);
    }

    void saturate_write_budget(Nanoseconds write_time) {
        while (producers_.size() < 32) producers_.emplace_back(world, write_budget, Habit{Call::admit, MiB, 0, write_time});
    }

    // The recipe for offline subscribers: each device connects, gets its stored messages, and leaves.
    std::vector<Queue*> connect_devices(Count count, Count stored, Count prefetch = 50) {
        auto devices = add_named("device", count, 1'000, stored);
        for (Queue* device : devices) {
            device->consume(prefetch, millisecond);
            world.schedule.after(second, [device] { device->detach(); });
            world.schedule.after(2 * second, [this, device] { first_group().remove_queue(device->id()); });
        }
        return devices;
    }

    void add_devices(Count per_tick, Count stored, Count prefetch = 50) {
        every(tick, [=, this] { connect_devices(per_tick, stored, prefetch); });
    }

    void add_producer_that_tries() {
        every(tick, [this] { memory.try_acquire(100'000).release(); });
    }

    void acknowledge_every(Queue& queue, Nanoseconds period, Count messages, Count prefetch) {
        queue.stall(prefetch);
        every(period, [&queue, messages] { queue.acknowledge_oldest(messages); });
    }

    void every(Nanoseconds period, const Schedule::Event& event) {
        world.schedule.every(period, tick * (1 + world.dice.below(period / tick)), event);
    }

    void at_onset(const Schedule::Event& fault) { world.schedule.at(minute, fault); }

    void fail_reads(const std::vector<Queue*>& queues, Nanoseconds after) {
        for (Queue* queue : queues) at_onset([=] { queue->reads_fail_after = after; });
    }

    void block_in_reads(Nanoseconds time) {
        at_onset([this, time] { blocking_read_ = time; });
    }

    void leak_all_memory() {
        add_backlogs();
        at_onset([this] { memory.increase(memory.limit()); });
    }

    // Inserts an ID with each tick, and erases it once its write has committed. No write commits during the outage.
    void deduplicate(Nanoseconds outage = 0) {
        every(tick, [this, outage, now = Nanoseconds{0}, pending = std::vector<qc_entry>()]() mutable {
            now += tick;
            if (now < minute || now >= minute + outage) {
                for (const qc_entry entry : std::exchange(pending, {})) CHECK(history.erase(entry));
            }
            pending.push_back(insert_id(std::to_string(now)));
        });
    }
    qc_entry insert_id(const std::string& id, std::chrono::seconds age = {}) {
        const auto now = std::chrono::steady_clock::now();
        return history.insert(queuecore::key_from_bytes(id, qc_key{}), 0, now - age, now).entry;
    }

    void print_scrapes(const std::string& name) {
        for (Nanoseconds now = 0, blocked_until = 0; now <= 20 * minute; now += tick) {
            if (now < blocked_until) {
                simulated_ms += tick / millisecond;
            } else {
                const Count reads_before = first_group().stats().fetches;
                run(tick);
                watch_.tick(first_group());
                live_ids_.tick(history);
                blocked_until = now + (first_group().stats().fetches - reads_before) * blocking_read_;
            }
            if (now % (15 * second) != 0) continue;
            std::cout << "scrape " << now / (15 * second) << '\n';
            write_groups(std::cout, {{name, first_group().stats()}});
            write_stalls(std::cout, {{name, watch_.longest()}});
            write_consumer_stalls(std::cout, {{name, watch_.longest_consumer_stall()}});
            write_catch_up_reads(std::cout, {{name, first_group().catch_up_stats()}});
            write_read_causes(std::cout, {{name, first_group().read_causes()}});
            write_missing_messages(std::cout, {{name, first_group().missing_messages()}});
            write_stopped_queues(std::cout, {{name, watch_.stopped_queues()}});
            write_trackers(std::cout, {{name, memory.stats()}, {name + "-writes", write_budget.stats()}});
            write_oldest_live_ids(std::cout, {{name, live_ids_.seconds()}});
            if (dedup_stats) write_deduplicators(std::cout, {{name, dedup_stats()}});
        }
    }

    queuecore::Usage write_budget{16 * MiB};
    queuecore::ChronoHistory<> history{std::chrono::minutes(15)};
    std::function<qc_dedup_stats()> dedup_stats; // empty if the broker has no deduplicator

  private:
    StallWatch watch_;
    LiveIdWatch live_ids_;
    std::deque<Producer> producers_;
    Nanoseconds blocking_read_ = 0;
};

inline void simulate(const char* name, void (*set_up)(Watched&)) {
    Watched broker;
    set_up(broker);
    broker.print_scrapes(name);
}

#endif
