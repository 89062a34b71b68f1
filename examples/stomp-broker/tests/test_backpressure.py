"""A full store, a flooding producer or a stalled consumer does not stop the clients that could make progress.

The store holds message bodies worth at least a quarter of --disk-limit, and the data directory never exceeds twice
that limit plus 8 MiB. When the store is full, a SEND either waits or gets an ERROR. However, a connection that holds
unacknowledged messages may publish one result of the same size for each of them, because otherwise a worker could
never finish the jobs that fill the store.

A consumer that stops acknowledging does not block other consumers, however large its prefetch-count is.

The time limits in this module only detect starvation. They allow for a heavily loaded machine, and say nothing about
the broker's speed.
"""

import os
import resource
import time

from broker import BrokerTest
from client import MIB, Client, Closed, encode, in_background, new_queue, number_of, send_frame


class Producers(BrokerTest):
    def test_a_flood_does_not_starve_a_quiet_producer(self) -> None:
        broker = self.start_broker(disk=8192 * MIB)
        client, queue, flooded = broker.connect(), new_queue(), new_queue()
        in_background(broker.connect().flood, flooded, 1000)
        broker.connect().subscribe(flooded, prefetch=1).receive()  # the flood has begun
        latencies = []
        end = time.monotonic() + 1.5
        while (start := time.monotonic()) < end:
            client.publish(queue, [0])
            latencies.append(time.monotonic() - start)
            time.sleep(0.02)
        self.assertLess(max(latencies), 10, "the quiet producer starved: its longest wait for a receipt, in seconds")
        self.assert_memory_bounded(broker)


