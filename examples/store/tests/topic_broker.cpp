// topic_broker DATABASE COUNT: starts the broker of examples/fan_out, publishes COUNT messages with a commit each, prints
// how many the store then has, and exits as if it had crashed. Link with -lsqlite3.
#include "../../fan_out/broker.hpp"

#include <future>
#include <iostream>

int main(int /*count*/, char** arguments) try {
    const queuecore::Usage memory(16 << 20);
    fan_out::Broker broker(arguments[1], memory);
    const auto store = [&](const std::function<void()>& change) {
        std::promise<void> is_stored;
        broker.post([&] {
            change();
            broker.when_stored([&] { is_stored.set_value(); });
        });
        is_stored.get_future().wait();
    };
    store([&] { broker.topics().subscribe(1, "orders"); });
    for (int left = std::stoi(arguments[2]); left > 0; --left) store([&] { broker.topics().publish("orders", std::string(1000, 'x')); });
    example::Sqlite reader(arguments[1]);
    std::cout << reader.number("SELECT count(*) FROM log_messages") << std::flush;
    _exit(0);
} catch (const std::exception& error) {
    std::cerr << error.what() << '\n';
    return 1;
}
