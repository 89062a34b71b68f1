// Callbacks that yield their fiber, as a contended fiber mutex, a full channel or a fiber-based database client does.
#include "../harness/dice.hpp"
#include "../harness/fiber.hpp"
#include "../harness/sample.hpp"
#include <queuecore/owning.hpp>

#include <algorithm>
#include <array>
#include <deque>
#include <future>
#include <vector>

namespace {

using queuecore::Usage;

// An allocator that runs `on_call` before each operation.
struct Allocator {
    qc_allocator functions() {
        const auto allocate = [](void* self, std::size_t size, std::size_t align) {
            static_cast<Allocator*>(self)->count(1);
            return operator new(size, std::align_val_t{align});
        };
        const auto release = [](void* self, void* block, std::size_t /*size*/, std::size_t align) {
            static_cast<Allocator*>(self)->count(-1);
            operator delete(block, std::align_val_t{align});
        };
        return {allocate, release, this};
    }

    void count(int change) {
        on_call();
        blocks += change;
    }

    std::function<void()> on_call = [] {};
    int blocks = 0;
};

// The callback of a child's request, which runs while its parent's release has pinned the child.
struct SuspendedGrant {
    SuspendedGrant() {
        parent.increase(10);
        child->admit_async(1, [](qc_status /*status*/) { Fiber::yield(); });
        fiber.emplace([this] { parent.decrease(10); });
        CHECK(!fiber->has_ended());
    }

    Usage parent{10};
    std::optional<Usage> child{std::in_place, 0, &parent};
    std::optional<Fiber> fiber;
};

void callbacks_may_return_in_any_order() {
    for (const std::size_t count : {2, 100}) {
        std::deque<SuspendedGrant> grants(count);
        for (SuspendedGrant& grant : grants) grant.fiber->finish();
        for (SuspendedGrant& grant : grants) {
            CHECK_EQUAL(grant.parent.bytes(), 1);
            grant.child.reset();
            CHECK_EQUAL(grant.parent.bytes(), 0);
        }
    }
}

void destroying_a_tracker_does_not_wait_for_a_suspended_fiber_of_the_same_thread() {
    std::deque<SuspendedGrant> grants(100);
    for (std::size_t index = 0; index < grants.size(); index += 2) grants[index].fiber->finish();
    for (SuspendedGrant& grant : grants) grant.child.reset();
    for (SuspendedGrant& grant : grants) {
        grant.fiber->finish();
        CHECK_EQUAL(grant.parent.bytes(), 0);
    }
}

// A stop() outside any callback must end the requests that another thread's stop() has not reached yet.
void interleaved_stops_do_not_disable_later_ones() {
    std::deque<Usage> trackers;
    std::deque<Fiber> fibers;
    for (int index = 0; index < 2; ++index) {
        Usage& usage = trackers.emplace_back(1);
        usage.increase(1);
        usage.admit_async(1, [](qc_status /*status*/) { Fiber::yield(); });
        fibers.emplace_back([&usage] { usage.stop(); });
    }
    for (Fiber& fiber : fibers) fiber.finish();

    Usage usage(1);
    usage.increase(1);
    std::promise<void> is_blocked, may_return;
    qc_status second = QC_OK;
    usage.admit_async(1, [&](qc_status /*status*/) {
        is_blocked.set_value();
        may_return.get_future().wait();
    });
    usage.admit_async(1, [&](qc_status status) { second = status; });
    std::thread other([&] { usage.stop(); });
    is_blocked.get_future().wait();
    usage.stop();
    CHECK_EQUAL(second, QC_ERR_STOPPED);
    may_return.set_value();
    other.join();
}

// Has a message of 100 bytes for each sequence number.
struct Backlog final : queuecore::Store {
    std::size_t fetch(std::uint64_t first, std::uint64_t /*last*/, std::size_t /*max_messages*/, std::uint64_t /*max_bytes*/,
                      qc_message* out) override {
        *out = {first, 0, 100, 0};
        return 1;
    }
    void discard(const qc_message& /*message*/) noexcept override { on_discard(); }

