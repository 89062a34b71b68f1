// Built twice: with a release's headers, and with today's as a shared object that is loaded later. Today's code must not be served
// by older inline functions that cannot handle a released body, and the older code must never miss an acknowledgement.
#include "../../harness/owning_host.hpp"

extern "C" {
Settled ack_of_release(Group& group, qc_queue_id queue, std::uint64_t sequence);
bool take_of_release(Group& group, qc_queue_id queue, std::uint64_t sequence);
}

#ifdef IS_RELEASE

template class queuecore::owning::Group<Body, Journal>;

Settled ack_of_release(Group& group, qc_queue_id queue, std::uint64_t sequence) { return group.ack(queue, sequence); }
bool take_of_release(Group& group, qc_queue_id queue, std::uint64_t sequence) { return group.take(queue, sequence).has_value(); }

#else

namespace {

// Returns whether the message was acknowledged. Older code may refuse it instead, but must not report it as unknown.
template <typename Acknowledge>
bool is_acknowledged_by(const Acknowledge& acknowledge) {
    const qc_status status = status_of([&] { CHECK(acknowledge()); });
    CHECK(status == QC_OK || status == QC_ERR_MISUSE);
    return status == QC_OK;
}

} // namespace

extern "C" void run_later_plugin() {
    Group group(queuecore::Usage(1 << 20));
    const auto journal = std::make_shared<Journal>();
    journal->rows = {1, 2, 3, 4, 5};
    const qc_queue_id queue = group.add_queue(journal);
    group.open(queue, 1, 5);
    CHECK_EQUAL(group.pull(queue, 4, [&](const Delivery& delivery) { group.release_body(queue, delivery.sequence); }), 4);

    CHECK(group.ack(queue, 1) == Settled::done);
    if (!is_acknowledged_by([&] { return ack_of_release(group, queue, 2) == Settled::done; })) CHECK(group.ack(queue, 2) == Settled::done);
    CHECK(!is_acknowledged_by([&] { return take_of_release(group, queue, 3); }));
    CHECK(group.ack(queue, 3) == Settled::done);
    group.remove_message(queue, 4);

    // The refusal leaves the message unsettled, so its exception requeues it.
    const auto release_and_take = [&](const Delivery& delivery) {
        group.release_body(queue, delivery.sequence);
        group.take(queue, delivery.sequence);
    };
    CHECK_EQUAL(status_of([&] { group.pull(queue, 1, release_and_take); }), QC_ERR_MISUSE);
    CHECK_EQUAL(group.queue_stats(queue).held, 0);
    CHECK_EQUAL(group.delivery_stats().acknowledged, 3);
    CHECK_EQUAL(Body::alive, 0);
}

#endif
