// Situations from the field in which messages expire, stores or consumers fail, or operators intervene. They run on the owning
// group, and no queue has settings.
#include "case.hpp"
#include "heap.hpp"
#include "owning_group.hpp"

namespace {

OwningQueue& add(OwningBroker& broker, Bytes message_bytes, Count stored, Nanoseconds read_time) {
    OwningQueue& queue = broker.add({message_bytes}, stored);
    queue.read_time = read_time;
    return queue;
}

// ---- Retention and expiry

// An operator caps a long queue at 1,000 messages while a consumer reads.
TEST_CASE("cap_on_long_queue") {
    OwningBroker broker(64 * MiB, 1);
    OwningQueue& queue = add(broker, KiB, 0, 5 * millisecond);
    queue.push_committed(500'000);
    queue.consume(100, 100 * microsecond);
    const Bytes heap = heap_bytes();
    while (queue.table.depth() > 1'000) {
        queue.expire_oldest(std::min<Count>(queue.table.depth() - 1'000, 10'000));
        CHECK_AT_MOST(heap_bytes(), heap + MiB);
        broker.run(millisecond);
    }
    expect_one_read_per(100, broker.measure(second), 900);
    CHECK_EQUAL(broker.memory.bytes(), 0);
}

// A million messages expire during a read.
TEST_CASE("expiry_of_large_backlog") {
    OwningBroker broker(64 * MiB, 1);
    OwningQueue& queue = add(broker, KiB, 1'001'000, 5 * millisecond);
    queue.consume(10, 100 * microsecond);
    const Bytes heap = heap_bytes();
    queue.expire_oldest(1'000'000);
    CHECK_AT_MOST(heap_bytes(), heap + MiB);
    expect_one_read_per(100, broker.measure(second), 1'000);
}

// A producer is twice as fast as the consumer, and the broker drops the oldest messages as docs/recipes.md says.
TEST_CASE("drop_oldest_by_recipe") {
    constexpr Count max_depth = 20'000, slack = 250; // 200 messages arrive during the two longest reads
    OwningBroker broker(16 * MiB, 1);
    OwningQueue& queue = add(broker, 16 * KiB, 0, 20 * millisecond);
    broker.world.schedule.every(250 * microsecond, [&] {
        queue.push_committed(1);
        if (queue.table.depth() > max_depth + slack) queue.expire_oldest(queue.table.depth() - max_depth);
    });
    queue.consume(100, 500 * microsecond);
    broker.run(15 * second);
    expect_one_read_per(20, broker.measure(5 * second), 8'000);
}

// A sweep deletes nine in ten messages, far from the consumer's position.
TEST_CASE("sweep_behind_read") {
    const auto acknowledged = [](Count deletes_per_ms) {
        OwningBroker broker(64 * MiB, 1);
        OwningQueue& queue = add(broker, KiB, 500'000, 100 * millisecond);
        Sequence sequence = 100'000;
        broker.world.schedule.every(millisecond, [&] {
            for (Count i = 0; i < deletes_per_ms; ++i) {
                sequence += sequence % 10 == 9 ? 2 : 1;
                queue.expire(sequence);
            }
        });
        queue.consume(200, 500 * microsecond);
        return broker.measure(3 * second).acknowledged;
    };
    CHECK_AT_MOST(acknowledged(0) / 2 + 1, acknowledged(100));
}

// Clients disconnect with messages in flight. Those and most of the backlog expire before they return.
TEST_CASE("expiry_while_offline") {
    constexpr Count clients = 1'000;
    OwningBroker broker(clients * 32 * KiB, 1);
    broker.world.disk.read_time = 2 * millisecond;
    const auto queues = broker.add_many(clients, {KiB});
    for (OwningQueue* queue : queues) queue->stall(20);
    for (int i = 0; i < 100; ++i) {
        for (OwningQueue* queue : queues) queue->push_committed(1);
        broker.run(millisecond);
    }
    for (OwningQueue* queue : queues) queue->detach();
    broker.run(2 * second);
    for (OwningQueue* queue : queues) queue->expire_oldest(80);
    CHECK_EQUAL(broker.world.body_bytes, 0);
    broker.measure(second);
    for (OwningQueue* queue : queues) queue->consume(20, millisecond);
    broker.run(second);
    expect_one_read_per(10, broker.outcome(queues).counts, clients * 20);
}

// ---- Stores in trouble

// The remote store of some queues stops answering, while a queue on a healthy store works off its backlog.
TEST_CASE("backlog_beside_hung_reads") {
    OwningBroker broker(64 * MiB, 1);
    for (int i = 0; i < 100; ++i) add(broker, 4 * KiB, 2'000, 5 * millisecond).consume(10, 5 * millisecond);
    broker.run(second);
    for (OwningQueue* queue : broker.all_queues()) queue->read_time = never;
    broker.run(3 * second);
    OwningQueue& healthy = add(broker, 4 * KiB, 100'000, millisecond);
    healthy.consume(10, 200 * microsecond);
    broker.run(second);
    expect_one_read_per(8, broker.measure({&healthy}, second), 4'000);
}

// The producer of a healthy queue pauses at 80 % and resumes at 60 %, as docs/usage.md says.
TEST_CASE("watermark_beside_reads_that_time_out") {
    bool is_paused = false;
    OwningBroker broker(64 * MiB, 1);
    OwningQueue& healthy = broker.add({KiB});
    healthy.consume(100, 100 * microsecond);
    broker.world.schedule.every(millisecond, [&] {
        if (is_paused) return;
        if (broker.memory.is_below(80)) return healthy.push_committed(1);
        is_paused = true;
        broker.memory.notify_below(60, [&](qc_status /*status*/) { is_paused = false; });
    });
    for (int i = 0; i < 100; ++i) {
        OwningQueue& queue = broker.add({KiB}, 1'000);
        queue.reads_fail_after = 5 * second;
        queue.consume(10, 0);
        broker.run(10 * millisecond);
    }
    broker.run(30 * second);
    expect({30'000 - std::min<Count>(broker.measure({&healthy}, 30 * second).acknowledged, 30'000), 15'000, "of 30,000 messages missed"});
}

// The store can tell which message is corrupt only in a page of one. The broker then removes it, as docs/recipes.md says.
TEST_CASE("one_damaged_message") {
    OwningBroker broker(64 * MiB, 1);
    OwningQueue& queue = broker.add({KiB}, 2'001);
    queue.corrupt(1'001, 1'001, false);
    queue.consume(20, 100 * microsecond);
    CHECK(broker.run_until([&] { return queue.counts.acknowledged == 2'000; }, 10 * second));
    CHECK(queue.counts.failed_reads > 0);
}

// ---- Consumers in trouble

// Two slow workers take turns at each queue, and one of them is replaced.
TEST_CASE("one_of_two_workers_dies_in_calm") {
    constexpr Count prefetch = 100;
    OwningBroker broker(64 * MiB, 1);
    broker.world.disk.read_time = 5 * millisecond;
    const auto queues = broker.add_many(20, {4 * KiB});
    for (OwningQueue* queue : queues) {
        queue->push_committed(10 * prefetch);
        queue->stall(2 * prefetch);
    }
    broker.run(second);
    for (OwningQueue* queue : queues) {
        for (Count i = 1; i <= prefetch; ++i) queue->reject(2 * i);
    }
    broker.run(second);
    broker.measure(0);
    for (OwningQueue* queue : queues) queue->grant(prefetch);
    broker.run(10 * second);
    const Counts counts = broker.outcome(queues).counts;
    CHECK_EQUAL(counts.delivered, queues.size() * prefetch);
    expect({counts.reads, queues.size() + counts.loaded / 10, "reads"});
}

// Each client works on one message, releases the rest of its prefetch, and leaves. That must not make dead letters.
TEST_CASE("released_prefetch") {
    OwningBroker broker(64 * MiB, 1);
    OwningQueue& queue = broker.add({KiB}, 1'000);
    while (queue.table.depth() > 0) {
        std::vector<Sequence> received;
        queue.attach(100, [&](Sequence sequence) { received.push_back(sequence); });
        CHECK_EQUAL(queue.table.at(received.at(0)).redeliveries, 0);
        queue.acknowledge(received.front());
        for (const Sequence sequence : received | std::views::drop(1)) queue.put_back(sequence);
        queue.detach();
    }
}

// One message in 100 kills its consumer, until its third redelivery makes it a dead letter. Memory is short.
TEST_CASE("poison_kills_consumers") {
    OwningBroker broker(16 * MiB, 1);
    Schedule& schedule = broker.world.schedule;
    broker.world.disk.read_time = 2 * millisecond;
    Count crashes = 0;
    const auto process = [&](OwningQueue* queue, Sequence sequence) {
        if (sequence % 100 != 0 || queue->table.at(sequence).redeliveries >= 3) {
            queue->acknowledge(sequence);
            return queue->grant(1);
        }
        crashes += 1;
        queue->detach();
        schedule.after(500 * millisecond, [queue] { queue->grant(1); });
    };
    const auto queues = broker.add_many(100, {4 * KiB}, 1'000);
    for (OwningQueue* queue : queues) {
        queue->attach(1, [&, queue](Sequence sequence) { schedule.after(millisecond, [=] { process(queue, sequence); }); });
    }
    broker.run(30 * second);
    const Counts counts = broker.outcome(queues).counts;
    expect_one_read_per(10, counts, 100'000);
    CHECK_EQUAL(crashes, 3'000);
    CHECK_AT_MOST(counts.loaded, 130'000);
}

// Many consumers hang at queues with backlogs, and one works.
TEST_CASE("worker_among_stalled") {
    constexpr Bytes limit = 256 * MiB, size = 16 * KiB;
    OwningBroker broker(limit, 1);
    const auto stalled = broker.add_many(200, {size});
    for (OwningQueue* queue : stalled) queue->stall(1);
    for (Bytes pushed = 0; pushed < 2 * limit; pushed += stalled.size() * size) {
        for (OwningQueue* queue : stalled) queue->push_committed(1);
        broker.run(10 * millisecond);
    }
    broker.run(60 * second);
    OwningQueue& worker = add(broker, size, 100'000, 5 * millisecond);
    worker.consume(1, 100 * microsecond);
    broker.run(second);
    expect_one_read_per(10, broker.measure({&worker}, 5 * second), 3'000);
}

// ---- Seeks and failovers

// Readers of a log seek to random positions, also during reads.
TEST_CASE("readers_seek") {
    OwningBroker broker(64 * MiB, 1);
    World& world = broker.world;
    world.disk.read_time = 20 * millisecond;
    for (OwningQueue* queue : broker.add_many(100, {4 * KiB}, 2'000)) {
        world.schedule.every(100 * millisecond + world.dice.below(200 * millisecond), [&world, queue] {
            queue->recreate(1 + world.dice.below(1'000));
            queue->consume(10, 5 * millisecond);
        });
    }
    expect_one_read_per(5, broker.measure(3 * second), 20'000);
    CHECK_AT_MOST(broker.peak_percent(), 110);
}

// All queues lose their leader again and again. Their uncommitted writes are cut off, and those sequence numbers are reused.
TEST_CASE("leaders_change") {
    constexpr Count count = 200;
    OwningBroker broker(count * 256 * KiB, 1);
    broker.world.disk.read_time = 5 * millisecond;
    const auto queues = broker.add_many(count, {4 * KiB}, 100);
    for (OwningQueue* queue : queues) queue->consume(10, millisecond);
    for (int term = 0; term < 10; ++term) {
        for (OwningQueue* queue : queues) {
            queue->push_committed(10);
            for (int i = 0; i < 5; ++i) queue->begin_write();
        }
        broker.run(broker.world.dice.below(30 * millisecond));
        for (OwningQueue* queue : queues) {
            queue->recreate(queue->table.oldest());
            queue->consume(10, millisecond);
        }
    }
    broker.run(second);
    const Counts counts = broker.outcome(queues).counts;
    expect_one_read_per(5, counts, count * 200);
    CHECK_EQUAL(counts.acknowledged, count * 200);
    CHECK_EQUAL(broker.memory.bytes(), 0);
    CHECK_EQUAL(broker.world.body_bytes, 0);
}

// ---- Limits that change

// The broker's limit falls to an eighth while all queues have backlogs, and later rises again.
TEST_CASE("broker_limit_falls") {
    constexpr Count count = 200;
    OwningBroker broker(count * MiB, 1);
    for (Count i = 0; i < count; ++i) {
        OwningQueue& queue = add(broker, 4 * KiB, 0, 2 * millisecond);
        queue.push_committed(1'000);
        if (i % 2 == 0) queue.consume(10, 5 * millisecond);
    }
    broker.run(500 * millisecond);
    broker.memory.set_limit(count * MiB / 8);
    broker.run(50 * millisecond);
    expect_one_read_per(10, broker.measure(second), count * 95);
    CHECK_AT_MOST(broker.peak_percent(), 110);
    broker.memory.set_limit(count * MiB);
    broker.run(500 * millisecond);
    expect_one_read_per(100, broker.measure(2 * second), count * 190);
}

// An operator sets a limit for the queue that has taken most of the memory, and then asks for a byte as docs/tuning.md says.
void limit_largest_queue(Bytes message_bytes, Bytes limit, bool has_consumer) {
    OwningBroker broker(256 * MiB, 1);
    OwningQueue& queue = broker.add({message_bytes});
    queue.push_committed(200 * MiB / message_bytes);
    broker.world.schedule.every(100 * millisecond, [&] { queue.push_committed(1); });
    if (has_consumer) queue.consume(10, 200 * millisecond);
    broker.run(second);
    queue.usage().set_limit(limit);
    std::ignore = queue.usage().try_acquire(1);
    broker.run(60 * second);
    expect({broker.world.body_bytes * 100 / limit, 110, "% of the queue's new limit after a minute"});
}
TEST_CASE("queue_limit_falls_advised") {
    limit_largest_queue(4 * KiB, 8 * MiB, false);
    limit_largest_queue(10 * KiB, 32 * MiB, true);
}

// ---- All of these together

void disturb(OwningBroker& broker, OwningQueue& queue) {
    Dice& dice = broker.world.dice;
    const Count choice = dice.below(100);
    if (choice < 45) {
        queue.push_committed(dice.below(20));
    } else if (choice < 70) {
        if (queue.table.depth() > 0) queue.expire(queue.table.last() - dice.below(queue.table.last() - queue.table.oldest() + 1));
    } else if (choice < 84) {
        queue.detach();
        const Count prefetch = 1 + dice.below(50);
        if (choice < 78) queue.consume(prefetch, dice.below(10 * millisecond));
    } else if (choice < 86) {
        broker.memory.set_limit(dice.below(8) * MiB);
    } else if (choice < 88) {
        queue.usage().set_limit(dice.below(4) * 200 * KiB);
    } else if (choice < 90) {
        queue.recreate(queue.table.oldest());
    } else if (choice < 91) {
        queue.detach();
        queue.purge();
    } else {
        const auto usage = broker.first_group().usage(queue.id());
        usage->admit_async(50 * KiB, [&broker, usage](qc_status status) {
            if (status == QC_OK) broker.world.schedule.after(20 * millisecond, [usage] { usage->decrease(50 * KiB); });
        });
    }
}

void check_all_is_drained(OwningBroker& broker) {
    const qc_usage_stats memory = broker.memory.stats();
    const qc_group_stats group = broker.first_group().stats();
    CHECK_EQUAL(memory.bytes, 0);
    CHECK_EQUAL(memory.borrowed_bytes, 0);
    CHECK_EQUAL(memory.held_bytes, 0);
    CHECK_EQUAL(memory.waiting, 0);
    CHECK_EQUAL(group.reading, 0);
    CHECK_EQUAL(group.waiting, 0);
    CHECK_EQUAL(broker.world.body_bytes, 0);
    for (const OwningQueue* queue : broker.all_queues()) CHECK_EQUAL(queue->table.depth(), 0);
    const Counts counts = broker.outcome(broker.all_queues()).counts;
    CHECK_EQUAL(group.fetches, counts.reads + counts.failed_reads);
    CHECK_EQUAL(group.failed_fetches, counts.failed_reads);
}

// After each round of random events, the queues drain. Nothing may then be left in the statistics or on the heap.
TEST_CASE("soak_with_counters") {
    OwningBroker broker(4 * MiB, 1);
    Dice& dice = broker.world.dice;
    for (Count i = 0; i < 30; ++i) {
        add(broker, 200 << (i % 9), 0, i % 3 * 4 * millisecond).before_read = [&](Sequence /*first*/, std::size_t /*max_messages*/) {
            if (dice.one_in(20)) throw StoreError{};
        };
    }
    const auto queues = broker.all_queues();
    const auto heap_without_rows = [&] {
        Bytes bytes = heap_bytes();
        for (const OwningQueue* queue : queues) bytes -= queue->table.heap_bytes();
        return bytes;
    };
    Bytes warm_heap = 0;
    for (int round = 0; round < 40; ++round) {
        for (int step = 0; step < 2'000; ++step) {
            disturb(broker, *queues[dice.below(queues.size())]);
            broker.run(dice.below(millisecond));
        }
        for (OwningQueue* queue : queues) {
            queue->detach();
            queue->consume(10, 0);
        }
        broker.run(60 * second);
        check_all_is_drained(broker);
        if (round == 5) warm_heap = heap_without_rows();
    }
    CHECK_AT_MOST(heap_without_rows(), warm_heap + 256 * KiB);
}

} // namespace
