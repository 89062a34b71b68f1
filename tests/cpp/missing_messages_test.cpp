// Missing messages through the C++ classes, and the manual's advice on finding them and resuming the queue.
// tests/group/missing.rs checks when a queue stops.
#include "../harness/owning_host.hpp"
#include <queuecore/shared_group.hpp>

#include <future>

namespace {

using Sequences = std::vector<std::uint64_t>;

// Adds a queue with a backlog of five messages, numbered `step` apart. Its reads skip the third.
qc_queue_id add_lossy_queue(Group& group, const std::shared_ptr<Journal>& journal, std::uint64_t step = 1, qc_queue_options options = {}) {
    options.bypass_cache = 1;
    options.page_messages = 2;
    const qc_queue_id queue = group.add_queue(journal, options);
    for (std::uint64_t sequence = step; sequence <= 5 * step; sequence += step) {
        if (sequence != 3 * step) journal->rows.insert(sequence);
        group.push(queue, sequence, message_bytes, Body(sequence));
    }
    return queue;
}

struct Consumed {
    Sequences delivered{};
    std::string error{};
};

// Acknowledges what arrives within 600 ticks, up to the first error.
Consumed consume(Group& group, qc_queue_id queue, Journal& journal) {
    Consumed consumed;
    const auto acknowledge = [&](const Delivery& message) {
        consumed.delivered.push_back(message.sequence);
        journal.rows.erase(message.sequence);
        group.ack(queue, message.sequence);
    };
    try {
        for (int tick = 0; tick < 600; ++tick) {
            group.tick();
            group.pull(queue, 20, acknowledge);
        }
    } catch (const queuecore::Error& error) {
        CHECK_EQUAL(error.status(), QC_ERR_STORE);
        consumed.error = error.what();
    }
    return consumed;
}

void an_operator_can_find_the_stopped_queue_and_skip_the_row() {
    Group group{queuecore::Usage(1'000'000)};
    const auto journal = std::make_shared<Journal>();
    const qc_queue_id healthy = group.add_queue(std::make_shared<Journal>());
    const qc_queue_id lossy = add_lossy_queue(group, journal);
    const Consumed before = consume(group, lossy, *journal);
    CHECK(before.delivered == Sequences({1, 2}));
    CHECK(before.error.find("left out 1 of the committed messages from 3 to 3") != std::string::npos);
    CHECK(before.error.find("open_counted") != std::string::npos);
    CHECK(before.error.find("store_expires_rows") != std::string::npos); // the end of the text fits qc_last_error()
    CHECK_EQUAL(group.queue_missing_messages(healthy), 0);
    CHECK_EQUAL(group.queue_missing_messages(lossy), 1);

    group.skip_missing(lossy);
    CHECK(consume(group, lossy, *journal).delivered == Sequences({4, 5}));
    CHECK_EQUAL(group.missing_messages(), 0);
    group.remove_queue(lossy);
    CHECK_EQUAL(status_of([&] { group.skip_missing(lossy); }), QC_ERR_MISUSE);
}

void a_store_with_its_own_ttl_does_not_stop_its_queue() {
    Group group{queuecore::Usage(1'000'000)};
    const auto journal = std::make_shared<Journal>();
    qc_queue_options options{};
    options.store_expires_rows = 1;
    CHECK(consume(group, add_lossy_queue(group, journal, 1, options), *journal).delivered == Sequences({1, 2, 4, 5}));
}

void recreating_the_queue_delivers_a_row_that_passed_for_a_gap() {
    Group group{queuecore::Usage(1'000'000)};
    const auto journal = std::make_shared<Journal>();
    const qc_queue_id lossy = add_lossy_queue(group, journal, 10);
    CHECK(!consume(group, lossy, *journal).error.empty());

    journal->rows.insert(30); // the repaired query finds it
    group.remove_queue(lossy);
    const qc_queue_id recreated = group.add_queue(journal);
    group.open(recreated, *journal->rows.begin(), 50);
    CHECK_EQUAL(consume(group, recreated, *journal).delivered.front(), 30);
    CHECK(journal->rows.empty());
}

void removing_a_message_in_flight_does_not_hide_a_loss() {
    Group group{queuecore::Usage(1'000'000)};
    const auto journal = std::make_shared<Journal>();
    const qc_queue_id queue = add_lossy_queue(group, journal, 10);
    CHECK_EQUAL(group.pull(queue, 20, [&](const Delivery& message) { group.remove_message(queue, message.sequence); }), 2);
    CHECK(!consume(group, queue, *journal).error.empty());
    group.remove_message(queue, 30);
    CHECK(consume(group, queue, *journal).error.empty());
}

// The manual's recipes delete the original of a dead letter, and of a message that is moved by key, after its copy has
// committed. Its consumer may have left by then, which has requeued it.
void a_message_that_is_moved_while_its_consumer_leaves_does_not_stop_the_queue() {
    struct Rows : queuecore::Store {
        std::size_t fetch(std::uint64_t first, std::uint64_t last, std::size_t /*max_messages*/, std::uint64_t /*max_bytes*/,
                          qc_message* out) override {
            out[0] = {std::max(first, oldest), 1, message_bytes, 0};
            return out[0].sequence <= last ? 1 : 0;
        }
        std::uint64_t oldest = 1;
    };
    for (const bool acknowledges : {false, true}) {
        Rows rows;
        queuecore::Group group{queuecore::Usage(1'000'000)};
        const qc_queue_id queue = group.add_queue(rows);
        group.open_counted(queue, 1, 2, 2);
        qc_message message{};
        CHECK_EQUAL(group.pull(queue, &message, 1), 1);
        group.release_body(queue, 1);
        group.consumers_left(queue);
        rows.oldest = 2;
        CHECK(acknowledges ? !group.ack(queue, 1) : group.remove_message(queue, 1) == 0);
        for (int tick = 0; tick < 10 && group.pull(queue, &message, 1) == 0; ++tick) group.tick();
        CHECK_EQUAL(message.sequence, 2);
    }
}

void rule_the_bodies_of_a_held_page_are_destroyed_with_its_group() {
    {
        Group group{queuecore::Usage(1'000'000)};
        group.tick();
        const qc_queue_id queue = add_lossy_queue(group, std::make_shared<Journal>());
        for (int i = 0; i < 2; ++i) group.pull(queue, 20, [&](const Delivery& message) { group.ack(queue, message.sequence); });
        CHECK_EQUAL(Body::alive.load(), 2);
    }
    CHECK_EQUAL(Body::alive.load(), 0);
}

void a_delivery_function_can_remove_its_own_message_with_the_older_ones() {
    Group group{queuecore::Usage(1'000'000)};
    const qc_queue_id queue = group.add_queue(std::make_shared<Journal>());
    for (std::uint64_t sequence = 1; sequence <= 5; ++sequence) group.push(queue, sequence, message_bytes, Body(sequence));
    CHECK_EQUAL(group.pull(queue, 5,
                           [&](const Delivery& message) {
                               group.remove_through(queue, 3);
                               group.requeue(queue, message.sequence);
                               CHECK_EQUAL(Body::alive.load(), 3); // this function's body is still valid
                           }),
                1);
    CHECK_EQUAL(Body::alive.load(), 2);
    Journal journal;
    CHECK(consume(group, queue, journal).delivered == Sequences({4, 5}));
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
    const auto journal = std::make_shared<Journal>();
    const qc_queue_id queue = shared.with([&](Group& group) { return add_lossy_queue(group, journal); });
    shared.with([&](Group& group) {
        consume(group, queue, *journal);
        CHECK_EQUAL(std::async(std::launch::async, [&] { return shared.missing_messages(); }).get(), 1);
    });
    CHECK_EQUAL(shared.queue_missing_messages(queue), 1);
}

} // namespace

int main() {
    an_operator_can_find_the_stopped_queue_and_skip_the_row();
    a_store_with_its_own_ttl_does_not_stop_its_queue();
    recreating_the_queue_delivers_a_row_that_passed_for_a_gap();
    removing_a_message_in_flight_does_not_hide_a_loss();
    a_message_that_is_moved_while_its_consumer_leaves_does_not_stop_the_queue();
    RULE(rule_the_bodies_of_a_held_page_are_destroyed_with_its_group());
    a_delivery_function_can_remove_its_own_message_with_the_older_ones();
    the_depth_check_covers_a_range_without_a_count();
    a_scrape_is_answered_while_another_thread_holds_the_lock();
}
