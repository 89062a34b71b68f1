// queuecore::owning::SharedGroup: each promise of its header. tests/cpp_threads has it under load.
#include "../harness/owning_host.hpp"
#include <queuecore/shared_group.hpp>

#include <fstream>
#include <sys/syscall.h>
#include <thread>
#include <unistd.h>

namespace {

using SharedGroup = queuecore::owning::SharedGroup<Body, Journal>;

bool is_out_of_memory = false;

struct Broker {
    // Adds a queue whose consumer waits, and takes one message in each turn.
    qc_queue_id add_queue(const std::shared_ptr<Journal>& journal = std::make_shared<Journal>()) {
        return shared.with([&](Group& group) {
            const qc_queue_id queue = group.add_queue(journal);
            group.open(queue, 1, journal->rows.size());
            deliver_one(group, queue);
            return queue;
        });
    }
    void push(qc_queue_id queue, int count = 1) {
        shared.with([&](Group& group) {
            for (int i = 0; i < count; ++i) group.push(queue, ++last, message_bytes, Body(0));
        });
    }
    void deliver_one(Group& group, qc_queue_id queue) {
        group.pull(queue, 1, [&](const Delivery& delivery) {
            before_delivery(queue);
            delivered += 1;
            redeliveries += delivery.redeliveries;
        });
    }

