// Uses each released C++ class, and each struct that an inline function takes or returns. Calls that are newer than 0.2.5
// must be guarded by __has_include.
#include "steps.hpp"

#include "../../harness/owning_host.hpp"

#if __has_include(<queuecore/shared_group.hpp>)
#include <queuecore/shared_group.hpp>
template class queuecore::owning::SharedGroup<Body, Journal>;
#endif

#if __has_include(<queuecore/read_pool.hpp>)
#include <queuecore/read_pool.hpp>

// The builds share no pool, since theirs may be in different inline namespaces. If not, the loader mixes their functions.
static void read_through_pool() {
    const queuecore::owning::ReadPool pool(2, std::chrono::hours(1));
    queuecore::owning::ReadPool::Reader reader(pool);
    const auto journal = std::make_shared<Journal>();
    journal->rows = {1, 2, 3};
    const std::function<void(Page&, std::size_t)> query = [&](Page& rows, std::size_t /*worker*/) { journal->fill(rows); };
    journal->on_read = [&](Page& page) { reader.submit(page, query); };
    Group group(queuecore::Usage(1 << 24));
    const qc_queue_id queue = group.add_queue(journal);
    group.open(queue, 1, 3);
    CHECK_EQUAL(group.pull(queue, 3, [](const Delivery& /*delivery*/) {}), 0);
    while (!group.next_ready()) std::this_thread::yield();
    CHECK_EQUAL(group.pull(queue, 3, [](const Delivery& /*delivery*/) {}), 3);
    CHECK_EQUAL(pool.stats().failures, 0);
}
#else
static void read_through_pool() {}
#endif

struct RawJournal : queuecore::Store {
    std::size_t fetch(std::uint64_t first, std::uint64_t last, std::size_t max_messages, std::uint64_t max_bytes,
                      qc_message* out) override {
        std::size_t count = 0;
        for (; first + count <= last && count < max_messages && (count + 1) * message_bytes <= max_bytes; ++count) {
            out[count] = {first + count, 0, message_bytes, 0};
        }
        return count;
    }
};

struct Objects {
    queuecore::Usage broker{1 << 24};
    std::shared_ptr<queuecore::Usage> tenant = queuecore::Usage::shared(1000, &broker);
    std::vector<queuecore::Reservation> reservations;
    std::optional<queuecore::Usage::Request> request;
    int percent = 0;

    queuecore::ChronoHistory<std::string> history{std::chrono::seconds(1)};
    queuecore::History<std::string>::Lookup lookup;
    queuecore::History<std::string>::Batch batch;

    RawJournal store;
    queuecore::Usage of_cursor{0, &broker};
    queuecore::Cursor cursor{of_cursor, store};
    queuecore::Group raw{broker};
    qc_queue_id raw_queue = raw.add_queue(store);

    std::shared_ptr<Journal> journal = std::make_shared<Journal>();
    Group owning{broker};
    qc_queue_id queue = owning.add_queue(journal);
    DeferredPage page;
    int signals = 0;
};

namespace {

void create(Objects*& all) {
    all = new Objects;
    all->tenant->listen([all](int /*old*/, int percent) { all->percent = percent; });
    all->owning.on_signal([all] { all->signals += 1; });
    all->journal->on_read = [all](Page& page) { all->page = page.defer(); };
}

void produce(Objects*& all) {
    for (int i = 0; i < 5; ++i) all->reservations.push_back(all->tenant->try_acquire(100));
    all->request = all->tenant->reserve_async(600, [](qc_status /*status*/) { CHECK(false); });
    all->lookup = all->history.insert(qc_key{}, "value", 0);
    all->cursor.open(1, 3);
    all->raw.open(all->raw_queue, 1, 3);
    all->journal->rows = {1, 2, 3};
    all->owning.open(all->queue, 1, 300);
    all->owning.push_reserved(all->queue, 301, all->owning.usage(all->queue)->try_acquire(message_bytes), Body(301), Write::uncommitted);
    CHECK_EQUAL(all->owning.pull(all->queue, 1, [](const Delivery& /*delivery*/) {}), 0);
    CHECK(!all->owning.next_ready());
}

void read_pages(Objects*& all) {
    qc_message message{};
    CHECK_EQUAL(all->cursor.pull(&message, 1), 1);
    CHECK_EQUAL(all->raw.pull(all->raw_queue, &message, 1), 1);
    all->journal->fill(*all->page);
    all->page->finish();
    CHECK_EQUAL(all->signals, 1);
    read_through_pool();
}

void consume(Objects*& all) {
    CHECK(all->tenant->cancel(*all->request));
    all->reservations.erase(all->reservations.begin());
    CHECK(all->history[all->lookup.entry] == "value");
    CHECK(all->history.erase(all->lookup.entry));
    CHECK(all->cursor.ack(1));
    CHECK(all->raw.next_ready().store == &all->store);
    CHECK(all->owning.next_ready().store == all->journal);
    all->owning.aborted(all->queue, 301);
    CHECK_EQUAL(all->owning.pull(all->queue, 2, [&](const Delivery& delivery) { all->owning.ack(all->queue, delivery.body.sequence); }), 2);
    CHECK_EQUAL(status_of([&] { all->owning.clear(all->raw_queue); }), QC_ERR_MISUSE);
}

void check_statistics(Objects*& all) {
    CHECK_EQUAL(all->percent, 40);
    CHECK_EQUAL(all->tenant->stats().bytes, 400);
    CHECK_EQUAL(all->history.stats().remembered, 1);
    CHECK_EQUAL(all->cursor.stats().in_memory, 2);
    CHECK_EQUAL(all->raw.stats().loaded, 3);
    CHECK_EQUAL(all->raw.queue_stats(all->raw_queue).held, 1);
    CHECK_EQUAL(all->owning.stats().fetches, 1);
    CHECK_EQUAL(all->owning.usage(all->queue)->bytes(), message_bytes);
}

void destroy(Objects*& all) {
    const queuecore::Usage broker = std::move(all->broker);
    delete std::exchange(all, nullptr);
    CHECK_EQUAL(broker.bytes(), 0);
}

constexpr Steps steps{create, produce, read_pages, consume, check_statistics, destroy};

} // namespace

#ifdef IS_RELEASE
const Steps steps_of_release = steps;
#else
const Steps steps_of_today = steps;
#endif