    std::function<void()> on_discard = [] {};
};

// A bare cursor whose pull waits for the commit of message 2, which is cached. Message 1 is in flight.
struct WaitingCursor {
    WaitingCursor() {
        qc_cursor_options options{};
        options.allocator = allocator.functions();
        cursor.emplace(usage, store, options);
        cursor->on_ready([this] { on_ready(); });
        cursor->push({1, 0, 100, 0});
        cursor->push({2, 0, 100, 0}, true);
        qc_message out;
        CHECK_EQUAL(cursor->pull(&out, 1), 1);
        CHECK_EQUAL(cursor->pull(&out, 1), 0);
    }
    WaitingCursor(const WaitingCursor&) = delete; // on_ready points to this object
    WaitingCursor& operator=(const WaitingCursor&) = delete;

    Allocator allocator;
    Usage usage{1'000'000};
    Backlog store;
    int wake_ups = 0;
    std::function<void()> on_ready = [this] { ++wake_ups; };
    std::optional<queuecore::Cursor> cursor;
};

// A call of a waiting cursor postpones wake-ups until the cursor is free again, which must not affect other fibers.
void a_suspended_cursor_call_does_not_delay_the_wake_ups_of_other_fibers() {
    const std::initializer_list<void (*)(WaitingCursor&)> calls = {
        [](WaitingCursor& queue) {
            queue.store.on_discard = Fiber::yield;
            queue.cursor->aborted(2);
        },
        [](WaitingCursor& queue) {
            queue.usage.set_limit(200);
            queue.usage.admit_async(1, [](qc_status /*status*/) { Fiber::yield(); });
            queue.cursor->ack(1);
        },
        [](WaitingCursor& queue) {
            queue.usage.listen([](int /*old_percent*/, int /*new_percent*/) { Fiber::yield(); });
            queue.cursor->push({3, 0, 100'000, 0});
        },
        [](WaitingCursor& queue) {
            queue.allocator.on_call = Fiber::yield;
            for (std::uint64_t sequence = 3; sequence < 1000; ++sequence) queue.cursor->push({sequence, 0, 1, 0});
        },
    };
    for (const auto call : calls) {
        WaitingCursor suspended, other;
        queuecore::Group group{Usage(1000)};
        int signals = 0;
        group.on_signal([&] { ++signals; });
        CHECK(!group.next_ready());

        Fiber fiber([&] { call(suspended); });
        CHECK(!fiber.has_ended());
        other.cursor->committed(2);
        CHECK_EQUAL(other.wake_ups, 1);
        CHECK_EQUAL(qc_group_wake(group.c_ptr()), QC_OK);
        CHECK_EQUAL(signals, 1);
        fiber.finish();
    }
}

// An `on_ready` may destroy its cursor, so it must not run before that cursor's call has finished with it.
void on_ready_waits_until_its_cursor_is_free() {
    for (const bool is_on_fiber : {false, true}) {
        Allocator allocator;
        Usage broker(1000);
        Backlog store;
        qc_cursor_options options{};
        options.allocator = allocator.functions();
        std::optional<queuecore::Cursor> cursor(std::in_place, Usage(0, &broker), store, options);
        cursor->on_ready([&] { cursor.reset(); });
        broker.increase(700);
        cursor->open(1, 10);
        qc_message out;
        while (cursor->pull(&out, 1) > 0) {}

        WaitingCursor other;
        bool has_released = false;
        const auto end_the_wait = [&] {
            if (std::exchange(has_released, true)) return;
            broker.decrease(700);
            other.cursor->committed(2);
            CHECK_EQUAL(other.wake_ups, 1);
            CHECK(cursor.has_value());
        };
        allocator.on_call = is_on_fiber ? std::function<void()>(Fiber::yield) : end_the_wait;
        Fiber fiber([&] {
            // One of these pushes has to allocate.
            std::uint64_t sequence = 10;
            while (!has_released) {
                CHECK_AT_MOST(sequence, 100'000);
                cursor->push({++sequence, 0, 1, 0}, true);
            }
        });
        CHECK_EQUAL(has_released, !is_on_fiber);
        end_the_wait();
        fiber.finish();
        CHECK(!cursor.has_value());
        CHECK_EQUAL(allocator.blocks, 0);
    }
}

// The same holds for the other cursors that a call wakes, even if one of its callbacks uses them and defers wake-ups.
void a_nested_call_does_not_run_the_wake_ups_of_the_outer_one() {
    Usage broker(1000);
    Backlog store;
    qc_message out;
    queuecore::Cursor outer(Usage(0, &broker), store), woken(Usage(0, &broker), store);
    outer.push({1, 0, 600, 0});
    while (outer.pull(&out, 1) > 0) {}
    broker.increase(400);
    woken.open(1, 100);
    while (woken.pull(&out, 1) > 0) {}
    int wake_ups = 0, wake_ups_in_callback = -1;
    woken.on_ready([&] { ++wake_ups; });
    broker.admit_async(1, [&](qc_status /*status*/) {
        { const queuecore::DeferReady later; }
        wake_ups_in_callback = wake_ups;
    });
    outer.ack(1);
    CHECK_EQUAL(wake_ups_in_callback, 0);
    CHECK_EQUAL(wake_ups, 1);
}

// The cursor becomes due while its call is interrupted. A callback that runs after the call must not find that wake-up
// still pending, or it could trigger it from inside another call of the cursor.
void a_finished_call_leaves_no_wake_up_for_nested_calls() {
    Usage broker(10'000), own(5000, &broker);
    Backlog store;
    qc_message out;
    queuecore::Cursor outer(own, store), woken(Usage(0, &broker), store);
    outer.push({1, 0, 2000, 0});
    outer.pull(&out, 1);
    own.increase(4000);
    outer.push({2, 0, 100, 0});
    CHECK_EQUAL(outer.pull(&out, 1), 0);
    broker.increase(4000);
    woken.open(1, 1000);
    while (woken.pull(&out, 1) > 0) {}
    int wake_ups = 0, nested_wake_ups = -1;
    outer.on_ready([&] { ++wake_ups; });
    woken.on_ready([&] {
        const int before = wake_ups;
        { const queuecore::DeferReady later; }
        nested_wake_ups = wake_ups - before;
    });
    broker.admit_async(1, [&](qc_status /*status*/) { own.decrease(4000); });
    outer.ack(1);
    CHECK_EQUAL(nested_wake_ups, 0);
    CHECK_EQUAL(wake_ups, 1);
}

// A cursor that waits for memory in its own tracker, and whose ack is suspended in a callback of the parent.
struct SuspendedAck {
    SuspendedAck() {
        qc_message out;
        cursor.push({1, 0, 2000, 0});
        cursor.pull(&out, 1);
        own.increase(4000);
        cursor.push({2, 0, 100, 0});
        CHECK_EQUAL(cursor.pull(&out, 1), 0);
        cursor.on_ready([this] {
            ++wake_ups;
            Fiber::yield();
        });
        broker.increase(4000);
        broker.admit_async(1, [](qc_status /*status*/) { Fiber::yield(); });
        fiber.emplace([this] { cursor.ack(1); });
    }

    Backlog store;
    Usage broker{10'000}, own{5000, &broker};
    queuecore::Cursor cursor{own, store};
    int wake_ups = 0;
    std::optional<Fiber> fiber;
};

// The wake-ups of all suspended calls wait on one list. Each call must find its own there, whatever the others do.
void a_yielding_on_ready_does_not_hold_the_wake_ups_of_suspended_calls() {
    std::array<std::size_t, 3> order{0, 1, 2};
    do {
        std::array<SuspendedAck, 3> acks;
        for (SuspendedAck& ack : acks) ack.own.decrease(4000);
        for (const std::size_t index : order) {
            CHECK_EQUAL(acks[index].wake_ups, 0);
            acks[index].fiber->resume();
            CHECK_EQUAL(acks[index].wake_ups, 1);
        }
        for (SuspendedAck& ack : acks) ack.fiber->finish();
    } while (std::next_permutation(order.begin(), order.end()));
}

void a_suspended_call_does_not_change_the_order_of_deferred_wake_ups() {
    const auto order_of_wake_ups = [] {
        std::array<WaitingCursor, 3> queues;
        std::vector<std::size_t> order;
        {
            const queuecore::DeferReady later;
            for (std::size_t index = 0; index < queues.size(); ++index) {
                queues[index].on_ready = [&order, index] { order.push_back(index); };
                queues[index].cursor->committed(2);
            }
        }
        CHECK_EQUAL(order.size(), queues.size());
        return order;
    };
    const std::vector<std::size_t> usual_order = order_of_wake_ups();
    SuspendedAck unrelated;
    CHECK(order_of_wake_ups() == usual_order);
    unrelated.fiber->finish();
}

struct Journal {
    void read(queuecore::owning::Page<int>& page) {
        Fiber::yield();
        for (std::uint64_t sequence = page.first(); sequence <= page.last() && page.add(sequence, 100, 0); ++sequence) {
            if (sequence % 8 == 0) Fiber::yield();
        }
    }
};
using Group = queuecore::owning::Group<int, Journal>;

// Pages a backlog through a group of its own. It pulls again only when the group says so, so a lost wake-up stalls it.
void drain_backlog(const Usage& broker, Allocator& allocator) {
    constexpr std::uint64_t messages = 100;
    qc_group_options options{};
    options.allocator = allocator.functions();
    Group group(broker, options);
    bool is_signalled = false;
    group.on_signal([&] { is_signalled = true; });
    const qc_queue_id queue = group.add_queue(std::make_shared<Journal>());
    group.open(queue, 1, messages);
    std::uint64_t last = 0;
    const auto consume = [&](const auto& message) {
        CHECK_EQUAL(message.sequence, ++last);
        Fiber::yield();
        group.ack(queue, message.sequence);
    };
    group.pull(queue, 10, consume);
    while (last < messages) {
        is_signalled = false;
        while (const auto ready = group.next_ready()) group.pull(ready.queue, 10, consume);
        while (last < messages && !is_signalled) Fiber::yield();
    }
}

// Admits messages at short-lived trackers. Every request must be granted once, and its bytes released with the tracker.
void produce(const Usage& broker, Allocator& allocator) {
    for (int message = 0; message < 10; ++message) {
        qc_usage_options options{};
        options.parent = broker.c_ptr();
        options.allocator = allocator.functions();
        Usage usage(options);
        const auto grants = std::make_shared<int>(0);
        usage.admit_async(3000, [grants](qc_status status) {
            CHECK_EQUAL(status, QC_OK);
            ++*grants;
            Fiber::yield(); // The producer may destroy the tracker meanwhile.
        });
        while (*grants == 0) Fiber::yield();
        Fiber::yield();
        CHECK_EQUAL(*grants, 1);
    }
}

void randomly_scheduled_fibers_deliver_everything_and_leak_nothing() {
    for (std::uint64_t seed = 0; seed < (is_sample ? 3U : 30U); ++seed) {
        Dice dice(seed);
        Allocator allocator;
        allocator.on_call = [&] {
            if (dice.one_in(4)) Fiber::yield();
        };
        Usage broker(dice.one_of({2000, 10'000, 50'000}));
        broker.listen([](int /*old_percent*/, int /*new_percent*/) { Fiber::yield(); });
        std::deque<Fiber> fibers;
        for (int pair = 0; pair < 4; ++pair) {
            fibers.emplace_back([&] { drain_backlog(broker, allocator); });
            fibers.emplace_back([&] { produce(broker, allocator); });
        }
        const auto has_ended = [](const Fiber& fiber) { return fiber.has_ended(); };
        for (int step = 0; !std::all_of(fibers.begin(), fibers.end(), has_ended); ++step) {
            CHECK_AT_MOST(step, 1'000'000);
            if (Fiber& fiber = fibers[dice.below(fibers.size())]; !fiber.has_ended()) fiber.resume();
        }
        CHECK_EQUAL(broker.bytes(), 0);
        CHECK_EQUAL(allocator.blocks, 0);
    }
}

} // namespace

int main() {
    callbacks_may_return_in_any_order();
    destroying_a_tracker_does_not_wait_for_a_suspended_fiber_of_the_same_thread();
    interleaved_stops_do_not_disable_later_ones();
    a_suspended_cursor_call_does_not_delay_the_wake_ups_of_other_fibers();
    on_ready_waits_until_its_cursor_is_free();
    a_nested_call_does_not_run_the_wake_ups_of_the_outer_one();
    a_finished_call_leaves_no_wake_up_for_nested_calls();
    a_yielding_on_ready_does_not_hold_the_wake_ups_of_suspended_calls();
    a_suspended_call_does_not_change_the_order_of_deferred_wake_ups();
    randomly_scheduled_fibers_deliver_everything_and_leak_nothing();
}
