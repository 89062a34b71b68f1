#include <iostream>
#include <queuecore.hpp>
#include <thread>

using namespace std::chrono_literals;

int main() {
    queuecore::Usage broker(100);
    queuecore::Usage queue(0, &broker); // 0: no limit of its own

    queuecore::Reservation message = queue.try_acquire(60); // gives its bytes back when it is destroyed
    std::cout << "the broker is at " << broker.percent() << " %\n";
    if (!queue.try_acquire(50)) std::cout << "50 more bytes do not fit\n";

    std::thread consumer([&] { message.release(); });
    if (const auto next = queue.acquire(50, 1min)) std::cout << "now they do\n";
    consumer.join();
}

// prints: the broker is at 60 %
// prints: 50 more bytes do not fit
// prints: now they do
