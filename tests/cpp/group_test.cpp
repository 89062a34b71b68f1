// queuecore::Group: what the class adds to the C functions, and a dispatcher that sleeps.
#include "../harness/check.h"
#include <queuecore.hpp>

#include <algorithm>
#include <array>
#include <condition_variable>
#include <mutex>
#include <thread>

namespace {

constexpr std::uint32_t size = 1000;

struct Journal : queuecore::Store {
    std::size_t fetch(std::uint64_t first, std::uint64_t, std::size_t, std::uint64_t, qc_message* out) override {
        if (is_broken) throw std::range_error("the disk");
        if (is_asynchronous) return QC_FETCH_STARTED;
        *out = {first, 0, size, 0};
        return 1;
    }
    void discard(const qc_message&) noexcept override { ++discarded; }

    bool is_broken = false, is_asynchronous = false;
    int discarded = 0;
};

template <typename Call>
qc_status status_of(Call call) {
    try {
        call();
        return QC_OK;
    } catch (const queuecore::Error& error) {
        return error.status();
    }
}

void test_each_call_reaches_its_queue() {
    Journal journal, other;
    queuecore::Group group(queuecore::Usage(100 * size));
    group.add_queue(other);
    qc_queue_options options{};
    options.limit_bytes = 50 * size;
    const qc_queue_id queue = group.add_queue(journal, options);
    CHECK(&group.store(queue) == &journal && group.usage(queue)->stats().limit_bytes == 50 * size);

    queuecore::Reservation bytes = group.usage(queue)->try_acquire(size);
    CHECK(group.push_reserved(queue, {1, 0, size, 0}, bytes, true) && !bytes);
    for (const std::uint64_t sequence : {2, 3, 4, 5, 6}) CHECK(group.push(queue, {sequence, 0, size, 0}, sequence == 2));
    group.committed(queue, 1);
    group.aborted(queue, 2);
    CHECK_EQUAL(group.remove_message(queue, 3), 0);

    std::array<qc_message, 2> out{};
    CHECK(group.pull(queue, out.data(), 2) == 2 && out[1].sequence == 4);
    const auto ready = group.next_ready();
    CHECK(ready && ready.queue == queue && ready.store == &journal && !group.next_ready());
    CHECK(group.ack(queue, 1) && !group.ack(queue, 1) && group.requeue(queue, 4) && !group.requeue(queue, 4));
    CHECK(group.pull(queue, out.data(), 1) == 1 && out[0].redeliveries == 1);
    group.consumers_left(queue);
    CHECK(group.queue_stats(queue).in_memory == 3);
    group.clear(queue);
    CHECK(journal.discarded == 5 && other.discarded == 0 && group.usage(queue)->bytes() == 0);
}

// These would compile for a std::optional, and test the body instead of whether the message was in flight.
static_assert(!std::is_invocable_v<std::equal_to<>, queuecore::Acknowledged, bool>);
static_assert(!std::is_convertible_v<queuecore::Acknowledged, std::optional<bool>>);

void test_bodies_in_flight_are_returned_or_discarded() {
    Journal journal;
    queuecore::Group group(queuecore::Usage(100 * size));
    const qc_queue_id queue = group.add_queue(journal);
    std::array<qc_message, 6> out{};
    for (std::uint64_t sequence = 1; sequence <= out.size(); ++sequence) CHECK(group.push(queue, {sequence, 10 * sequence, size, 0}));
    CHECK_EQUAL(group.pull(queue, out.data(), out.size()), out.size());
    CHECK(group.sent(queue, 2) && group.release_body(queue, 3) && group.sent(queue, 5) && group.release_body(queue, 6));

    CHECK_EQUAL(*group.ack(queue, 1), 10);
    CHECK_EQUAL(*group.ack(queue, 2), 20);
    const std::optional<std::uint64_t> released = group.ack(queue, 3);
    CHECK(released == 0U);
    CHECK_EQUAL(group.ack(queue, 3).value_or(7), 7);
    CHECK_EQUAL(group.remove_message(queue, 4), 40);
    CHECK_EQUAL(group.remove_message(queue, 5), 0);
    CHECK_EQUAL(group.remove_message(queue, 6), 0);
    CHECK_EQUAL(journal.discarded, 3);
    CHECK_EQUAL(group.usage(queue)->bytes(), 0);
    CHECK_EQUAL(group.delivery_stats().acknowledged, 3);
}

void test_failed_reads() {
    Journal journal;
    queuecore::Group group(queuecore::Usage(100 * size));
    const qc_queue_id queue = group.add_queue(journal);
    group.open(queue, 1, 10);
    qc_message message{};
    journal.is_broken = true;
    try {
        group.pull(queue, &message, 1);
        CHECK(false);
    } catch (const std::range_error&) {
        journal.is_broken = false;
    }

    journal.is_asynchronous = true;
    CHECK(group.pull(queue, &message, 1) == 0);
    group.fetch_failed(queue);
    CHECK(group.next_ready() && status_of([&] { group.pull(queue, &message, 1); }) == QC_ERR_STORE);
    CHECK(group.pull(queue, &message, 1) == 0);
    message = {1, 0, size, 0};
    group.fetched(queue, &message, 1);
    CHECK(group.next_ready() && group.pull(queue, &message, 1) == 1);
}

void test_moves_and_removals() {
    Journal journal;
    const queuecore::Usage broker(100 * size);
    queuecore::Group first(broker), other(broker);
    const qc_queue_id queue = first.add_queue(journal), foreign = other.add_queue(journal);
    queuecore::Group group = std::move(first);
    // NOLINTNEXTLINE(bugprone-use-after-move,clang-analyzer-cplusplus.Move): that is what this tests
    CHECK(!first.contains(queue) && status_of([&] { first.add_queue(journal); }) == QC_ERR_MISUSE);
    CHECK(group.push(queue, {1, 0, size, 0}) && group.contains(queue) && !group.contains(foreign));

    const std::shared_ptr<queuecore::Usage> usage = group.usage(queue);
    queuecore::Reservation bytes = usage->try_acquire(size);
    group.remove_queue(queue);
    CHECK(journal.discarded == 1 && broker.bytes() == size);
    bytes.release();
    for (const qc_queue_id wrong : {queue, foreign}) {
        CHECK(status_of([&] { group.usage(wrong); }) == QC_ERR_MISUSE && status_of([&] { return group.ack(wrong, 1); }) == QC_ERR_MISUSE);
    }
    CHECK(broker.bytes() == 0 && group.stats().queues == 0);
}

// The dispatcher holds the signal's mutex during all its calls of the group.
void test_a_producer_that_blocks_wakes_the_dispatcher() {
    Journal journal;
    std::mutex mutex;
    std::condition_variable woken;
    bool is_signalled = false;
    queuecore::Group group(queuecore::Usage(100 * size));
    group.on_signal([&] {
        const std::lock_guard lock(mutex);
        is_signalled = true;
        woken.notify_one();
    });

    std::unique_lock lock(mutex);
    const qc_queue_id queue = group.add_queue(journal);
    qc_message message{};
    CHECK(group.pull(queue, &message, 1) == 0 && !group.next_ready());
    for (std::uint64_t sequence = 1; sequence <= 60; ++sequence) CHECK(group.push(queue, {sequence, 0, size, 0}));
    group.consumers_left(queue);
    CHECK(!group.next_ready());

    std::thread producer([usage = group.usage(queue)] { CHECK(usage->acquire(50 * size)); });
    woken.wait(lock, [&] { return is_signalled; });
    CHECK(!group.next_ready() && journal.discarded >= 10);
    lock.unlock();
    producer.join();
}

void test_the_list_of_queues() {
    Journal journal;
    queuecore::Group group(queuecore::Usage(100 * size));
    CHECK(group.queues().empty());
    const qc_queue_id removed = group.add_queue(journal);
    const std::array present{group.add_queue(journal), group.add_queue(journal)};
    group.remove_queue(removed);
    const std::vector<qc_queue_id> listed = group.queues();
    CHECK(std::is_permutation(listed.begin(), listed.end(), present.begin(), present.end()));
}

} // namespace

int main() {
    test_the_list_of_queues();
    test_each_call_reaches_its_queue();
    test_bodies_in_flight_are_returned_or_discarded();
    test_failed_reads();
    test_moves_and_removals();
    test_a_producer_that_blocks_wakes_the_dispatcher();
}
