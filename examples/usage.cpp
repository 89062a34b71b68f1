#include <iostream>
#include <queuecore.hpp>
#include <thread>

using namespace std::chrono_literals;

int main() {
    const queuecore::Usage broker(100); // a limit of 100 bytes for all queues
    queuecore::Usage queue(0, &broker); // 0: no limit of its own

    // admit accepts any size as long as the tracker is not full.
    if (queue.admit(60, 5s) == QC_OK) std::cout << "admitted 60: " << broker.percent() << " %\n";
    if (queue.admit(50, 5s) == QC_OK) std::cout << "admitted 50: " << broker.percent() << " %\n";

    // The broker is full, so the next producer waits until a consumer is done with a message.
    std::thread consumer([&] { queue.decrease(60); });
    if (queue.admit(20, 1min) == QC_OK) std::cout << "admitted 20: " << broker.percent() << " %\n";
    consumer.join();
}

// prints: admitted 60: 60 %
// prints: admitted 50: 110 %
// prints: admitted 20: 70 %
