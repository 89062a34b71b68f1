#include <queuecore.hpp>

#include <chrono>
#include <iostream>

using namespace std::chrono_literals;

int main() {
    queuecore::ChronoHistory<int> history{5min};
    const qc_key id{{42}};
    const auto now = std::chrono::steady_clock::now();
    history.erase(history.insert(id, 0, now).entry);

    std::cout << (history.find(id, now + 2min).is_duplicate() ? "duplicate\n" : "new\n");
    history.set_window(1min);
    std::cout << (history.find(id, now + 2min).is_duplicate() ? "duplicate\n" : "new\n");
}
// prints: duplicate
// prints: new
