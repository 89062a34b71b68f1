// The demo's message on one thread, for `compare.sh tracker`. Callgrind counts the library, the calls and this program's loop.
#include "../../cpp-example/usage/message_pattern.hpp"
#include "count.hpp"
#include <queuecore.hpp>

#include <iostream>

namespace {

using Tree = CounterTree<queuecore::Usage>;

void count(const std::string& row, Tree& tree, bool has_room) {
    queuecore::Usage& destination = tree.destination(0);
    const queuecore::Usage& broker = tree.broker();
    count_instructions(row, 1'000'000, [&] {
        if (count_message(destination, broker) != has_room) throw std::logic_error("is_full gives the wrong answer");
    });
}

} // namespace

int main() try {
    for (const std::size_t levels : {2, 3, 5}) {
        Tree tree(levels);
        count(std::to_string(levels) + " levels", tree, true);
    }
    Tree full;
    full.broker().increase(Tree::limit);
    count("2 levels, the broker is full", full, false);
} catch (const std::exception& error) {
    std::cerr << error.what() << '\n';
    return 1;
}
