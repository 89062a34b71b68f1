// The recipe for fan-out against whole bodies in each queue, and against a pager by hand. All figures are counts.
#include "../../tests/fan_out/clients.hpp"
#include "by_hand.hpp"

#include <cstdio>

namespace {

constexpr std::size_t window = 20;

template <typename Broker, typename Load>
void print_cell(const fan_out::Options& options, const Load& load) {
    Clients<Broker> clients(options, window);
    load(clients);
    clients.drain();
    std::printf(" %ju; %ju; %.1f |", std::uintmax_t{clients.database.reads}, std::uintmax_t{clients.steps},
                static_cast<double>(clients.peak_bytes()) / MiB);
    std::fflush(stdout);
}

template <typename Load>
void print_row(const char* name, const Load& load) {
    const fan_out::Options recipe;
    std::printf("| %s |", name);
    print_cell<fan_out::Broker>(recipe, load);
    print_cell<fan_out::Broker>({recipe.queue_bytes + recipe.cache_bytes, 0, SIZE_MAX}, load);
    print_cell<fan_out::ByHand>({}, load);
    std::puts("");
}

auto burst(Count messages, Bytes bytes, Count subscribers) {
    return [=](auto& clients) {
        clients.add(subscribers, Kind::fast);
        clients.publish(messages, bytes);
    };
}

} // namespace

int main() {
    std::puts("8 MiB, two groups, and windows of 20. Cells: reads; round trips until the fast subscribers have all; peak of real MiB\n");
    std::puts("| load | the recipe | whole bodies | by hand |\n|---|---:|---:|---:|");
    print_row("20 × 16 KiB to 1,000", burst(20, 16 * KiB, 1'000));
    print_row("200 × 16 KiB to 1,000", burst(200, 16 * KiB, 1'000));
    print_row("3 × 4 KiB in each of 100 round trips to 1,000, and to 100 each that are slow, stalled or offline", [](auto& clients) {
        clients.add(1'000, Kind::fast);
        for (const Kind kind : {Kind::slow, Kind::silent, Kind::offline}) clients.add(100, kind);
        for (int i = 0; i < 100; ++i, clients.step()) clients.publish(3, 4 * KiB);
    });
    print_row("20 × 16 KiB to each of 100 topics of 8, where one socket is full", [](auto& clients) {
        for (Count topic = 0; topic < 100; ++topic) {
            clients.add(7, Kind::fast, topic);
            clients.add(1, Kind::full_socket, topic);
        }
        for (Count topic = 0; topic < 100; ++topic) clients.publish(20, 16 * KiB, topic);
    });
    print_row("60 × 1 KiB to 10,000", burst(60, KiB, 10'000));
    print_row("60 × 160 KiB to 100", burst(60, 160 * KiB, 100));
    print_row("20 return one by one to 2,000 × 4 KiB", [](auto& clients) {
        clients.add(20, Kind::offline);
        clients.publish(2'000, 4 * KiB);
        for (Client& client : clients.all) {
            clients.reconnect(client, Kind::fast);
            for (int i = 0; i < 15; ++i) clients.step();
        }
    });
    print_row("no fan-out: 300 queues whose windows just fit", [](auto& clients) {
        for (Count topic = 0; topic < 300; ++topic) clients.add(1, Kind::fast, topic);
        for (int i = 0; i < 30; ++i, clients.step()) {
            for (Count topic = 0; topic < 300; ++topic) clients.publish(window, KiB, topic);
        }
    });
}
