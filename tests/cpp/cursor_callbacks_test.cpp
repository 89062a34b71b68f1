// queuecore::Cursor: what on_ready may do, whichever call runs it.
#include "../harness/check.h"
#include <queuecore.hpp>

#include <array>

namespace {

struct Backlog : queuecore::Store {
    std::size_t fetch(std::uint64_t first, std::uint64_t, std::size_t, std::uint64_t, qc_message* out) override {
        *out = {first, 0, 100, 0};
        return 1;
    }
};

// The broker is full, and `waiting` waits for memory. `idle` waits for a message.
struct Broker {
    queuecore::Usage memory{1000};
    queuecore::Usage one{0, &memory}, two{0, &memory};
    Backlog store;
    std::unique_ptr<queuecore::Cursor> idle = std::make_unique<queuecore::Cursor>(one, store);
    std::unique_ptr<queuecore::Cursor> waiting = std::make_unique<queuecore::Cursor>(two, store);

    Broker() {
        qc_message out;
        memory.increase(700);
        idle->open(1, 1);
        waiting->open(1, 10);
        while (idle->pull(&out, 1) + waiting->pull(&out, 1) > 0) {}
    }
};

// Each of these ends one wait.
constexpr std::array<void (*)(Broker&), 8> calls = {
    [](Broker& broker) { broker.waiting->ack(1); },
    [](Broker& broker) { broker.waiting->requeue(1); },
    [](Broker& broker) { broker.waiting->remove(1); },
    [](Broker& broker) { broker.waiting->configure({}); },
    [](Broker& broker) { broker.idle->push({2, 0, 1, 0}), broker.idle->requeue(1); },
    [](Broker& broker) { broker.idle->ack(1); },
    [](Broker& broker) { broker.idle.reset(); },
    [](Broker& broker) { broker.memory.decrease(100); },
};

void deferred_calls_run_when_the_lock_is_free() {
    for (const auto call : calls) {
        Broker broker;
        int ready = 0;
        broker.idle->on_ready([&] { ++ready; });
        broker.waiting->on_ready([&] { ++ready; });
        {
            const queuecore::DeferReady later;
            call(broker);
            { const queuecore::DeferReady nested; }
            CHECK(ready == 0);
        }
        CHECK(ready == 1);
    }
    CHECK(qc_cursor_resume_ready() == QC_ERR_MISUSE);
}

void a_destroyed_cursor_gets_no_deferred_call() {
    Broker broker;
    int ready = 0;
    broker.waiting->on_ready([&] { ++ready; });
    {
        const queuecore::DeferReady later;
        broker.waiting->ack(1);
        broker.waiting.reset();
    }
    CHECK(ready == 0 && broker.memory.bytes() == 800);
}

void a_deferred_call_keeps_no_memory_of_a_destroyed_cursor() {
    int blocks = 0;
    qc_cursor_options options{};
    options.allocator.ctx = &blocks;
    options.allocator.alloc = [](void* count, std::size_t size, std::size_t align) {
        ++*static_cast<int*>(count);
        return operator new(size, std::align_val_t{align});
    };
    options.allocator.free = [](void* count, void* block, std::size_t, std::size_t align) {
        --*static_cast<int*>(count);
        operator delete(block, std::align_val_t{align});
    };
    const queuecore::DeferReady later;
    {
        Backlog store;
        queuecore::Cursor cursor(queuecore::Usage(1000), store, options);
        qc_message out;
        cursor.on_ready([] {});
        cursor.pull(&out, 1);
        cursor.push({1, 0, 1, 0});
    }
    CHECK(blocks == 0);
}

void a_deferred_call_waits_for_the_next_function() {
    int count = 0;
    const Broker broker;
    broker.idle->on_ready([] {});
    {
        const queuecore::DeferReady later;
        broker.idle->requeue(1);
        broker.idle->on_ready(nullptr);
    }
    broker.idle->on_ready([&] { ++count; });
    CHECK(count == 1);
}

void on_ready_may_destroy_its_cursor() {
    for (const bool is_set_late : {false, true}) {
        for (std::size_t i = 0; i < 3; ++i) {
            Broker broker;
            const std::function<void()> destroy = [&] { broker.waiting.reset(); };
            broker.waiting->on_ready(is_set_late ? nullptr : destroy);
            calls.at(i)(broker);
            if (is_set_late) broker.waiting->on_ready(destroy);
            CHECK(broker.waiting == nullptr && broker.memory.bytes() == 800);
        }
    }
}

void a_cursor_that_was_moved_from_throws() {
    const Broker broker;
    const queuecore::Cursor moved = std::move(*broker.idle);
    qc_status status = QC_OK;
    try {
        qc_message out;
        broker.idle->pull(&out, 1);
    } catch (const queuecore::Error& error) {
        status = error.status();
    }
    CHECK(status == QC_ERR_MISUSE);
}

} // namespace

int main() {
    deferred_calls_run_when_the_lock_is_free();
    a_destroyed_cursor_gets_no_deferred_call();
    a_deferred_call_keeps_no_memory_of_a_destroyed_cursor();
    a_deferred_call_waits_for_the_next_function();
    on_ready_may_destroy_its_cursor();
    a_cursor_that_was_moved_from_throws();
}
