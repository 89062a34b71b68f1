// Measures the CPU time per delivery of the example broker, on all of its threads and including SQLite.
//
//   bench-fan-out-cpu               alternates 1,000 and 10,000 subscribers, and reports medians with their range
//   bench-fan-out-cpu SUBSCRIBERS   one run, for a profiler
#include "../../examples/fan_out/broker.hpp"
#include "../../examples/store/temporary_file.hpp"
#include "../../tests/check.h"
#include "../../tests/harness/seeds.hpp"

#include <ctime>

namespace {

using namespace fan_out;
constexpr std::size_t prefetch = 20, round_trips = 20, rounds = 9;

// In each round trip, every subscriber receives and acknowledges one prefetch window, and its position is committed.
double nanoseconds_per_delivery(std::size_t subscribers) {
    const example::TemporaryFile file;
    const queuecore::Usage memory(8 << 20);
    Broker broker(file.path(), memory);
    const auto run = [&](const Broker::Task& event) {
        const auto stored = std::make_shared<std::promise<void>>();
        const auto is_stored = stored->get_future();
        broker.post(event);
        broker.post([&, stored] { broker.when_stored([stored] { stored->set_value(); }); });
        is_stored.wait();
    };
    std::vector<Connection*> connections;
    std::size_t deliveries = 0;
    run([&] {
        for (SubscriptionId id = 0; id < subscribers; ++id) {
            connections.push_back(broker.connect([&](const Delivery&) { deliveries += 1; }).lock().get());
            broker.topics().subscribe(id, "prices");
            broker.topics().attach(*connections.back(), id, prefetch);
        }
    });
    const std::clock_t start = std::clock();
    for (Sequence first = 1; first <= round_trips * prefetch; first += prefetch) {
        run([&] {
            for (std::size_t i = 0; i < prefetch; ++i) broker.topics().publish("prices", std::string(1024, 'x'));
        });
        run([&] {
            for (SubscriptionId id = 0; id < subscribers; ++id) {
                connections[id]->on_sent(prefetch);
                for (std::size_t i = 0; i < prefetch; ++i) CHECK(broker.topics().ack(*connections[id], id, first + i));
            }
        });
    }
    return double(std::clock() - start) * 1e9 / CLOCKS_PER_SEC / double(deliveries);
}

} // namespace

int main(int count, char** arguments) {
    std::map<std::size_t, std::vector<double>> times{{1'000, {}}, {10'000, {}}};
    if (count > 1) times = {{parse_number(arguments[1]), {}}};
    for (std::size_t round = 0; round < (count > 1 ? 1 : rounds); ++round) {
        for (auto& [subscribers, samples] : times) samples.push_back(nanoseconds_per_delivery(subscribers));
    }
    std::puts("| Subscribers | Median ns of CPU per delivery | Lowest | Highest |\n|--:|--:|--:|--:|");
    for (auto& [subscribers, samples] : times) {
        std::sort(samples.begin(), samples.end());
        std::printf("| %zu | %.0f | %.0f | %.0f |\n", subscribers, samples[samples.size() / 2], samples.front(), samples.back());
    }
}
