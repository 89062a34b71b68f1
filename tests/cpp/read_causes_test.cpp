// The causes of reads, through the C++ classes. tests/group/read_causes.rs checks which cause a read gets.
#include "../harness/owning_host.hpp"
#include <queuecore/shared_group.hpp>

#include <future>

namespace {

using queuecore::ReadCause;

std::shared_ptr<Journal> journal_of(std::uint64_t messages) {
    auto journal = std::make_shared<Journal>();
    for (std::uint64_t sequence = 1; sequence <= messages; ++sequence) journal->rows.insert(sequence);
    return journal;
}

void a_queue_reports_its_last_read_and_the_group_all_of_them() {
    const queuecore::Usage memory(100'000'000);
    Group group(memory);
    const qc_queue_id queue = group.add_queue(journal_of(410));
    group.open(queue, 1, 410);
    CHECK(!group.last_read_cause(queue));
    for (const ReadCause cause : {ReadCause::full_page, ReadCause::full_page, ReadCause::end_of_backlog}) {
        for (int pulls = 0; pulls < 10; ++pulls) group.pull(queue, 20, [](const Delivery&) {});
        CHECK(group.last_read_cause(queue) == cause);
    }
    group.remove_queue(queue);
    CHECK_EQUAL(status_of([&] { group.last_read_cause(queue); }), QC_ERR_MISUSE);
    CHECK_EQUAL(group.read_causes().at(ReadCause::full_page), 2);
    CHECK_EQUAL(group.read_causes().at(ReadCause::memory), 0);
}

void a_scrape_is_answered_while_a_read_holds_the_lock() {
    const queuecore::Usage memory(100'000'000);
    queuecore::owning::SharedGroup<Body, Journal> shared(memory, [](auto&&...) {}, [] {});
    const auto journal = journal_of(400);
    std::uint64_t scraped = 0;
    journal->on_read = [&](Page& page) {
        scraped = std::async(std::launch::async, [&] { return shared.read_causes(); }).get().at(ReadCause::full_page);
        journal->fill(page);
    };
    shared.with([&](Group& group) {
        const qc_queue_id queue = group.add_queue(journal);
        group.open(queue, 1, 400);
        while (group.pull(queue, 20, [](const Delivery&) {}) > 0) {}
    });
    CHECK_EQUAL(scraped, 1);
}

void an_unknown_cause_can_be_printed() {
    CHECK(std::string(read_cause_name(ReadCause::queue_limit)) == "queue_limit");
    CHECK(std::string(read_cause_name(ReadCause{1'000})) == "unknown");
}

} // namespace

int main() {
    a_queue_reports_its_last_read_and_the_group_all_of_them();
    a_scrape_is_answered_while_a_read_holds_the_lock();
    an_unknown_cause_can_be_printed();
}
