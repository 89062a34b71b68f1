// Consumers that make no progress, and healthy ones that resemble them.
#ifndef QUEUECORE_TESTS_MONITORING_CONSUMERS_HPP
#define QUEUECORE_TESTS_MONITORING_CONSUMERS_HPP

#include "watched.hpp"

// A queue with a backlog and a scripted consumer. It calls the group directly, because `Queue` forbids redeliveries.
class Script {
  public:
    explicit Script(Watched& broker, const char* name = "victim")
        : group_(broker.first_group()), id_(broker.add_named(name, 1, 1'000, 10'000)[0]->id()) {}

    std::uint64_t pull() const {
        qc_message message{};
        CHECK_EQUAL(group_.pull(id_, &message, 1), 1);
        return message.sequence;
    }
    void ack(std::uint64_t sequence) const { CHECK(group_.ack(id_, sequence)); }
    void expire(std::uint64_t sequence) const { std::ignore = group_.remove_message(id_, sequence); }
    void reject_next() const { CHECK(group_.requeue(id_, pull())); }
    void put_back_next() const { CHECK(group_.put_back(id_, pull())); }
    void leave() const { group_.consumers_left(id_); }

  private:
    queuecore::Group& group_;
    qc_queue_id id_;
};

TEST_CASE("stalled_consumers") {
    simulate("consumer_hangs", [](Watched& broker) { broker.add_victim(1'000).stall(10); });
    simulate("consumer_hangs_with_released_bodies", [](Watched& broker) {
        broker.set_reclaim_percent(0);
        Queue& queue = broker.add_victim(10);
        queue.stall(10);
        broker.at_onset([&queue] { CHECK_EQUAL(queue.stats().bytes, 10 * QC_MESSAGE_OVERHEAD_BYTES); });
    });
    simulate("consumer_hangs_beside_put_backs", [](Watched& broker) {
        const Script queue(broker);
        queue.pull();
        broker.every(second, [queue] { queue.put_back_next(); });
    });
    simulate("consumer_hangs_while_messages_expire", [](Watched& broker) {
        broker.every(minute, [&broker, queue = Script(broker)] {
            broker.world.schedule.after(30 * second, [queue, sequence = queue.pull()] { queue.expire(sequence); });
        });
    });
    simulate("rejects_everything", [](Watched& broker) { broker.every(second, [queue = Script(broker)] { queue.reject_next(); }); });
    // An owning group requeues the message whose callback has thrown, and puts back the rest of the pull.
    simulate("throws_in_callback", [](Watched& broker) {
        broker.every(second, [queue = Script(broker)] {
            queue.reject_next();
            queue.put_back_next();
        });
    });
    simulate("rejects_with_backoff", [](Watched& broker) {
        const Script queue(broker);
        for (Nanoseconds time = second; time < hour; time *= 2) broker.world.schedule.at(time, [queue] { queue.reject_next(); });
    });
    // The two stalls overtake each other with every retry, but the alert must keep naming the same queue.
    simulate("several_queues_reject", [](Watched& broker) {
        broker.world.schedule.every(minute, second, [queue = Script(broker, "other")] { queue.reject_next(); });
        broker.world.schedule.every(second, 20 * second, [queue = Script(broker)] { queue.reject_next(); });
    });
    simulate("crash_loop", [](Watched& broker) {
        broker.world.schedule.every(5 * minute, second, [&broker, queue = Script(broker)] {
            queue.pull();
            broker.world.schedule.after(3 * minute, [queue] { queue.leave(); });
        });
    });
    simulate("hangs_again_after_reconnecting", [](Watched& broker) {
        const Script queue(broker);
        queue.pull();
        broker.world.schedule.at(13 * minute, [queue] { queue.leave(); });
        broker.world.schedule.at(13 * minute + 30 * second, [queue] { queue.pull(); });
    });
    simulate("hung_consumer_recovers", [](Watched& broker) {
        const Script queue(broker);
        broker.world.schedule.at(11 * minute, [queue, sequence = queue.pull()] { queue.ack(sequence); });
    });
    simulate("hung_consumer_is_disconnected", [](Watched& broker) {
        const Script queue(broker);
        queue.pull();
        broker.world.schedule.at(10 * minute, [queue] { queue.leave(); });
    });
    simulate("rejecting_consumer_leaves", [](Watched& broker) {
        const Script queue(broker);
        for (Nanoseconds time = 0; time < 10 * minute; time += second) broker.world.schedule.at(time, [queue] { queue.reject_next(); });
        broker.world.schedule.at(10 * minute, [queue] { queue.leave(); });
    });
}

TEST_CASE("consumers_that_only_look_stalled") {
    simulate("slow_consumer", [](Watched& broker) { broker.add_named("slow", 1, 1'000, 100)[0]->consume(10, 290 * second); });
    simulate("rare_messages_always_in_flight", [](Watched& broker) {
        Queue* queue = broker.add_named("rare", 1, 1'000, 0)[0];
        queue->consume(1, minute - tick);
        broker.every(minute, [queue] { queue->push_committed(1); });
    });
    simulate("first_delivery_after_idleness", [](Watched& broker) {
        Queue* queue = broker.add_named("idle", 1, 1'000, 0)[0];
        queue->consume(1, 4 * minute);
        broker.world.schedule.at(10 * minute, [queue] { queue->push_committed(1); });
    });
    simulate("consumer_leaves_for_good", [](Watched& broker) {
        const Script queue(broker);
        queue.pull();
        broker.world.schedule.at(2 * minute, [queue] { queue.reject_next(); });
        broker.world.schedule.at(4 * minute, [queue] { queue.leave(); });
    });
    simulate("consumer_returns_after_long_absence", [](Watched& broker) {
        const Script queue(broker);
        queue.pull();
        broker.world.schedule.at(minute, [queue] { queue.leave(); });
        broker.world.schedule.at(10 * minute, [queue] { queue.pull(); });
        broker.world.schedule.at(14 * minute, [queue] { queue.ack(1); });
    });
    simulate("returning_consumer_fails_once", [](Watched& broker) {
        const Script queue(broker);
        for (const Nanoseconds time : {minute, 10 * minute}) broker.world.schedule.at(time, [queue] { queue.reject_next(); });
        broker.world.schedule.at(10 * minute + 30 * second, [queue] { queue.ack(queue.pull()); });
    });
    simulate("subscriber_loses_its_link_three_times", [](Watched& broker) {
        const Script queue(broker);
        for (const Nanoseconds time : {minute, 8 * minute, 15 * minute}) {
            broker.world.schedule.at(time, [queue] { queue.pull(); });
            broker.world.schedule.at(time + 7 * second, [queue] { queue.leave(); });
        }
    });
    simulate("unrelated_rejections",
             [](Watched& broker) { broker.world.schedule.every(17 * minute, minute, [queue = Script(broker)] { queue.reject_next(); }); });
    simulate("most_messages_rejected", [](Watched& broker) {
        const Script queue(broker);
        broker.every(second, [queue] { queue.reject_next(); });
        broker.every(4 * minute, [queue] { queue.ack(queue.pull()); });
    });
    simulate("everything_put_back", [](Watched& broker) { broker.every(tick, [queue = Script(broker)] { queue.put_back_next(); }); });
}

#endif
