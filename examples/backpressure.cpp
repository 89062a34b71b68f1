// Applies backpressure in each way that docs/usage.md describes, and enforces a disk quota.
#include "event_loop.hpp"
#include <queuecore.hpp>

#include <iostream>

using example::EventLoop;
using namespace std::chrono_literals;

queuecore::Usage tracker(100);

struct Message {
    std::string body;
    queuecore::Reservation memory; // releases the bytes when the message is destroyed
};

std::size_t size_of(const std::string& body) { return sizeof(Message) + body.size(); }

std::optional<Message> admit_message(const std::string& body, std::chrono::milliseconds timeout) {
    if (tracker.admit(size_of(body), timeout) != QC_OK) return std::nullopt; // nothing was counted
    queuecore::Reservation memory = tracker.adopt(size_of(body));
    return Message{body, std::move(memory)};
}

struct Connection {
    void pause() { std::cout << "paused at " << tracker.bytes() << '\n'; }
    void resume() { std::cout << "resumed at " << tracker.bytes() << '\n'; }
    void enqueue(Message message) { messages.push_back(std::move(message)); }
    void reject(const std::string& body) { std::cout << "rejected " << body << '\n'; }

    std::vector<Message> messages;
    std::optional<queuecore::Usage::Request> request;
    bool is_closed = false, has_turn = false;
};

EventLoop loop;
bool is_stopping = false;
std::vector<std::shared_ptr<Connection>> open_connections;

// [async]
void on_publish(const std::shared_ptr<Connection>& connection, const std::string& body) {
    if (is_stopping) return connection->reject(body); // a stopped tracker can throw
    connection->pause();                              // hold back its later publishes
    connection->request = tracker.admit_async(size_of(body), [connection, body](qc_status status) {
        loop.post([connection, body, status] {
            queuecore::Reservation memory;
            if (status == QC_OK) memory = tracker.adopt(size_of(body));
            if (connection->is_closed) return; // releases the bytes
            if (status == QC_OK && !is_stopping) connection->enqueue({body, std::move(memory)});
            else connection->reject(body); // the broker is shutting down, or the queue was deleted
            connection->resume();
        });
    });
}

void on_disconnect(Connection& connection) {
    connection.is_closed = true;
    if (connection.request) tracker.cancel(*connection.request);
}
// [async]

enum class Admission : std::uint8_t { accepted, held_back, rejected };
bool is_paused = false; // applies to all producers, including those that connect later

void end_pause() {
    is_paused = false;
    for (const auto& connection : open_connections) {
        connection->has_turn = true; // for one message, or the first producers could starve the others
        connection->resume();
    }
}

// After held_back, the connection keeps the message, and offers it again once it has been resumed.
Admission count_message(const std::shared_ptr<Connection>& connection, std::size_t size) {
    if (is_stopping) return Admission::rejected; // a stopped tracker would throw
    const bool has_turn = std::exchange(connection->has_turn, false);
    if (is_paused && !has_turn) {
        connection->pause();
        return Admission::held_back;
    }
    tracker.increase(size);
    if (!is_paused && !tracker.is_below(80)) {
        tracker.notify_below(60, [](qc_status) { loop.post(end_pause); }); // also if the tracker stops
        is_paused = true;
    }
    return Admission::accepted;
}

// Runs an event, and then the tasks that it has posted.
void run(const EventLoop::Task& event) {
    loop.call(event);
    loop.call([] {});
}

void wait_for_memory() {
    auto large = admit_message(std::string(100 - size_of(""), 'x'), 1ms);
    if (!admit_message("small", 1ms)) std::cout << "timed out\n";

    const auto stays = std::make_shared<Connection>(), cancels = std::make_shared<Connection>(),
               leaves_late = std::make_shared<Connection>();
    run([&] {
        for (const auto& connection : {cancels, leaves_late, stays}) on_publish(connection, "small");
        on_disconnect(*cancels);
        large.reset();
        on_disconnect(*leaves_late);
    });
}

void pause_at_watermarks() {
    for (int attempt = 0; attempt < 3; ++attempt) { // a client that keeps reconnecting
        open_connections = {std::make_shared<Connection>()};
        run([] { count_message(open_connections.front(), 90); });
    }
    open_connections.push_back(std::make_shared<Connection>());
    for (const int bytes : {20, 20, 50}) run([bytes] { tracker.decrease(bytes); });
    run([] { // the first producer starts the next pause, but the second still gets its turn
        for (const auto& connection : open_connections) count_message(connection, 90);
    });
}

void delete_a_full_queue() {
    run([] {
        open_connections.pop_back();
        count_message(open_connections.front(), 1);
        on_publish(std::make_shared<Connection>(), "waiting");
    });
    run([] {
        is_stopping = true;
        tracker.stop(); // ends both waits
    });
    tracker = queuecore::Usage(100); // the next steps use a new queue
    is_stopping = false;
}

void reserve_an_upper_bound() {
    constexpr std::size_t max_frame_bytes = 100;
    const auto read_and_decompress = [] { return std::string("a frame"); };
    queuecore::Reservation memory = tracker.acquire(max_frame_bytes);
    if (!memory) return;
    const std::string frame = read_and_decompress();
    memory.shrink_to(frame.size());
    std::cout << "shrunk to " << tracker.bytes() << '\n';
}

void reconfigure() {
    tracker.set_limit(50); // takes effect immediately
    is_stopping = true;    // your own flag
    tracker.stop();        // waiting producers get QC_ERR_STOPPED
    const auto fits = tracker.acquire(50);
    run([] { on_publish(std::make_shared<Connection>(), "late"); });
    if (tracker.admit(1, 1min) == QC_ERR_STOPPED) std::cout << "stopped at " << tracker.percent() << " %\n";
}

int main() {
    for (const auto step : {wait_for_memory, pause_at_watermarks, delete_a_full_queue, reserve_an_upper_bound, reconfigure}) step();
}
// prints: timed out
// prints: paused at 100
// prints: paused at 100
// prints: paused at 100
// prints: resumed at 77
// prints: paused at 90
// prints: paused at 90
// prints: resumed at 50
// prints: resumed at 50
// prints: paused at 180
// prints: paused at 180
// prints: resumed at 180
// prints: rejected waiting
// prints: resumed at 180
// prints: shrunk to 7
// prints: rejected late
// prints: stopped at 100 %