class FullStore(BrokerTest):
    def test_producers_are_not_paused_without_explanation(self) -> None:
        broker = self.start_broker(disk=4 * MIB)
        self.fill(broker, new_queue(), 1000)
        broker.wait_for_log("producers are paused")

    def test_a_producer_that_exits_at_a_full_store_loses_nothing(self) -> None:
        broker, queue, other = self.start_broker(disk=MIB), new_queue(), new_queue()
        _, count = self.fill(broker, queue, 1000)
        client = broker.connect()
        client.write(b"".join(send_frame(other, number, 1000, receipt=False) for number in range(300)))
        client.flush()
        client.close()
        time.sleep(0.5)
        broker.drain(queue, count)
        self.assert_numbers(broker.drain(other, 300), range(300))

    def test_paused_clients_that_have_left_do_not_lock_out_the_consumer(self) -> None:
        """Each one publishes to the full store, and gives up."""
        for limit, version in ("connections", "1.0"), ("connections", "1.2"), ("file descriptors", "1.2"):
            with self.subTest(limit=limit, version=version):
                broker = self.start_broker("--max-connections", "10" if limit == "connections" else "1000", disk=MIB)
                queue = new_queue()
                _, count = self.fill(broker, queue, 1000)
                if limit == "file descriptors":
                    most = len(os.listdir(f"/proc/{broker.process.pid}/fd")) + 10
                    resource.prlimit(broker.process.pid, resource.RLIMIT_NOFILE, (most, most))
                for _ in range(12):
                    client = broker.connect(version=version)
                    client.write(send_frame(queue, 0, 1000))
                    self.assertIsNone(client.unexpected_frame())
                    client.close()
                self.assert_numbers(broker.connect().subscribe(queue).consume(count), range(count))
                self.assertIn("any that have left lose their unconfirmed messages", broker.stderr)

    def test_a_burst_of_connections_takes_the_slots_of_paused_clients_that_have_left(self) -> None:
        broker, queue = self.start_broker("--max-connections", "10", disk=MIB), new_queue()
        self.fill(broker, queue, 1000)
        for _ in range(4):
            client = broker.connect()
            client.write(send_frame(queue, 0, 1000))
            self.assertIsNone(client.unexpected_frame())
            client.close()
        for client in [broker.connect(handshake=False) for _ in range(9)]:
            client.handshake()

    def test_a_full_store_can_be_drained_and_accepts_messages_again(self) -> None:
        broker, queue = self.start_broker(disk=4 * MIB), new_queue()
        producer, count = self.fill(broker, queue, 1000)
        producer.close()
        # Messages that were still unconfirmed may follow the confirmed ones.
        numbers = broker.drain(queue, count)
        self.assert_numbers(numbers, range(len(numbers)))

    def test_every_worker_can_publish_a_result_per_job_even_after_another_has_flooded_the_store(self) -> None:
        for size, prefetch in (1000, 80), (100_000, 1):
            with self.subTest(size=size):
                broker, jobs, results = self.start_broker(disk=4 * MIB), new_queue(), new_queue()
                _, count = self.fill(broker, jobs, size)
                flooder = broker.connect().subscribe(jobs, prefetch=1)
                flooder.receive()
                with self.assertRaisesRegex(Closed, "the store is full"):
                    flooder.publish(new_queue(), range(10_000), size)
                with self.assertRaisesRegex(Closed, "the store is full"):
                    greedy = broker.connect().subscribe(jobs, prefetch=1)
                    greedy.publish(results, [number_of(greedy.receive())], 3 * size)
                workers = [broker.connect().subscribe(jobs, prefetch=prefetch) for _ in range(count // prefetch)]
                held = [[worker.receive() for _ in range(prefetch)] for worker in workers]
                for worker, messages in zip(workers, held):
                    worker.publish(results, map(number_of, messages), size)
                self.assert_disk_bounded(broker)

    def test_extra_headers_and_nacks_do_not_use_up_the_headroom_of_a_worker(self) -> None:
        broker, jobs, results = self.start_broker(disk=MIB), new_queue(), new_queue()
        _, count = self.fill(broker, jobs, 1000)
        worker = broker.connect().subscribe(jobs, prefetch=1)
        for answer in ["ACK"] * (count - 1) + ["NACK"] * 3:
            job = worker.receive()
            worker.call("SEND", {"destination": results, "correlation-id": "x" * 200}, job.body)
            worker.ack(job, answer)

    def test_a_worker_that_keeps_growing_the_store_is_refused_before_the_others_are(self) -> None:
        for answer, extra in ("ACK", 200), ("NACK", 0):
            with self.subTest(answer):
                broker, jobs, results = self.start_broker(disk=MIB), new_queue(), new_queue()
                self.fill(broker, jobs, 100)
                other, grower = broker.connect().subscribe(jobs), broker.connect().subscribe(jobs, prefetch=1)
                held = [number_of(other.receive()) for _ in range(100)]
                with self.assertRaisesRegex(Closed, "the store is full"):
                    while True:
                        job = grower.receive()
                        grower.write(send_frame(results, 0, 100 + extra, receipt=False))
                        grower.ack(job, answer)
                other.publish(results, held, 100)

    def test_a_full_store_does_not_deadlock_a_worker_that_publishes_results(self) -> None:
        """The worker acknowledges a job only after its result is confirmed, while a flood takes any free space."""
        size = 1000
        broker, jobs, results = self.start_broker(disk=4 * MIB), new_queue(), new_queue()
        _, stored = self.fill(broker, jobs, size)
        in_background(broker.connect().flood, new_queue(), size)
        worker, count = broker.connect().subscribe(jobs, prefetch=10), min(stored, 500)
        for _ in range(count):
            job = worker.receive()
            worker.publish(results, [number_of(job)], size)
            worker.ack(job)
        worker.flush()
        self.assert_disk_bounded(broker)
        self.assert_numbers(broker.connect().subscribe(results).consume(count), range(count), "the results")


class StalledConsumers(BrokerTest):
    def test_fifty_stalled_consumers_do_not_block_a_healthy_one_on_the_same_queue(self) -> None:
        """They read, but never acknowledge. Even without bodies, their windows would exceed the memory limit."""
        for size, prefetch, backlog in (8000, 100, 6000), (20, 10_000, 60_000):
            with self.subTest(size=size, prefetch=prefetch):
                broker, queue = self.start_broker(memory=MIB), new_queue()
                broker.connect().publish(queue, range(backlog), size, window=1000)
                stalled = [broker.connect().subscribe(queue, prefetch=prefetch) for _ in range(50)]
                held = [number_of(client.receive()) for client in stalled]
                readers = [in_background(self.read_until_silent, client) for client in stalled]
                held += [number for reader in readers for number in reader.result()]
                numbers = broker.connect().subscribe(queue).consume(1000)
                self.assert_numbers(numbers, sorted(set(numbers) - set(held)), "the healthy consumer's messages")
                self.assert_memory_bounded(broker)

    def test_a_stalled_consumer_does_not_keep_the_largest_message_from_fitting_into_memory(self) -> None:
        for memory in MIB, 4 * MIB:
            with self.subTest(memory=memory):
                broker, queue = self.start_broker(memory=memory), new_queue()
                stalled, producer = broker.connect().subscribe(queue, prefetch=9), broker.connect()
                for number in range(9):
                    producer.publish(queue, [number], memory // 20)
                    stalled.receive()
                producer.publish(queue, [9], MIB)
                self.assertEqual(broker.connect().subscribe(queue).consume(1), [9])

    def test_thousands_of_stalled_subscriptions_do_not_block_a_healthy_one_on_the_same_queue(self) -> None:
        broker, queue = self.start_broker(memory=MIB), new_queue()
        stalled = broker.connect().publish(queue, range(45_000), window=1000)
        for number in range(4000):
            options = {"ack": "client", "prefetch-count": 10}
            stalled.write(encode("SUBSCRIBE", {"id": number, "destination": queue, **options}))
        self.assertGreater(len(self.read_until_silent(stalled)), 4000, "the messages that they hold")
        numbers = broker.connect().subscribe(queue).consume(100)
        self.assert_numbers(numbers, sorted(set(numbers)), "the order of the messages")

    @staticmethod
    def read_until_silent(client: Client) -> list[int]:
        return [number_of(message) for message in iter(lambda: client.read(0.5), None) if message]

    def test_consumers_that_do_not_read_large_messages_do_not_block_a_healthy_one_on_the_same_queue(self) -> None:
        broker, queue = self.start_broker(memory=4 * MIB), new_queue()
        broker.connect().publish(queue, range(50 * 40 + 100), 100_000)
        for _ in range(50):
            broker.connect().subscribe(queue, prefetch=40)
        numbers = broker.connect().subscribe(queue).consume(100)
        self.assert_numbers(numbers, sorted(set(numbers)), "the order of the messages")
        self.assert_memory_bounded(broker)

    def test_stalled_consumers_do_not_starve_another_queue(self) -> None:
        """Five consumers that neither read nor acknowledge each request more than the memory limit."""
        broker = self.start_broker(memory=4 * MIB)
        for _ in range(5):
            queue = new_queue()
            stalled = broker.connect().publish(queue, range(2000), 4000)
            options = {"ack": "client-individual", "prefetch-count": 10000}
            stalled.write(encode("SUBSCRIBE", {"id": 0, "destination": queue, **options}))
            stalled.flush()
        time.sleep(0.3)
        queue, count, start = new_queue(), 4000, time.monotonic()
        client = broker.connect().publish(queue, range(count), 1000).subscribe(queue)
        self.assert_numbers(client.consume(count), range(count), "the healthy queue")
        self.assertLess(time.monotonic() - start, 60, "the healthy queue starved: its duration, in seconds")
        self.assert_memory_bounded(broker)

    def test_a_stalled_consumer_does_not_block_another_on_the_same_queue(self) -> None:
        """The stalled consumer reads, but never acknowledges. Its prefetch is about twice the memory limit."""
        prefetch, count = 1000, 1000
        broker, queue = self.start_broker(memory=4 * MIB), new_queue()
        broker.connect().publish(queue, range(prefetch + count), 8000)
        stalled = broker.connect().subscribe(queue, prefetch=prefetch)
        while stalled.read(0.2):
            pass
        numbers = broker.connect().subscribe(queue).consume(count)
        self.assert_numbers(numbers, sorted(set(numbers)), "the order of the messages")
        self.assert_memory_bounded(broker)
