// The order of the reference broker's confirms, and the commits that they wait for.
#ifndef QUEUECORE_TESTS_EXAMPLES_BROKER_CONFIRMS_HPP
#define QUEUECORE_TESTS_EXAMPLES_BROKER_CONFIRMS_HPP

#include "unsent_bodies.hpp"

// One connection, which records the outcomes of its publishes and checks their order.
class Pipeline {
  public:
    explicit Pipeline(Rig& rig) : rig_(rig) {
        rig.run([&] { producer_ = rig.broker->producers().add([] {}); });
    }

    // Returns whether the connection may continue.
    bool publish(const Body& body, const std::string& queue = "q") {
        const auto confirm = [this, index = sent_++](Outcome outcome) {
            CHECK_EQUAL(index, answered);
            outcomes_.push_back(outcome);
            answered += 1;
        };
        bool may_continue = false;
        rig_.run([&] { may_continue = rig_.broker->producers().publish(producer_, rig_.id(queue), body, confirm); });
        return may_continue;
    }

    void close() {
        rig_.run([this] { rig_.broker->producers().remove(producer_); });
    }

    void expect(const std::vector<Outcome>& outcomes) const {
        wait_until([&] { return answered == sent_; });
        CHECK(outcomes_ == outcomes);
    }

    std::atomic<std::size_t> answered{0};

  private:
    Rig& rig_;
    ProducerId producer_ = 0;
    std::size_t sent_ = 0;
    std::vector<Outcome> outcomes_;
};

TEST_CASE("duplicates_and_rejections_do_not_overtake_a_pending_write") {
    Rig rig;
    restart_with_backlog(rig, 1);
    hang_the_disk(rig);
    Pipeline pipeline(rig);
    CHECK(pipeline.publish(order(2)));
    CHECK(pipeline.publish(order(1)));
    CHECK(pipeline.publish(order(3, rig.limits.max_message_bytes)));
    CHECK(pipeline.publish(order(3), ""));
    CHECK(pipeline.publish(order(3)));
    CHECK_EQUAL(pipeline.answered, 0);
    disk::flushes_hang = false;
    pipeline.expect({Outcome::stored, Outcome::stored, Outcome::rejected, Outcome::rejected, Outcome::stored});
}

TEST_CASE("the_messages_that_a_disconnect_drops_do_not_overtake_a_pending_write") {
    Rig rig;
    hang_the_disk(rig);
    Pipeline pipeline(rig);
    CHECK(pipeline.publish(order(1, rig.options.write_budget)));
    CHECK(!pipeline.publish(order(2)));
    pipeline.close();
    disk::flushes_hang = false;
    pipeline.expect({Outcome::stored, Outcome::unknown});
}

TEST_CASE("a_duplicate_of_a_pending_write_does_not_split_the_commit") {
    Rig rig;
    hang_the_disk(rig);
    const std::int64_t before = disk::commits;
    Pipeline pipeline(rig);
    for (const int number : {1, 1, 2, 2, 1, 3}) CHECK(pipeline.publish(order(number, rig.options.write_budget / 4)));
    disk::flushes_hang = false;
    pipeline.expect(std::vector(6, Outcome::stored));
    CHECK_EQUAL(disk::commits - before, 2); // including the one that hung
    CHECK_EQUAL(rig.count_rows(), 2 + 3);
    CHECK_EQUAL(rig.broker->write_budget().bytes(), 0);
}

TEST_CASE("a_duplicate_is_not_confirmed_if_its_original_is_not_stored") {
    Rig rig;
    disk::max_row_bytes = 1500;
    hang_the_disk(rig);
    Pipeline first(rig), second(rig);
    for (Pipeline* pipeline : {&first, &second}) {
        pipeline->publish(order(1, 2000));
        pipeline->publish(order(2), "deleted");
    }
    rig.remove_queue("deleted");
    disk::flushes_hang = false;
    for (const Pipeline* pipeline : {&first, &second}) pipeline->expect({Outcome::rejected, Outcome::rejected});
    rig.subscribe("q");
    publish_orders(rig, "q", 1, 1); // its ID was forgotten, so a copy that fits is stored
    rig.wait_for_stored(2);
    CHECK_EQUAL(rig.broker->dedup_stats().unanswered, 0);
    CHECK_EQUAL(rig.broker->dedup_stats().duplicates, 2);
    rig.expect_deliveries("q", 1, 1);
}

