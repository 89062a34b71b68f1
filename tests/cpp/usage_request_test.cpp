// A request destroys its callback when it ends, so that captures neither leak nor crash when their destructors use the tracker.
#include "../harness/check.h"
#include <queuecore.hpp>

#include <atomic>
#include <optional>
#include <thread>

using queuecore::Reservation;
using queuecore::Usage;

namespace {

// Like a broker's connection, it owns the request whose callback owns it.
struct Connection {
    Connection() = default;
    Connection(const Connection&) = delete;
    Connection& operator=(const Connection&) = delete;
    ~Connection() { on_destruction(*this); }

    std::function<void(Connection&)> on_destruction = [](Connection&) {};
    std::shared_ptr<Usage> tracker;
    Reservation memory;
    std::optional<Usage::Request> request;
};

enum class Call : std::uint8_t { admit, reserve, notify_below };

// Afterwards, only the callback owns the connection.
std::weak_ptr<Connection> connect(Usage& tracker, Call call) {
    const auto connection = std::make_shared<Connection>();
    const auto notify = [connection](qc_status) {};
    if (call == Call::admit) connection->request = tracker.admit_async(10, notify);
    if (call == Call::reserve) connection->request = tracker.reserve_async(10, notify);
    if (call == Call::notify_below) connection->request = tracker.notify_below(50, notify);
    return connection;
}

enum class Ending : std::uint8_t { granted, cancelled, stopped, tracker_destroyed };

// A full tracker, at which one connection waits.
struct Scene {
    explicit Scene(Call call) {
        tracker->increase(100);
        connection = connect(*tracker, call);
        CHECK(!connection.expired());
    }

    void end(Ending ending) {
        const Usage::Request& request = connection.lock()->request.value();
        if (ending == Ending::granted) tracker->decrease(100);
        if (ending == Ending::cancelled) CHECK(tracker->cancel(request));
        if (ending == Ending::stopped) tracker->stop();
        if (ending == Ending::tracker_destroyed) owner.reset();
    }

    std::shared_ptr<Usage> owner = Usage::shared(100);
    Usage* tracker = owner.get();
    std::weak_ptr<Connection> connection;
};

void an_immediate_grant_does_not_leak_the_connection(Call call) {
    Usage tracker(100);
    CHECK(connect(tracker, call).expired());
}

void a_failed_call_does_not_leak_the_connection() {
    Usage tracker(100);
    const auto connection = std::make_shared<Connection>();
    try {
        connection->request = tracker.reserve_async(101, [connection](qc_status) {});
        CHECK(false);
    } catch (const queuecore::Error& error) {
        CHECK_EQUAL(error.status(), QC_ERR_FULL);
    }
    CHECK_EQUAL(connection.use_count(), 1);
}

void an_ended_request_does_not_leak_the_connection(Call call, Ending ending) {
    Scene scene(call);
    scene.end(ending);
    CHECK(scene.connection.expired());
}

void a_connection_may_cancel_its_request_in_its_destructor(Call call, Ending ending) {
    Scene scene(call);
    int refused_cancels = 0;
    scene.connection.lock()->on_destruction = [&](Connection& self) {
        refused_cancels += scene.tracker->cancel(self.request.value()) ? 0 : 1;
    };
    scene.end(ending);
    CHECK_EQUAL(refused_cancels, 1);
}

void a_connection_may_be_the_last_owner_of_the_tracker(Call call, Ending ending) {
    Scene scene(call);
    const std::weak_ptr<Usage> tracker = scene.owner;
    scene.connection.lock()->tracker = std::move(scene.owner);
    scene.end(ending);
    CHECK(tracker.expired());
}

void a_captured_reservation_does_not_block_the_next_producer(Call call) {
    Scene scene(call);
    scene.connection.lock()->memory = scene.tracker->adopt(100);
    const std::weak_ptr<Connection> next = connect(*scene.tracker, Call::admit);
    scene.end(Ending::cancelled);
    CHECK(next.expired());
    CHECK_EQUAL(scene.tracker->bytes(), 10);
}

void a_callback_that_cancels_itself_keeps_its_captures_until_it_returns() {
    Usage tracker(100);
    tracker.increase(100);
    auto connection = std::make_shared<Connection>();
    const std::weak_ptr<Connection> observer = connection;
    connection->request = tracker.admit_async(10, [&, connection](qc_status) {
        CHECK(!tracker.cancel(connection->request.value()));
        connection->request.reset();
        CHECK(!observer.expired());
    });
    connection.reset();
    tracker.decrease(100);
    CHECK(observer.expired());
}

// Otherwise, their destructors could use what the cancelling thread frees next.
void captures_are_gone_when_a_racing_cancel_returns() {
    for (int round = 0; round < 200; ++round) {
        Scene scene(Call::admit);
        std::atomic<bool> is_destroyed = false;
        scene.connection.lock()->on_destruction = [&](Connection&) {
            std::this_thread::yield();
            is_destroyed = true;
        };
        const Usage::Request request = scene.connection.lock()->request.value();
        const std::jthread consumer([&] { scene.tracker->decrease(100); });
        while (round % 2 == 0 && !scene.connection.expired()) std::this_thread::yield();
        scene.tracker->cancel(request);
        CHECK(is_destroyed);
    }
}

} // namespace

int main() {
    for (const Call call : {Call::admit, Call::reserve, Call::notify_below}) {
        an_immediate_grant_does_not_leak_the_connection(call);
        a_captured_reservation_does_not_block_the_next_producer(call);
        for (const Ending ending : {Ending::granted, Ending::cancelled, Ending::stopped, Ending::tracker_destroyed}) {
            an_ended_request_does_not_leak_the_connection(call, ending);
            a_connection_may_cancel_its_request_in_its_destructor(call, ending);
            if (ending != Ending::tracker_destroyed) a_connection_may_be_the_last_owner_of_the_tracker(call, ending);
        }
    }
    a_failed_call_does_not_leak_the_connection();
    a_callback_that_cancels_itself_keeps_its_captures_until_it_returns();
    captures_are_gone_when_a_racing_cancel_returns();
}
