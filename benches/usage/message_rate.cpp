// Prints the messages per second of one short run of the demo's workload. `compare.sh tracker-times` alternates two builds of it.
#include "../../cpp-example/usage/message_pattern.hpp"
#include <queuecore.hpp>

#include <iostream>

int main(int argc, char** argv) try {
    if (argc != 3) throw std::invalid_argument("usage: message_rate THREADS LEVELS");
    std::cout << messages_per_second<queuecore::Usage>(std::stoi(argv[1]), std::chrono::milliseconds(60), std::stoul(argv[2])) << '\n';
} catch (const std::exception& error) {
    std::cerr << error.what() << '\n';
    return 1;
}
