// Healthy brokers and incidents in simulated time, seen through the manual's exporter. For each, it prints a scrape for every 15 s
// of 20 minutes. judge.py has the alerts that each must raise.
#include "../../docs/examples/prometheus/exporter.hpp"
#include "../loads/case.hpp"

namespace {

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

    void add_producer_that_tries() {
        every(tick, [this] { memory.try_acquire(100'000).release(); });
    }

    void acknowledge_every(Queue& queue, Nanoseconds period, Count messages, Count prefetch) {
        queue.stall(prefetch);
        every(period, [&queue, messages] { queue.acknowledge_oldest(messages); });
    }

    void every(Nanoseconds period, const Schedule::Event& event) { world.schedule.every(period, tick * (1 + world.dice.below(period / tick)), event); }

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

    void print_scrapes(const std::string& name) {
        for (Nanoseconds now = 0, blocked_until = 0; now <= 20 * minute; now += tick) {
            if (now < blocked_until) {
                simulated_ms += tick / millisecond;
            } else {
                const Count reads_before = first_group().stats().fetches;
                run(tick);
                watch_.tick(first_group());
                blocked_until = now + (first_group().stats().fetches - reads_before) * blocking_read_;
            }
            if (now % (15 * second) != 0) continue;
            std::cout << "scrape " << now / (15 * second) << '\n';
            write_groups(std::cout, {{name, first_group().stats()}});
            write_stalls(std::cout, {{name, watch_.longest()}});
            write_trackers(std::cout, {{name, memory.stats()}});
        }
    }

  private:
    StallWatch watch_;
    std::deque<Producer> producers_;
    Nanoseconds blocking_read_ = 0;
};

void simulate(const char* name, void (*set_up)(Watched&)) {
    Watched broker;
    set_up(broker);
    broker.print_scrapes(name);
}

constexpr Habit small_producer{Call::reserve, 100'000, tick, tick};

void simulate_healthy_loads() {
    simulate("idle", [](Watched& broker) {
        for (Queue* queue : broker.add_named("idle", 10, 1'000, 0)) queue->stall(50);
    });
    simulate("keeps_up", [](Watched& broker) {
        for (Queue* queue : broker.add_named("live", 10, 1'000, 0)) {
            broker.every(tick, [queue] { queue->write(2 * tick); });
            broker.acknowledge_every(*queue, tick, 10, 50);
        }
        broker.add_producers(1, small_producer);
    });
    simulate("backlogs", [](Watched& broker) {
        broker.add_backlogs();
        broker.add_idle_caches();
        broker.add_producer_that_tries();
    });
    simulate("background_reads", [](Watched& broker) {
        broker.world.disk.read_time = 3 * second;
        broker.world.reads_ahead = true;
        broker.add_backlogs();
    });
    simulate("large_messages", [](Watched& broker) { broker.acknowledge_every(*broker.add_named("large", 1, 257 * KiB, long_backlog)[0], tick, 5, 10); });
    simulate("rare_polls", [](Watched& broker) {
        for (Queue* queue : broker.add_named("polled", 2'000, 1'000, 0)) {
            broker.every(2 * minute, [queue] { queue->push_committed(1); });
            broker.every(2 * minute, [queue] { queue->poll(50); });
        }
        broker.add_idle_caches();
    });
    simulate("slow_consumer_at_own_limit", [](Watched& broker) { broker.acknowledge_every(broker.add_victim(1'000, 100'000), 5 * second, 1, 1'000); });
    simulate("long_jobs_at_own_limits", [](Watched& broker) {
        for (Queue* queue : broker.add_named("jobs", 100, 1'000, 1'000, 100'000)) broker.acknowledge_every(*queue, 2 * minute, 1, 1'000);
    });
    simulate("rare_failed_read", [](Watched& broker) {
        Queue* queue = broker.add_backlogs("healthy", 1)[0];
        broker.every(tick, [queue] { queue->reads_fail_after = queue->stats().fetches % 300 == 0 ? millisecond : 0; });
    });
    simulate("throttled_producers", [](Watched& broker) {
        broker.add_backlogs();
        broker.add_producers(100, {Call::reserve, MiB, 0, 2 * second});
    });
    simulate("large_prefetch", [](Watched& broker) {
        for (Queue* queue : broker.add_named("greedy", 100, 10'000, 3'000)) broker.acknowledge_every(*queue, 3 * second, 1, 1'000);
        broker.add_producers(1, small_producer);
    });
    simulate("consumer_pauses_during_read", [](Watched& broker) {
        broker.world.disk.read_time = second;
        Queue& queue = broker.add_victim(1'000);
        queue.write(hour); // far behind the consumer
        queue.stall(10);
        queue.stall(0);
    });
}

void simulate_wasteful_reads() {
    simulate("short_pages", [](Watched& broker) {
        for (Queue* queue : broker.add_named("crowded", 300, 70'000, 2'000)) broker.acknowledge_every(*queue, second, 1, 20);
    });
    simulate("short_pages_at_slow_store", [](Watched& broker) {
        broker.add_backlogs("victim", 10, 2'000);
        broker.block_in_reads(2 * tick);
    });
    simulate("short_pages_beside_backlogs", [](Watched& broker) {
        broker.add_backlogs("victim", 10, 2'000);
        broker.add_backlogs();
    });
    simulate("pages_read_twice", [](Watched& broker) {
        for (Queue* queue : broker.add_named("slow", 100, 5'000, 3'000)) broker.acknowledge_every(*queue, 5 * tick, 1, 5);
        broker.add_producers(1, {Call::reserve, 56 * MiB, 5 * second, tick});
    });
}

void simulate_queues_that_stand_still() {
    simulate("store_down", [](Watched& broker) { broker.fail_reads(broker.add_backlogs("victim"), millisecond); });
    simulate("all_reads_hang", [](Watched& broker) { broker.fail_reads(broker.add_backlogs("victim"), hour); });
    simulate("damaged_message", [](Watched& broker) {
        broker.add_backlogs();
        broker.add_backlogs("victim", 1)[0]->first_unreadable = 6'000;
    });
    simulate("one_read_hangs", [](Watched& broker) {
        broker.add_backlogs();
        broker.fail_reads(broker.add_backlogs("victim", 1), hour);
    });
    simulate("reads_of_one_queue_time_out", [](Watched& broker) {
        broker.add_backlogs();
        broker.fail_reads(broker.add_backlogs("victim", 1), minute);
    });
    simulate("read_hangs_between_polls_and_writes", [](Watched& broker) {
        Queue& queue = broker.add_victim(long_backlog);
        broker.fail_reads({&queue}, hour);
        broker.every(second, [&queue] { queue.poll(50); });
        broker.every(tick, [&queue] { queue.write(2 * tick); });
    });
    simulate("each_rare_retry_fails", [](Watched& broker) {
        Queue& queue = broker.add_victim(1'000);
        queue.reads_fail_after = millisecond;
        broker.every(20 * second, [&queue] { queue.poll(50); });
    });
    simulate("lost_commit", [](Watched& broker) {
        Queue& queue = broker.add_victim(0);
        broker.every(tick, [&queue] { queue.write(2 * tick); });
        broker.acknowledge_every(queue, tick, 10, 50);
        broker.at_onset([&queue] { queue.write(hour); });
    });
    simulate("lost_commit_beside_long_polls", [](Watched& broker) {
        Queue& queue = broker.add_victim(0);
        queue.write(hour);
        broker.every(30 * second, [&broker, &queue] {
            queue.stall(10);
            broker.world.schedule.after(20 * second, [&queue] { queue.detach(); });
        });
    });
    simulate("batch_above_own_limit", [](Watched& broker) { broker.add_victim(1'000, 100'000).consume_batches(200, 200, tick); });
}

void simulate_brokers_that_stand_still() {
    simulate("full_and_producer_waits", [](Watched& broker) {
        broker.leak_all_memory();
        broker.add_producers(1, small_producer);
    });
    simulate("full_and_producer_times_out", [](Watched& broker) {
        broker.leak_all_memory();
        broker.world.schedule.every(3 * second, minute + tick, [&broker] {
            const auto request = broker.memory.reserve_async(100'000, [](qc_status /*status*/) {});
            broker.world.schedule.after(3 * second, [&broker, request] { CHECK(broker.memory.cancel(request)); });
        });
    });
    simulate("full_and_producer_tries", [](Watched& broker) {
        broker.leak_all_memory();
        broker.add_producer_that_tries();
    });
    simulate("full_and_producer_pauses", [](Watched& broker) {
        broker.leak_all_memory();
        broker.add_producers(1, {Call::notify_below, 70, tick});
    });
    simulate("dispatcher_hangs", [](Watched& broker) {
        broker.add_backlogs();
        broker.block_in_reads(hour);
    });
    simulate("dispatcher_crawls", [](Watched& broker) {
        broker.add_backlogs("victim", 1);
        broker.block_in_reads(minute);
    });
}

void check_names() {
    CHECK(escaped("Grüße 注文 \xF0\x9F\x93\xA6") == "Grüße 注文 \xF0\x9F\x93\xA6");
    CHECK(escaped("\"\\\n") == R"(\"\\\n)");
    for (const std::string wrong : {"\xFC", "\x80", "\xE6\xB3", "\xC0\xAF", "\xE0\x80\xAF", "\xED\xA0\x80", "\xF4\x90\x80\x80"}) {
        CHECK(escaped(wrong + "x" + wrong) == std::string(wrong.size(), '?') + "x" + std::string(wrong.size(), '?'));
    }
}

} // namespace

int main() {
    check_names();
    simulate_healthy_loads();
    simulate_wasteful_reads();
    simulate_queues_that_stand_still();
    simulate_brokers_that_stand_still();
}