    std::function<void(qc_queue_id)> before_pull = [](qc_queue_id /*queue*/) {};
    std::function<void(qc_queue_id)> before_delivery = before_pull;
    std::uint64_t last = 0, delivered = 0, redeliveries = 0, wakes = 0;
    queuecore::Usage usage{100'000};
    SharedGroup shared{usage,
                       [this](Group& group, qc_queue_id queue, Journal& /*store*/) {
                           before_pull(queue);
                           deliver_one(group, queue);
                       },
                       [this] { wakes += 1; }};
};

void a_call_serves_before_it_returns_or_throws() {
    Broker broker;
    const qc_queue_id queue = broker.add_queue();
    broker.push(queue);
    CHECK_EQUAL(broker.delivered, 1);
    CHECK(throws<DiskError>([&] {
        broker.shared.with([&](Group& group) {
            group.push(queue, 2, message_bytes, Body(2));
            throw DiskError();
        });
    }));
    CHECK_EQUAL(broker.delivered, 2);
    CHECK_EQUAL(broker.wakes, 0);
}

void a_call_leaves_long_work_to_the_loop_with_one_wake() {
    Broker broker;
    const qc_queue_id queue = broker.add_queue();
    broker.push(queue, 499);
    broker.push(queue);
    CHECK_AT_MOST(broker.delivered, 250);
    CHECK_EQUAL(broker.wakes, 1);
    while (std::exchange(broker.wakes, 0) > 0) broker.shared.poll();
    CHECK_EQUAL(broker.delivered, 500);
}

void a_read_that_ends_after_another_call_wakes_the_loop() {
    Broker broker;
    DeferredPage page;
    const auto journal = std::make_shared<Journal>();
    journal->rows = {1};
    journal->on_read = [&](Page& asked) { page = asked.defer(); };
    broker.add_queue(journal);
    broker.add_queue();
    journal->fill(*page);
    page->finish();
    CHECK_EQUAL(broker.wakes, 1);
    broker.shared.poll();
    CHECK_EQUAL(broker.delivered, 1);
}

void a_producer_that_needs_an_eviction_wakes_the_loop() {
    Broker broker;
    broker.push(broker.shared.with([](Group& group) { return group.add_queue(std::make_shared<Journal>()); }), 600);
    CHECK(!broker.usage.try_acquire(50'000));
    CHECK_EQUAL(broker.wakes, 1);
    broker.shared.poll();
    CHECK(broker.usage.try_acquire(50'000));
}

void a_queue_whose_serve_throws_pauses_until_a_tick_reports_it(bool throws_before_pull) {
    Broker broker;
    const qc_queue_id failing = broker.add_queue();
    const qc_queue_id healthy = broker.add_queue();
    int failures_left = 2;
    (throws_before_pull ? broker.before_pull : broker.before_delivery) = [&](qc_queue_id queue) {
        if (queue == failing && failures_left-- > 0) throw DiskError();
    };
    broker.push(failing);
    broker.push(healthy);
    for (int tick = 0; tick < 2; ++tick) {
        CHECK_EQUAL(broker.delivered, 1);
        const auto failures = broker.shared.tick();
        CHECK_EQUAL(failures.size(), 1);
        CHECK_EQUAL(failures[0].queue, failing);
        CHECK(throws<DiskError>([&] { std::rethrow_exception(failures[0].error); }));
    }
    CHECK_EQUAL(broker.delivered, 2);
    CHECK_EQUAL(broker.redeliveries, throws_before_pull ? 0 : 2);
    CHECK_EQUAL(broker.wakes, 0);
    CHECK_EQUAL(broker.shared.tick().size(), 0);
}

void the_error_of_a_removed_queue_is_reported_once() {
    Broker broker;
    const qc_queue_id queue = broker.add_queue();
    broker.before_pull = [](qc_queue_id /*queue*/) { throw DiskError(); };
    broker.push(queue);
    broker.shared.with([&](Group& group) { group.remove_queue(queue); });
    CHECK_EQUAL(broker.shared.tick().size(), 1);
    CHECK_EQUAL(broker.shared.tick().size(), 0);
}

void no_queue_is_forgotten_without_memory() {
    Broker broker;
    const qc_queue_id queues[] = {broker.add_queue(), broker.add_queue()};
    broker.before_pull = [](qc_queue_id /*queue*/) {
        if (is_out_of_memory) throw std::bad_alloc();
    };
    broker.shared.with([&](Group& group) {
        for (const qc_queue_id queue : queues) group.push(queue, 1, message_bytes, Body(1));
        is_out_of_memory = true;
    });
    CHECK(throws<std::bad_alloc>([&] { std::ignore = broker.shared.tick(); }));
    is_out_of_memory = false;
    CHECK_EQUAL(broker.shared.tick().size(), 1);
    CHECK_EQUAL(broker.delivered, 2);
}

void a_nested_call_is_refused_at_any_group() {
    Broker broker;
    Broker other;
    broker.shared.with([&](Group& /*group*/) {
        for (SharedGroup* nested : {&broker.shared, &other.shared}) {
            CHECK_EQUAL(status_of([&] { nested->with([](Group& /*group*/) { CHECK(false); }); }), QC_ERR_MISUSE);
            CHECK_EQUAL(status_of([&] { nested->poll(); }), QC_ERR_MISUSE);
            CHECK_EQUAL(status_of([&] { std::ignore = nested->tick(); }), QC_ERR_MISUSE);
            CHECK_EQUAL(nested->stats().ticks, 0);
        }
    });

    broker.before_pull = [&](qc_queue_id /*queue*/) { broker.shared.poll(); };
    broker.push(broker.add_queue());
    broker.before_pull = broker.before_delivery;
    CHECK_EQUAL(status_of([&] { std::rethrow_exception(broker.shared.tick().at(0).error); }), QC_ERR_MISUSE);
    CHECK_EQUAL(broker.delivered, 1);
}

bool is_asleep(long thread) {
    std::string line;
    std::getline(std::ifstream("/proc/self/task/" + std::to_string(thread) + "/stat"), line);
    return line.find(") S ") != std::string::npos;
}

// Returns how many of this thread's calls overtake another thread that waits for the lock.
int calls_that_overtake(Broker& broker) {
    std::thread waiter;
    std::atomic<long> id_of_waiter{0};
    bool has_had_its_turn = false;
    broker.shared.with([&](Group& /*group*/) {
        waiter = std::thread([&] {
            id_of_waiter = syscall(SYS_gettid);
            broker.shared.with([&](Group& /*group*/) { has_had_its_turn = true; });
        });
        while (!is_asleep(id_of_waiter)) std::this_thread::yield();
    });
    int calls = 0;
    while (!broker.shared.with([&](Group& /*group*/) { return has_had_its_turn; })) calls += 1;
    waiter.join();
    return calls;
}

void a_caller_does_not_starve_behind_a_busy_thread() {
    for (int run = 0; run < 20; ++run) {
        Broker broker;
        CHECK_AT_MOST(calls_that_overtake(broker), 100);
        broker.push(broker.add_queue(), 500);
        CHECK_EQUAL(calls_that_overtake(broker), 0);
    }
}

void misuse_gets_an_error() {
    Broker broker;
    CHECK_EQUAL(status_of([&] { const SharedGroup without_serve(broker.usage, nullptr, [] {}); }), QC_ERR_MISUSE);
    Group stolen = broker.shared.with([](Group& group) { return std::move(group); });
    CHECK_EQUAL(broker.wakes, 0);
    broker.shared.with([&](Group& group) { group = std::move(stolen); });
    CHECK_EQUAL(broker.shared.tick().at(0).queue, 0);
}

} // namespace

// Not inlined, or GCC takes the pairs for mismatched.
[[gnu::noinline]] void* operator new(std::size_t size) {
    if (void* block = is_out_of_memory ? nullptr : malloc(size)) return block;
    throw std::bad_alloc();
}
[[gnu::noinline]] void operator delete(void* block) noexcept { free(block); }
[[gnu::noinline]] void operator delete(void* block, std::size_t /*size*/) noexcept { free(block); }

int main() {
    a_call_serves_before_it_returns_or_throws();
    a_call_leaves_long_work_to_the_loop_with_one_wake();
    a_read_that_ends_after_another_call_wakes_the_loop();
    a_producer_that_needs_an_eviction_wakes_the_loop();
    a_queue_whose_serve_throws_pauses_until_a_tick_reports_it(true);
    a_queue_whose_serve_throws_pauses_until_a_tick_reports_it(false);
    the_error_of_a_removed_queue_is_reported_once();
    no_queue_is_forgotten_without_memory();
    a_nested_call_is_refused_at_any_group();
    a_caller_does_not_starve_behind_a_busy_thread();
    misuse_gets_an_error();
    CHECK_EQUAL(Body::alive, 0);
}
