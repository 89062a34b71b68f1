// read_pool [FIRST_SEED COUNT]: a Group and a SharedGroup on two threads share a read pool whose queries fail, are slow
// or hang. Queues are removed meanwhile, and the pool stops with reads in progress. A seed fixes the faults of each
// worker, but not the thread schedule.
#include "../harness/dice.hpp"
#include "../harness/seeds.hpp"
#include "../harness/pool_host.hpp"
#include <queuecore/shared_group.hpp>

#include <deque>

namespace {

using namespace std::chrono_literals;
using Queues = std::vector<std::shared_ptr<PooledQueue>>;

constexpr std::uint64_t backlog = 60;

// ThreadSanitizer reports a race on `dice` if two queries ever share a connection.
struct Connection {
    explicit Connection(std::uint64_t seed) : dice(seed) {}

    void query(Page& page, bool can_be_cancelled) {
        is_cancelled = false;
        if (dice.chance(30)) std::this_thread::sleep_for(dice.below(6) * 1ms); // ends around its deadline
        if (dice.chance(5)) {
            if (can_be_cancelled) return wait_until([this] { return is_cancelled.load(); });
            std::this_thread::sleep_for(25ms);
        }
        fill(page);
        if (dice.chance(10)) throw DiskError();
    }

    Dice dice;
    std::atomic<bool> is_cancelled{false};
};

// Adds some queues, and one that still has reads in progress at the shutdown.
Queues add_queues(PooledQueue::Group& group, const ReadPool& pool, const Query& query) {
    Queues queues;
    while (queues.size() < 8) queues.push_back(PooledQueue::add(group, pool, query, backlog));
    group.set_read_ahead(PooledQueue::add(group, pool, query, 1'000'000)->id, true);
    return queues;
}

// Sometimes removes a queue or abandons a read. Returns whether the remaining backlogs have been delivered.
bool disturb(PooledQueue::Group& group, Queues& queues, Dice& dice) {
    if (queues.size() > 5 && dice.chance(10)) {
        group.fail_read(queues.front()->id, nullptr);
        group.remove_queue(queues.back()->id);
        queues.pop_back();
    }
    return std::all_of(queues.begin(), queues.end(), [](const auto& queue) { return queue->delivered == backlog; });
}

void run_shared_group(const ReadPool& pool, const Query& query, Dice dice) {
    std::atomic<bool> is_woken{false};
    queuecore::owning::SharedGroup<Body, PooledQueue> shared(
        queuecore::Usage(10'000), [](auto& group, qc_queue_id /*id*/, PooledQueue& queue) { queue.serve(group); },
        [&] { is_woken = true; });
    Queues queues = shared.with([&](auto& group) { return add_queues(group, pool, query); });
    wait_until([&] {
        CHECK(shared.tick().empty());
        if (is_woken.exchange(false)) shared.poll();
        return shared.with([&](auto& group) { return disturb(group, queues, dice); });
    });
}

ReadPool::Stats run(std::uint64_t seed) {
    Dice dice(seed);
    std::deque<Connection> connections;
    for (auto count = dice.one_of({1, 2, 4, 8}); count > 0; --count) connections.emplace_back(dice.below(UINT64_MAX));
    const bool has_hook = dice.one_in(2);
    const ReadPool::Cancel cancel = [&](std::size_t worker) { connections.at(worker).is_cancelled = true; };
    const Query query = [&](Page& page, std::size_t worker) { connections.at(worker).query(page, has_hook); };
    ReadPool pool(connections.size(), 5ms, has_hook ? cancel : nullptr);

    std::thread other([&] { run_shared_group(pool, query, Dice(seed + 1)); });
    PoolHost host;
    Queues queues = add_queues(host.group, pool, query);
    host.run_until([&] { return disturb(host.group, queues, dice); });
    other.join();

    std::thread stopper([&] { pool.stop(); });
    host.run_for(1ms);
    pool.stop();
    const ReadPool::Stats stats = pool.stats();
    stopper.join();
    CHECK_EQUAL(stats.waiting, 0);
    CHECK_EQUAL(stats.running, 0);
    return stats;
}

} // namespace

int main(int count, char** arguments) {
    std::uint64_t timeouts = 0, failures = 0;
    for_each_seed(count == 3 ? arguments[1] : "0", count == 3 ? arguments[2] : "12", [&](std::uint64_t seed) {
        const ReadPool::Stats stats = run(seed);
        timeouts += stats.timeouts;
        failures += stats.failures;
        CHECK_EQUAL(Body::alive, 0);
    });
    CHECK(timeouts > 0);
    CHECK(failures > 0);
    std::cout << timeouts << " timeouts and " << failures << " failures\n";
}
