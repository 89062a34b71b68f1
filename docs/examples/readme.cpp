#include <iostream>
#include <queuecore.hpp>

using namespace std::chrono_literals;

int main() {
    queuecore::Usage broker(1 << 30);          // 1 GiB for all queues
    queuecore::Usage queue(64 << 20, &broker); // 64 MiB for this one
    queuecore::ChronoHistory<queuecore::Reservation> history{5min};

    const qc_key id{{42}};                     // 16 bytes; key_from_bytes() takes any ID
    for (int sent = 0; sent < 2; ++sent) {     // a producer sends it twice
        auto memory = queue.acquire(1024, 5s); // gives its bytes back when it is destroyed
        if (!memory) return 1;
        const auto put = history.insert(id, std::move(memory), std::chrono::steady_clock::now());
        std::cout << (put.is_duplicate() ? "duplicate\n" : "new\n");
        if (put.added) history.erase(put.entry); // a consumer has acknowledged it
    }
}
// prints: new
// prints: duplicate
