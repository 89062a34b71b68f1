// The log cache, subscriptions and connections of examples/fan_out, with a simulated store.
#ifndef QUEUECORE_TESTS_EXAMPLES_FAN_OUT_CACHE_HPP
#define QUEUECORE_TESTS_EXAMPLES_FAN_OUT_CACHE_HPP

#include "fan_out_rig.hpp"
#include "../../../tests/harness/test_case.hpp"

TEST_CASE("subscribers_do_not_read_or_count_the_same_body_twice") {
    Rig rig(8 * MiB);
    Topic& topic = rig.add_topic(30, 16 * KiB);
    for (int i = 0; i < 100; ++i) rig.subscribe(topic);
    rig.publish(topic, 30, 16 * KiB);
    rig.drain();
    CHECK_EQUAL(rig.started_reads, 1);
    CHECK_AT_MOST(rig.memory.bytes(), 60 * 17 * KiB);
}

TEST_CASE("an_unreadable_message_stalls_only_those_who_need_it") {
    Rig rig(MiB, {1});
    Topic& topic = rig.add_topic(100);
    topic.unreadable = 10;
    const Client& before = rig.subscribe(topic);
    rig.end_read(); // it returns nine rows, and the next read starts at the unreadable one
    const Client& after = rig.subscribe(topic, rig.add_socket(), 11);
    for (int i = 0; i < 1'000; ++i) rig.step();
    CHECK_EQUAL(before.received, 9);
    CHECK_EQUAL(after.received, 90);
    CHECK_AT_MOST(rig.started_reads, 12); // the retries back off
    topic.unreadable = 0;
    rig.drain();
}

TEST_CASE("a_read_that_never_returns_is_retried_in_another_slot") {
    Rig rig(MiB, {2, 50});
    const Client& client = rig.subscribe(rig.add_topic(100));
    const auto hung = std::exchange(rig.reads, {});
    rig.drain();
    CHECK(rig.cancellations > 0);
    rig.reads = hung;
    rig.end_read();
    rig.cache.finish(*hung.front());
    CHECK_EQUAL(client.received, 100);
}

TEST_CASE("a_store_that_is_slower_than_the_timeout_still_delivers") {
    Rig rig(MiB, {1, 5});
    const Client& client = rig.subscribe(rig.add_topic(6));
    for (int i = 0; i < 3; ++i) {
        rig.tick(8);
        rig.end_read(0, 2);
    }
    CHECK_EQUAL(client.received, 6);
}

TEST_CASE("the_cache_follows_a_changed_limit") {
    Rig rig(4 * MiB);
    Topic& topic = rig.add_topic();
    for (const Bytes limit : {4 * MiB, MiB, 8 * MiB}) {
        rig.memory.set_limit(limit);
        rig.tick();
        CHECK_AT_MOST(rig.memory.bytes(), limit * 9 / 10);
        rig.publish(topic, limit / (8 * KiB), 8 * KiB);
        CHECK_AT_MOST(limit * 8 / 10, rig.memory.bytes());
    }
}

template <bool has_older_request>
void a_full_cache_does_not_starve_a_large_reservation() {
    bool is_granted = false;
    Rig rig(MiB);
    queuecore::Usage full_queue(100, &rig.memory);
    full_queue.increase(100);
    if (has_older_request) full_queue.reserve_async(1, [](qc_status) {});
    rig.publish(rig.add_topic(), 1'000, KiB);
    rig.memory.reserve_async(MiB / 2, [&](qc_status status) { is_granted = status == QC_OK; });
    CHECK(!is_granted);
    if (has_older_request) usleep(1'100'000); // so that it counts as stuck
    rig.tick(has_older_request ? 1'000 : 1);
    CHECK(is_granted);
}
TEST_CASE("a_full_cache_does_not_starve_a_large_reservation<false>") { a_full_cache_does_not_starve_a_large_reservation<false>(); }
TEST_CASE("a_full_cache_does_not_starve_a_large_reservation<true>") { a_full_cache_does_not_starve_a_large_reservation<true>(); }

TEST_CASE("idle_neighbours_do_not_keep_the_pages_small") {
    Rig rig(8 * MiB);
    rig.memory.increase(5 * MiB);
    rig.subscribe(rig.add_topic(1'000, 4 * KiB));
    rig.drain();
    CHECK_AT_MOST(rig.started_reads, 20);
}

TEST_CASE("hung_subscribers_do_not_keep_the_pages_small") {
    Rig rig(4 * MiB);
    Socket& socket = rig.add_socket();
    for (int i = 0; i < 100; ++i) rig.subscribe(rig.add_topic(20, 4 * KiB), socket, 1, 1).is_hung = true;
    for (int i = 0; i < 1'100; ++i) rig.step();
    rig.started_reads = 0;
    rig.subscribe(rig.add_topic(1'000, 4 * KiB));
    rig.drain();
    CHECK_AT_MOST(rig.started_reads, 12);
}

TEST_CASE("frozen_sockets_do_not_fill_the_memory") {
    Rig rig(8 * MiB);
    for (int i = 0; i < 20; ++i) {
        Socket& socket = rig.add_socket();
        for (int j = 0; j < 20; ++j) rig.subscribe(rig.add_topic(20, 16 * KiB), socket);
    }
    while (!rig.reads.empty()) rig.end_read();
    Bytes unsent = 0;
    for (const Socket& socket : rig.sockets) unsent += socket.unsent_bytes;
    CHECK_AT_MOST(unsent, 8 * MiB / 16 + 20 * 2 * 17 * KiB);
}

TEST_CASE("subscriptions_on_one_socket_do_not_evict_each_others_pages") {
    Rig rig(4 * MiB);
    Socket& socket = rig.add_socket();
    for (int i = 0; i < 100; ++i) rig.subscribe(rig.add_topic(100, 4 * KiB), socket, 1, 2);
    rig.subscribe(rig.add_topic(), socket);
    rig.publish(rig.topics.rbegin()->second, 1, 300 * KiB); // fills the socket before any read ends
    while (!rig.reads.empty()) rig.end_read();
    rig.started_reads = 0;
    for (int i = 0; i < 10; ++i) socket.flush();
    while (rig.tick(), !rig.reads.empty()) rig.end_read();
    CHECK_AT_MOST(rig.started_reads, 50);
}

enum class Fault { none, unreadable_sibling, first_attempts_fail };

template <Fault fault>
void a_live_topic_does_not_starve_a_backlog_on_the_same_socket() {
    Rig rig(MiB);
    Socket& socket = rig.add_socket();
    if (fault == Fault::unreadable_sibling) {
        rig.subscribe(rig.add_topic(1), socket).topic.unreadable = 1;
        rig.end_read();
    }
    Topic& live = rig.add_topic();
    const Client& backlog = rig.subscribe(rig.add_topic(5, 100 * KiB), socket);
    rig.subscribe(live, socket);
    for (int i = 0; i < 5; ++i) {
        rig.publish(live, 1, 300 * KiB); // fills the socket during the read
        if (fault == Fault::first_attempts_fail) {
            rig.end_read(0, 0);
            rig.tick(20);
        }
        rig.end_read();
        rig.memory.increase(MiB); // evicts the page before the socket has room
        rig.tick();
        rig.memory.decrease(MiB);
        socket.flush();
        rig.tick();
    }
    CHECK_EQUAL(backlog.received, 5);
}
TEST_CASE("a_live_topic_does_not_starve_a_backlog_on_the_same_socket<Fault::none>") {
    a_live_topic_does_not_starve_a_backlog_on_the_same_socket<Fault::none>();
}
TEST_CASE("a_live_topic_does_not_starve_a_backlog_on_the_same_socket<Fault::unreadable_sibling>") {
    a_live_topic_does_not_starve_a_backlog_on_the_same_socket<Fault::unreadable_sibling>();
}
TEST_CASE("a_live_topic_does_not_starve_a_backlog_on_the_same_socket<Fault::first_attempts_fail>") {
    a_live_topic_does_not_starve_a_backlog_on_the_same_socket<Fault::first_attempts_fail>();
}

TEST_CASE("an_evicted_body_is_not_copied_while_a_socket_holds_it") {
    Rig rig(MiB);
    Topic& topic = rig.add_topic(2);
    topic.stored[2] = MiB;
    for (int i = 0; i < 20; ++i) { // each needs a read for the first message, which returns the second one too
        Socket& socket = *rig.subscribe(topic).socket;
        rig.end_read();
        socket.flush(1);
    }
    CHECK_AT_MOST(rig.memory.bytes(), MiB + 10 * KiB);
    CHECK_EQUAL(rig.subscribe(topic, rig.add_socket(), 2).received, 1);
}

// With the shorter retention, all but a few of the retained messages are cached.
template <Count retained>
void retention_does_not_starve_a_subscriber_that_it_overtakes() {
    Rig rig(MiB);
    const Client& client = rig.subscribe(rig.add_topic(retained, 64 * KiB));
    for (int i = 0; i < 50; ++i) {
        rig.publish(client.topic, 10, 64 * KiB); // several pages during each read
        client.topic.trim(client.topic.last - retained);
        rig.step();
    }
    CHECK_AT_MOST(50, client.received);
}
TEST_CASE("retention_does_not_starve_a_subscriber_that_it_overtakes<1'000>") {
    retention_does_not_starve_a_subscriber_that_it_overtakes<1'000>();
}
TEST_CASE("retention_does_not_starve_a_subscriber_that_it_overtakes<15>") {
    retention_does_not_starve_a_subscriber_that_it_overtakes<15>();
}

TEST_CASE("a_later_read_does_not_void_one_that_retention_has_overtaken") {
    Rig rig(MiB);
    const Client& client = rig.subscribe(rig.add_topic(1'000, 64 * KiB));
    client.topic.trim(500);
    rig.subscribe(client.topic, rig.add_socket(), 500);
    client.topic.trim(600);
    CHECK_EQUAL(rig.reads.size(), 2);
    rig.end_read();
    CHECK(client.received > 0);
    rig.drain();
}

TEST_CASE("an_outage_does_not_cost_a_read_per_subscriber") {
    Rig rig(8 * MiB);
    Topic& topic = rig.add_topic(300);
    for (Sequence i = 0; i < 200; ++i) rig.subscribe(topic, rig.add_socket(), 1 + i * 77 % 200);
    for (int i = 0; i < 200; ++i, rig.tick()) {
        while (!rig.reads.empty()) rig.end_read(0, 0);
    }
    rig.started_reads = 0;
    rig.drain();
    CHECK_AT_MOST(rig.started_reads, 10);
}

TEST_CASE("retries_of_hung_reads_do_not_take_all_slots") {
    Rig rig(MiB, {4, 100});
    for (int i = 0; i < 10; ++i) {
        Topic& topic = rig.add_topic(10);
        for (Sequence first = 1; first <= 10; ++first) rig.subscribe(topic, rig.add_socket(), first);
    }
    for (int i = 0; i < 1'000; ++i, rig.tick()) {
        for (; rig.cancellations > 0; --rig.cancellations) rig.end_read(0, 0);
    }
    const Client& healthy = rig.subscribe(rig.add_topic(10));
    CHECK_EQUAL(rig.reads.back()->log, healthy.topic.id);
    rig.end_read(rig.reads.size() - 1, 0); // a quick failure does not wait behind the hung ones either
    rig.tick(20);
    CHECK(std::any_of(rig.reads.begin(), rig.reads.end(), [&](const auto& read) { return read->log == healthy.topic.id; }));
}

TEST_CASE("a_busy_store_does_not_starve_a_retry") {
    Rig rig(MiB, {1, 5});
    const Client& client = rig.subscribe(rig.add_topic(1));
    rig.tick(10);
    rig.end_read(0, 0);
    for (int i = 0; i < 5; ++i) rig.subscribe(rig.add_topic(100, 200 * KiB));
    for (int i = 0; i < 50; ++i) rig.step();
    CHECK_EQUAL(client.received, 1);
}

TEST_CASE("references_to_tiny_messages_do_not_fill_the_heap") {
    Rig rig(8 * MiB);
    const Client& client = rig.subscribe(rig.add_topic(), rig.add_socket(), 1, 1'000);
    rig.publish(client.topic, 500, 1);
    CHECK_EQUAL(client.received, 128);
}

#endif
