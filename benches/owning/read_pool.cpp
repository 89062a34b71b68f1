// Measures which share of a store's capacity a read pool delivers after a restart with many backlogs, and after outages.
// The store has 4 connections, and a read takes 20 ms whatever its size. The timeout is 1 s, far less than a read waits
// for a connection. The brokers mostly sleep, so they all run at the same time.
#include "../usage/spread.hpp"
#include <queuecore/read_pool.hpp>

#include <array>
#include <future>

namespace {

using namespace std::chrono_literals;
namespace owning = queuecore::owning;
using Clock = std::chrono::steady_clock;
using Page = owning::Page<std::uint64_t>;

constexpr std::size_t connections = 4, max_reads = 4 * connections, page_messages = 20, rounds = 3;
constexpr auto read_time = 20ms;
constexpr auto window = 10s;

enum class Health : std::uint8_t { up, failing, hanging };

struct Scenario {
    const char* name;
    Health outage;
    std::chrono::seconds length;
};

struct Size {
    std::size_t queues, limit_mib, max_reads;
};

struct Database {
    void query(Page& page, std::size_t worker) {
        is_cancelled[worker] = false;
        while (health == Health::hanging && !is_cancelled[worker]) std::this_thread::sleep_for(10ms);
        if (health != Health::up) throw std::runtime_error("the store is down");
        std::this_thread::sleep_for(read_time);
        for (std::uint64_t sequence = page.first(); page.add(sequence, 256, sequence);) ++sequence;
    }

    std::atomic<Health> health{Health::up};
    std::array<std::atomic<bool>, connections> is_cancelled{};
};

struct Queue {
    void read(Page& page) {
        reader.submit(page, [&from = database](Page& rows, std::size_t worker) { from.query(rows, worker); });
    }

    Database& database;
    owning::ReadPool::Reader reader;
};

class Broker {
  public:
    explicit Broker(Size size) : group_(queuecore::Usage(size.limit_mib << 20)) {
        group_.set_max_reads(size.max_reads);
        qc_queue_options options{};
        options.page_messages = page_messages;
        for (std::size_t i = 0; i < size.queues; ++i) {
            const auto store = std::make_shared<Queue>(Queue{database_, owning::ReadPool::Reader(pool_)});
            const qc_queue_id queue = group_.add_queue(store, options);
            group_.open(queue, 1, 1'000'000);
            serve(queue);
        }
    }

    // Returns the delivered messages, as a percentage of what whole pages on all connections would deliver.
    double run(Health health, std::chrono::seconds length) {
        database_.health = health;
        std::size_t delivered = 0;
        const auto start = end_of_last_run_;
        while (Clock::now() < start + length) {
            std::this_thread::sleep_for(10ms);
            group_.tick();
            while (const auto ready = group_.next_ready()) delivered += serve(ready.queue);
        }
        end_of_last_run_ = Clock::now();
        const double reads = std::chrono::duration<double>(end_of_last_run_ - start) / read_time * connections;
        return 100.0 * static_cast<double>(delivered) / (reads * page_messages);
    }

  private:
    std::size_t serve(qc_queue_id queue) {
        try {
            return group_.pull(queue, 100, [&](const auto& message) { group_.ack(queue, message.sequence); });
        } catch (const std::exception&) {
            return 0; // the group retries the read
        }
    }

    Clock::time_point end_of_last_run_ = Clock::now(); // the first run includes the startup
    Database database_;
    owning::ReadPool pool_{connections, 1s, [this](std::size_t worker) { database_.is_cancelled[worker] = true; }};
    owning::Group<std::uint64_t, Queue> group_;
};

using Windows = std::array<double, 3>;

Windows measure(Size size, Scenario scenario) {
    Broker broker(size);
    if (scenario.outage != Health::up) {
        broker.run(Health::up, 3s);
        broker.run(scenario.outage, scenario.length);
    }
    Windows percent{};
    for (double& of_window : percent) of_window = broker.run(Health::up, window);
    return percent;
}

struct Row {
    Size size;
    const char* name;
    std::array<std::shared_future<Windows>, rounds> results{};
};

} // namespace

int main() {
    const Scenario scenarios[] = {{"a restart", Health::up, 0s},
                                  {"2 s of errors", Health::failing, 2s},
                                  {"30 s of errors", Health::failing, 30s},
                                  {"30 s of hangs", Health::hanging, 30s}};
    std::vector<Row> rows;
    for (const Size size : {Size{500, 256, max_reads}, Size{5'000, 256, max_reads}, Size{5'000, 256, 0}}) {
        for (const Scenario& scenario : scenarios) {
            rows.push_back({size, scenario.name});
            for (auto& result : rows.back().results) {
                result = std::async(std::launch::async, measure, size, scenario);
                std::this_thread::sleep_for(300ms); // so that the startups do not compete for the CPU
            }
        }
    }
    std::printf("Percent of the store's capacity in the first, second and third 10 s\n");
    for (const Row& row : rows) {
        std::printf("%5zu queues, %4zu MiB, max_reads %2zu, after %-14s", row.size.queues, row.size.limit_mib, row.size.max_reads,
                    row.name);
        for (std::size_t i = 0; i < Windows().size(); ++i) {
            std::vector<double> runs;
            for (const auto& result : row.results) runs.push_back(result.get()[i]);
            print_spread(runs);
        }
        std::printf("\n");
    }
}
