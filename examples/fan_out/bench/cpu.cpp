// Measures the CPU time per delivery of the example broker, on all of its threads and including SQLite.
// It alternates between 1,000 and 10,000 subscribers, whose sockets cost nothing.
#include "../../../tests/harness/median.hpp"
#include "../broker.hpp"
#include "../../store/temporary_file.hpp"
#include "../../../tests/harness/check.h"

#include <ctime>

namespace {

using namespace fan_out;
constexpr std::size_t prefetch = 20, messages = 200, rounds = 9;

void run(Broker& broker, const Broker::Task& event) {
    const auto stored = std::make_shared<std::promise<void>>();
    const auto is_stored = stored->get_future();
    broker.post(event);
    broker.post([&, stored] { broker.when_stored([stored] { stored->set_value(); }); });
    is_stored.wait();
}

// The messages come from the cache if they fit in its 8 MiB, and otherwise from the store. Each acknowledgement is an
// event of its own.
double nanoseconds_per_delivery(std::size_t message_kib, std::size_t subscribers) {
    const example::TemporaryFile file;
    const queuecore::Usage memory(8 << 20);
    std::vector<Connection*> connections;
    std::size_t remaining = subscribers * messages;
    std::promise<void> done;
    const auto is_done = done.get_future();
    Broker broker(file.path(), memory);
    const auto send = [&](const Delivery& delivery) {
        broker.post([&, id = delivery.subscription, sequence = delivery.sequence] {
            connections[id]->on_sent(1);
            CHECK(broker.topics().ack(*connections[id], id, sequence));
            if (--remaining == 0) done.set_value();
        });
    };
    run(broker, [&] {
        for (SubscriptionId id = 0; id < subscribers; ++id) {
            connections.push_back(broker.connect(send).lock().get());
            broker.topics().subscribe(id, "prices");
        }
        for (std::size_t i = 0; i < messages; ++i) broker.topics().publish("prices", std::string(message_kib << 10U, 'x'));
    });
    const std::clock_t start = std::clock();
    broker.post([&] {
        for (SubscriptionId id = 0; id < subscribers; ++id) broker.topics().attach(*connections[id], id, prefetch);
    });
    is_done.wait();
    run(broker, [] {});
    return double(std::clock() - start) * 1e9 / CLOCKS_PER_SEC / double(subscribers * messages);
}

} // namespace

int main() {
    std::puts("| Message KiB | Subscribers | Median ns of CPU per delivery | Lowest | Highest |\n|--:|--:|--:|--:|--:|");
    for (const std::size_t message_kib : {1, 64}) {
        std::map<std::size_t, std::vector<double>> times{{1'000, {}}, {10'000, {}}};
        for (std::size_t round = 0; round < rounds; ++round) {
            for (auto& [subscribers, samples] : times) samples.push_back(nanoseconds_per_delivery(message_kib, subscribers));
        }
        for (auto& [subscribers, samples] : times) {
            std::sort(samples.begin(), samples.end());
            std::printf("| %zu | %zu | %.0f | %.0f | %.0f |\n", message_kib, subscribers, median(samples), samples.front(), samples.back());
        }
    }
}
