// The manual's advice that needs no simulated broker. tests/loads/advice.cpp has the rest.
#include "../harness/owning_host.hpp"
#include "manual_advice/reads.hpp"
#include "manual_advice/store.hpp"

namespace {

// A queue with a backlog of 1,000 messages.
struct Backlog {
    Backlog() {
        for (std::uint64_t sequence = 1; sequence <= 1'000; ++sequence) journal->rows.insert(sequence);
        group.open(queue, 1, 1'000);
    }

    // Pulls until it has enough, or a pull delivers nothing. Returns the sequence numbers.
    std::vector<std::uint64_t> poll(std::size_t credit) {
        std::vector<std::uint64_t> received;
        const auto receive = [&](const Delivery& delivery) { received.push_back(delivery.sequence); };
        while (group.pull(queue, credit - received.size(), receive) > 0) {}
        return received;
    }

    std::shared_ptr<Journal> journal = std::make_shared<Journal>();
    Group group{queuecore::Usage(256 * MiB)};
    qc_queue_id queue = group.add_queue(journal);
};

// Returns the first message that is delivered after 100 late acknowledgements.
std::uint64_t first_after_late_acks(bool removes) {
    Backlog backlog;
    backlog.poll(100);
    backlog.group.requeue_all(backlog.queue);
    for (std::uint64_t sequence = 1; sequence <= 100; ++sequence) {
        backlog.journal->rows.erase(sequence);
        CHECK(backlog.group.ack(backlog.queue, sequence) == Settled::not_in_flight);
        if (removes) backlog.group.remove_message(backlog.queue, sequence);
    }
    return backlog.poll(1).at(0);
}

void ack_after_timeout_advised() {
    CHECK_EQUAL(first_after_late_acks(false), 1);
    CHECK_EQUAL(first_after_late_acks(true), 101);
}

void a_poll_that_keeps_pulling_gets_past_the_end_of_a_page() {
    Backlog backlog;
    CHECK_EQUAL(backlog.poll(190).size(), 190);
    CHECK_EQUAL(backlog.poll(100).size(), 100);
}

// The consumer seeks back to message 101, with messages in flight and a read in progress.
void a_seek_skips_no_message() {
    Backlog backlog;
    for (const std::uint64_t sequence : backlog.poll(190)) backlog.group.ack(backlog.queue, sequence);
    DeferredPage old_read;
    const auto read_at_once = std::exchange(backlog.journal->on_read, [&](Page& page) { old_read = page.defer(); });
    backlog.poll(1'000);
    backlog.journal->on_read = read_at_once;
    CHECK_EQUAL(status_of([&] { backlog.group.open(backlog.queue, 101, 1'000); }), QC_ERR_INVALID);

    backlog.group.remove_queue(backlog.queue);
    backlog.queue = backlog.group.add_queue(backlog.journal);
    backlog.group.open(backlog.queue, 101, 1'000);
    backlog.journal->fill(*old_read);
    old_read->finish();
    CHECK(!backlog.group.next_ready());
    const auto received = backlog.poll(1'000);
    CHECK_EQUAL(received.size(), 900);
    CHECK_EQUAL(received.front(), 101);
}

} // namespace

int main() {
    namespace reads = manual_advice::reads;
    store_test::only_a_correct_store_passes();
    reads::periodic_commits_skip_no_message();
    reads::a_late_page_causes_no_silent_loss(reads::Advice::ignored);
    reads::a_late_page_causes_no_silent_loss(reads::Advice::followed);
    reads::a_fast_store_does_not_monopolize_a_shared_group();
    ack_after_timeout_advised();
    a_poll_that_keeps_pulling_gets_past_the_end_of_a_page();
    a_seek_skips_no_message();
}