TEST_CASE("confirms_that_wait_during_an_outage_apply_backpressure") {
    for (const Body& repeated : {order(1), order(2), order(3, 1 << 20)}) { // stored, pending and too large
        Rig rig;
        restart_with_backlog(rig, 1);
        hang_the_disk(rig);
        Pipeline pipeline(rig);
        pipeline.publish(order(2));
        std::size_t sent = 2;
        for (; pipeline.publish(repeated); ++sent) CHECK_AT_MOST(sent, rig.options.write_budget / sizeof(Change));
        disk::flushes_hang = false;
        wait_until([&] { return pipeline.answered == sent; });
        rig.run([] {});
        CHECK_EQUAL(rig.broker->write_budget().bytes(), 0);
    }
}

// Each queue's range of sequence numbers is wide, because another queue has had many messages.
TEST_CASE("deletions_of_small_queues_share_commits") {
    constexpr int queues = 500;
    for (const int each : {2, 40}) {
        Rig rig;
        store_backlog(rig, "busy", 5000);
        for (int i = 0; i < queues; ++i) store_backlog(rig, std::to_string(i), each, 10);
        rig.restart();
        hang_the_disk(rig);
        const std::int64_t before = disk::commits;
        rig.run([&] {
            for (int i = 0; i < queues; ++i) rig.broker->queues().remove(std::to_string(i), rig.count_outcome());
        });
        disk::flush_micros = 2000;
        disk::flushes_hang = false;
        rig.wait_for_stored(queues + 1);
        CHECK_AT_MOST(disk::commits - before, each == 2 ? queues / 20 : queues / 5);
        CHECK_EQUAL(rig.count_rows(), 5000 + 2);
    }
}

// A store that records the most bytes that one transaction has freed.
class WatchedStore : public MessageStore {
  public:
    using MessageStore::MessageStore;

    void commit(Batch& batch) override {
        const std::uint64_t before = recover().disk_bytes;
        MessageStore::commit(batch);
        most_freed = std::max(most_freed.load(), before - std::min(before, recover().disk_bytes));
    }

    std::atomic<std::uint64_t> most_freed{0};
};

// Calls `remove` once a consumer holds all of 60 messages of 500 KB.
inline void expect_short_transactions(const std::function<void(Broker&, qc_queue_id, ConsumerId)>& remove) {
    Rig rig;
    store_backlog(rig, "q", 60, 500'000);
    rig.store.reset();
    WatchedStore store(rig.file.path());
    const queuecore::Usage memory(64 << 20);
    Broker broker(store, memory, [](ConnectionId) {});
    ConsumerId consumer = 0;
    broker.post([&] {
        const qc_queue_id queue = broker.queues().open("q");
        const auto deliver = [&, queue](const owning::Delivery<Body>& message) {
            broker.consumers().on_sent(consumer, message.sequence);
            if (message.sequence == 60) remove(broker, queue, consumer);
        };
        consumer = broker.consumers().subscribe(queue, 60, deliver, {}, no_connection);
    });
    wait_until([&] { return broker.disk_quota().bytes() == 0; });
    CHECK_AT_MOST(store.most_freed, Writer::max_freed_bytes + (4 << 20));
    rig.check_saved_total();
}

TEST_CASE("no_transaction_frees_many_large_messages") {
    const auto acknowledge_all = [](Broker& broker, qc_queue_id /*queue*/, ConsumerId consumer) {
        for (int sequence = 1; sequence <= 60; ++sequence) broker.consumers().acknowledge(consumer, sequence);
    };
    expect_short_transactions(acknowledge_all);
    expect_short_transactions([&](Broker& broker, qc_queue_id queue, ConsumerId consumer) {
        broker.queues().expire(queue, 1, 1, nullptr); // the acknowledgements then have to check their rows
        acknowledge_all(broker, queue, consumer);
    });
    expect_short_transactions([](Broker& broker, qc_queue_id queue, ConsumerId /*consumer*/) {
        for (int sequence = 1; sequence <= 60; ++sequence) broker.queues().expire(queue, sequence, sequence, nullptr);
    });
}

#endif
