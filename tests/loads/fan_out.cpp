// fan_out FIRST_SEED COUNT: the broker of examples/fan_out with clients of each kind, outages and restarts. Each message must
// arrive, each body must be deleted, and real memory must stay within the guarantee.
#include "../fan_out/clients.hpp"
#include "../harness/dice.hpp"
#include "../harness/seeds.hpp"
#include "policy.hpp"

namespace {

Count highest_percent = 0;
Count failed_reads_of_entries = 0;
Count failed_reads_of_bodies = 0;

void fail_reads_for_a_while(Clients<fan_out::Broker>& clients) {
    clients.database.run("ALTER TABLE bodies RENAME body TO hidden");
    for (int i = 0; i < 15; ++i) clients.step();
    clients.database.run("ALTER TABLE bodies RENAME hidden TO body");
}

void run(std::uint64_t seed) {
    Dice dice(seed);
    const Bytes limit = dice.one_of({512, 1'024, 4'096}) * KiB;
    const Bytes max_body = dice.one_of({100, KiB, 4 * KiB, 16 * KiB});
    const Count topics = dice.one_of({1, 3, 10});
    const Count percent_not_fast = dice.one_of({0, 10, 50, 90});
    const auto any_kind = [&] {
        return dice.chance(percent_not_fast) ? dice.pick({Kind::slow, Kind::slow_socket, Kind::silent, Kind::full_socket, Kind::offline}) : Kind::fast;
    };
    const fan_out::Options options{limit - limit / 8, limit / 8, 8, dice.one_of({1, 2, 2, 4}), policy_under_test()};
    Clients<fan_out::Broker> clients(options, dice.one_of({1, 5, 20, 100}));
    for (Count topic = 0; topic < topics; ++topic) {
        for (Count left = dice.one_of({1, 4, 8, 30}); left > 0; --left) clients.add(1, any_kind(), topic);
    }

    for (int step = 0; step < 60; ++step) {
        const Count burst = dice.one_of({1, 1, 10, 60});
        const Bytes bytes = max_body / dice.one_of({1, 1, 4});
        clients.publish(burst, bytes, dice.below(topics));
        Client& client = clients.all[dice.below(clients.all.size())];
        if (dice.one_in(3)) clients.reconnect(client, any_kind());
        if (dice.one_in(100)) clients.restart();
        if (dice.one_in(60)) fail_reads_for_a_while(clients);
        clients.step();
    }
    clients.drain();
    for (Client& client : clients.all) clients.reconnect(client, Kind::fast);
    clients.drain();

    CHECK_EQUAL(clients.database.count_bodies(), 0);
    CHECK_EQUAL(clients.broker->memory().bytes(), 0);
    const Bytes one_for_each = clients.all.size() * max_body;
    const Bytes peak_without_those = clients.peak_bytes() - std::min(clients.peak_bytes(), one_for_each);
    CHECK_AT_MOST(peak_without_those, limit * 11 / 10);
    highest_percent = std::max(highest_percent, 100 * peak_without_those / limit);
    failed_reads_of_entries += clients.broker->shared().failed_reads_of_entries;
    failed_reads_of_bodies += clients.broker->shared().failed_reads_of_bodies;
}

// The windows of these topics exceed the cache, and each socket takes one body at a time.
void slow_sockets_do_not_load_a_window_for_each_message() {
    constexpr Count topics = 8;
    Clients<fan_out::Broker> clients({7 * MiB, 128 * KiB, 8, 2, policy_under_test()}, 20);
    for (Count i = 0; i < 8 * topics; ++i) clients.add(1, Kind::slow_socket, i % topics);
    for (Count topic = 0; topic < topics; ++topic) clients.publish(100, 3 * KiB, topic);
    for (int step = 0; step < 200; ++step) clients.step();
    CHECK_EQUAL(clients.database.count_bodies(), 0);
    CHECK_AT_MOST(clients.broker->shared().loaded_bodies, 2 * clients.broker->shared().sent_bodies);
}

} // namespace

int main(int count, char** arguments) {
    CHECK_EQUAL(count, 3);
    slow_sockets_do_not_load_a_window_for_each_message();
    for_each_seed(arguments[1], arguments[2], run);
    std::cout << "real memory: at most " << highest_percent << " % of the limit, and one message for each queue" << std::endl;
    CHECK(failed_reads_of_entries > 0);
    CHECK(failed_reads_of_bodies > 0);
}
