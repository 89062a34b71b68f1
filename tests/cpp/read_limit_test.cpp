// What C++ programs see of a queue that waits for its turn at the read limit. tests/group/read_limit.rs has the rules.
#include "../harness/owning_host.hpp"

namespace {

// A read that never ends by itself has taken the only slot.
struct Broker {
    Broker() {
        group.set_max_reads(1);
        const qc_queue_id slow = add_backlog();
        group.store(slow)->on_read = [this](Page& page) { slow_page = page.defer(); };
        pull(slow);
    }

    qc_queue_id add_backlog() {
        const auto journal = std::make_shared<Journal>();
        journal->rows = {1, 2, 3};
        const qc_queue_id queue = group.add_queue(journal);
        group.open(queue, 1, 3);
        return queue;
    }
    std::size_t pull(qc_queue_id queue) {
        return group.pull(queue, 10, [&](const Delivery& delivery) { group.ack(queue, delivery.sequence); });
    }
    void free_slot() {
        slow_page->finish();
        while (group.next_ready()) {}
    }

    Group group{queuecore::Usage(1 << 24)};
    DeferredPage slow_page;
};

// The recipes for polling and for priorities both take only QC_WAIT_MESSAGES to mean that a queue is empty.
void a_queue_in_line_does_not_look_empty() {
    Broker broker;
    const qc_queue_id polled = broker.add_backlog();
    for (int poll = 0; poll < 3; ++poll) {
        CHECK_EQUAL(broker.pull(polled), 0);
        CHECK_EQUAL(broker.group.queue_stats(polled).last_wait, QC_WAIT_COMMIT);
        broker.group.consumers_left(polled);
        CHECK_EQUAL(broker.group.queued_reads(), 1);
    }
    CHECK(!broker.group.fail_read(polled, nullptr));
    broker.free_slot();
    CHECK_EQUAL(broker.pull(polled), 3);
    CHECK_EQUAL(broker.pull(polled), 0);
    CHECK_EQUAL(broker.group.queue_stats(polled).last_wait, QC_WAIT_MESSAGES);
}

void the_owning_group_keeps_the_exception_of_a_queued_read_for_its_queue() {
    Broker broker;
    const qc_queue_id broken = broker.add_backlog(), healthy = broker.add_backlog();
    broker.group.store(broken)->on_read = [](Page& /*page*/) { throw DiskError(); };
    broker.pull(broken);
    broker.pull(healthy);
    broker.free_slot();
    CHECK_EQUAL(broker.pull(healthy), 3);
    CHECK(throws<DiskError>([&] { broker.pull(broken); }));
}

void the_raw_group_throws_no_exception_of_a_queued_read_at_another_queue() {
    struct Disk : queuecore::Store {
        std::size_t fetch(std::uint64_t /*first*/, std::uint64_t /*last*/, std::size_t /*max_messages*/, std::uint64_t /*max_bytes*/,
                          qc_message* /*out*/) override {
            if (++reads > 1) throw DiskError();
            return QC_FETCH_STARTED;
        }
        int reads = 0;
    } disk;
    queuecore::Group group(queuecore::Usage(1 << 24));
    group.set_max_reads(1);
    qc_message message{};
    const qc_queue_id queues[] = {group.add_queue(disk), group.add_queue(disk)};
    for (const qc_queue_id queue : queues) {
        group.open(queue, 1, 3);
        group.pull(queue, &message, 1);
    }
    group.fetch_failed(queues[0]);
    while (group.next_ready()) {}
    CHECK_EQUAL(disk.reads, 2);
    for (const qc_queue_id queue : queues) CHECK_EQUAL(status_of([&] { group.pull(queue, &message, 1); }), QC_ERR_STORE);
}

} // namespace

int main() {
    a_queue_in_line_does_not_look_empty();
    the_owning_group_keeps_the_exception_of_a_queued_read_for_its_queue();
    the_raw_group_throws_no_exception_of_a_queued_read_at_another_queue();
}
