// Lets the simulated broker run on the owning group, by giving that the calls of the raw one.
#ifndef QUEUECORE_TESTS_LOADS_OWNING_GROUP_HPP
#define QUEUECORE_TESTS_LOADS_OWNING_GROUP_HPP

#include "broker.hpp"

// Every body stays with the owning group, and reaches the store's `discard` when that destroys it.
class OwningGroup {
  public:
    OwningGroup(const queuecore::Usage& parent, const qc_group_options& options) : group_(parent, options) {}

    qc_queue_id add_queue(queuecore::Store& store, const qc_queue_options& options) {
        return group_.add_queue(std::make_shared<Reader>(store), options);
    }

    // A read in progress completes afterwards, which must be harmless.
    void remove_queue(qc_queue_id id) {
        const auto page = group_.store(id)->deferred;
        group_.remove_queue(id);
        if (page) page->finish();
    }

    bool push(qc_queue_id id, const qc_message& message, bool is_uncommitted) {
        group_.push(id, message.sequence, message.size_bytes, Body(group_.store(id)->store, message), write_of(is_uncommitted));
        return true;
    }

    bool push_reserved(qc_queue_id id, const qc_message& message, queuecore::Reservation& bytes, bool is_uncommitted) {
        group_.push_reserved(id, message.sequence, std::move(bytes), Body(group_.store(id)->store, message), write_of(is_uncommitted));
        return true;
    }

    void fetched(qc_queue_id id, const qc_message* rows, std::size_t count) {
        const auto reader = group_.store(id);
        reader->add(*reader->deferred, {rows, count});
        std::exchange(reader->deferred, nullptr)->finish();
    }

    void fetch_failed(qc_queue_id id) {
        std::exchange(group_.store(id)->deferred, nullptr)->fail(std::make_exception_ptr(queuecore::Error(QC_ERR_STORE, "no answer")));
    }

    std::size_t pull(qc_queue_id id, qc_message* out, std::size_t max) {
        return group_.pull(id, max, [&out](const queuecore::owning::Delivery<Body>& delivery) {
            CHECK_EQUAL(delivery.body.message.sequence, delivery.sequence);
            *out++ = {delivery.sequence, 0, delivery.size_bytes, delivery.redeliveries};
        });
    }

    queuecore::Group::Ready next_ready() {
        const auto ready = group_.next_ready();
        return {ready.queue, ready ? &ready.store->store : nullptr};
    }

    queuecore::Acknowledged ack(qc_queue_id id, Sequence sequence) {
        return queuecore::Acknowledged(is_done(group_.ack(id, sequence)) ? std::optional<Bytes>(0) : std::nullopt);
    }

    Bytes remove_message(qc_queue_id id, Sequence sequence) {
        group_.remove_message(id, sequence);
        return 0;
    }

    bool requeue(qc_queue_id id, Sequence sequence) { return is_done(group_.requeue(id, sequence)); }
    bool put_back(qc_queue_id id, Sequence sequence) { return is_done(group_.put_back(id, sequence)); }
    void sent(qc_queue_id id, Sequence sequence) { group_.sent(id, sequence); }
    void open(qc_queue_id id, Sequence first, Sequence last) { group_.open(id, first, last); }
    void committed(qc_queue_id id, Sequence sequence) { group_.committed(id, sequence); }
    void aborted(qc_queue_id id, Sequence sequence) { group_.aborted(id, sequence); }
    void requeue_all(qc_queue_id id) { group_.requeue_all(id); }
    void consumers_left(qc_queue_id id) { group_.consumers_left(id); }
    void clear(qc_queue_id id) { group_.clear(id); }
    void set_read_ahead(qc_queue_id id, bool is_on) { group_.set_read_ahead(id, is_on); }
    void tick() { group_.tick(); }
    std::shared_ptr<queuecore::Usage> usage(qc_queue_id id) const { return group_.usage(id); }
    qc_group_stats stats() const { return group_.stats(); }
    qc_cursor_stats queue_stats(qc_queue_id id) const { return group_.queue_stats(id); }

  private:
    struct Body {
        Body(queuecore::Store& of_store, const qc_message& of_message) : store(&of_store), message(of_message) {}
        Body(Body&& other) noexcept : store(std::exchange(other.store, nullptr)), message(other.message) {}
        ~Body() {
            if (store != nullptr) store->discard(message);
        }

        queuecore::Store* store;
        qc_message message;
    };

    struct Reader {
        void read(queuecore::owning::Page<Body>& page) {
            std::vector<qc_message> rows(page.max_messages());
            const std::size_t count = store.fetch(page.first(), page.last(), page.max_messages(), page.max_bytes(), rows.data());
            if (count == QC_FETCH_STARTED) deferred = page.defer();
            else add(page, {rows.data(), count});
        }

        void add(queuecore::owning::Page<Body>& page, std::span<const qc_message> rows) const {
            for (const qc_message& row : rows) page.add(row.sequence, row.size_bytes, Body(store, row));
        }

        queuecore::Store& store;
        std::shared_ptr<queuecore::owning::DeferredPage<Body>> deferred{};
    };

    static bool is_done(queuecore::owning::Settled settled) { return settled == queuecore::owning::Settled::done; }
    static queuecore::owning::Write write_of(bool is_uncommitted) {
        return is_uncommitted ? queuecore::owning::Write::uncommitted : queuecore::owning::Write::committed;
    }

    queuecore::owning::Group<Body, Reader> group_;
};

using OwningBroker = BasicBroker<OwningGroup>;
using OwningQueue = OwningBroker::Queue;

#endif
