// The gauge of skipped messages through the C++ classes, and the manual's advice on finding and repairing a loss.
// tests/group/missing.rs checks what the gauge counts.
#include "../harness/owning_host.hpp"
#include <queuecore/shared_group.hpp>

#include <future>

namespace {

// Adds a queue with a backlog of the messages 10, 20 and so on up to 100. Its reads skip 50.
qc_queue_id add_lossy_queue(Group& group, const std::shared_ptr<Journal>& journal = std::make_shared<Journal>()) {
    qc_queue_options options{};
    options.bypass_cache = 1;
    const qc_queue_id queue = group.add_queue(journal, options);
    for (std::uint64_t sequence = 10; sequence <= 100; sequence += 10) {
        if (sequence != 50) journal->rows.insert(sequence);
        group.push(queue, sequence, message_bytes, Body(sequence));
    }
    return queue;
}

std::vector<std::uint64_t> consume(Group& group, qc_queue_id queue, Journal& journal) {
    std::vector<std::uint64_t> delivered;
    const auto acknowledge = [&](const Delivery& message) {
        delivered.push_back(message.sequence);
        journal.rows.erase(message.sequence);
        group.ack(queue, message.sequence);
    };
    while (group.pull(queue, 20, acknowledge) > 0) {}
    return delivered;
}

void an_operator_can_find_the_queue_and_deliver_its_stored_rows() {
    Group group{queuecore::Usage(1'000'000)};
    const auto journal = std::make_shared<Journal>();
    const qc_queue_id healthy = group.add_queue(std::make_shared<Journal>());
    const qc_queue_id lossy = add_lossy_queue(group, journal);
    consume(group, lossy, *journal);
    CHECK_EQUAL(group.missing_messages(), 1);
    CHECK_EQUAL(group.queue_missing_messages(healthy), 0);
    CHECK_EQUAL(group.queue_missing_messages(lossy), 1);

    journal->rows.insert(50); // the repaired query finds it
    group.remove_queue(lossy);
    const qc_queue_id recreated = group.add_queue(journal);
    group.open(recreated, *journal->rows.begin(), 100);
    CHECK(consume(group, recreated, *journal) == std::vector<std::uint64_t>{50});
    CHECK_EQUAL(group.missing_messages(), 0);
    CHECK_EQUAL(status_of([&] { group.queue_missing_messages(lossy); }), QC_ERR_MISUSE);
}

void dead_lettering_other_messages_does_not_hide_a_loss() {
    Group group{queuecore::Usage(1'000'000)};
    const qc_queue_id queue = add_lossy_queue(group);
    CHECK_EQUAL(group.pull(queue, 20, [&](const Delivery& message) { group.remove_message(queue, message.sequence); }), 9);
    CHECK_EQUAL(group.missing_messages(), 1);
    group.remove_message(queue, 50);
    CHECK_EQUAL(group.missing_messages(), 0);
}

void a_count_reveals_a_skip_after_a_restart() {
    Group group{queuecore::Usage(1'000'000)};
    const auto journal = std::make_shared<Journal>();
    journal->rows = {10, 20, 40};
    const qc_queue_id queue = group.add_queue(journal);
    CHECK_EQUAL(status_of([&] { group.open_counted(queue, 10, 12, 4); }), QC_ERR_INVALID);
    group.open_counted(queue, 10, 40, 4);
    CHECK_EQUAL(consume(group, queue, *journal).size(), 3);
    CHECK_EQUAL(group.missing_messages(), 1);
}

void the_depth_check_covers_a_range_without_a_count() {
    Group group{queuecore::Usage(1'000'000)};
    const auto journal = std::make_shared<Journal>();
    const std::uint64_t depth = 5;
    journal->rows = {1, 2, 4, 5};
    const qc_queue_id queue = group.add_queue(journal);
    group.open(queue, 1, 5);
    group.pull(queue, 2, [](const Delivery&) {});
    const qc_cursor_stats stats = group.queue_stats(queue);
    CHECK_EQUAL(group.missing_messages(), 0);
    CHECK_EQUAL(stats.first_stored, 0);
    CHECK_EQUAL(depth - stats.in_memory - stats.held, 1);
}

void a_scrape_is_answered_while_another_thread_holds_the_lock() {
    queuecore::owning::SharedGroup<Body, Journal> shared(queuecore::Usage(1'000'000), [](auto&&...) {}, [] {});
    const qc_queue_id queue = shared.with([](Group& group) { return add_lossy_queue(group); });
    shared.with([&](Group& group) {
        group.pull(queue, 20, [](const Delivery&) {});
        CHECK_EQUAL(std::async(std::launch::async, [&] { return shared.missing_messages(); }).get(), 1);
    });
    CHECK_EQUAL(shared.queue_missing_messages(queue), 1);
}

} // namespace

int main() {
    an_operator_can_find_the_queue_and_deliver_its_stored_rows();
    dead_lettering_other_messages_does_not_hide_a_loss();
    a_count_reveals_a_skip_after_a_restart();
    the_depth_check_covers_a_range_without_a_count();
    a_scrape_is_answered_while_another_thread_holds_the_lock();
}
