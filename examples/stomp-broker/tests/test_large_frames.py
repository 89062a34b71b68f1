"""Large frames in transit stay within their budget, arrive unchanged, and let no client block another."""

import contextlib
import os
import random
import resource
import select
import socket
import time
from pathlib import Path

from broker import Broker, BrokerTest
from client import KIB, MIB, TIMEOUT, Client, Closed, encode, in_background, new_queue, number_of, send_frame

# With the one healthy client, they reach the default of --max-connections.
STALLED = 999


def random_body(number: int, size: int = MIB) -> bytes:
    """Unlike the usual padding, this shows a part that is out of order, or that belongs to another message."""
    return (b"%d " % number + random.Random(number).randbytes(size))[:size]


def random_frame(queue: str, number: int, size: int = MIB) -> bytes:
    return encode("SEND", {"destination": queue, "receipt": number, "content-length": size}, random_body(number, size))


def spilled_bytes(broker: Broker) -> int:
    for descriptor in Path(f"/proc/{broker.process.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):  # a connection has just closed
            if (path := descriptor.readlink()).parent == broker.data.resolve() and path.name.endswith("(deleted)"):
                return descriptor.stat().st_size
    return 0


def cpu_seconds(broker: Broker) -> float:
    user, system = Path(f"/proc/{broker.process.pid}/stat").read_text().split()[13:15]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


class LargeFrameTest(BrokerTest):
    def stalled_consumer(self, broker: Broker, queue: str) -> Client:
        """Returns a client that is being sent a message, and has not read it. Small segments keep its buffers small."""
        connection = socket.socket()
        self.addCleanup(connection.close)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1000)
        connection.connect(("127.0.0.1", broker.port))
        client = Client(connection)
        client.handshake()
        client.write(encode("SUBSCRIBE", {"id": 0, "destination": queue, "ack": "client", "prefetch-count": 1}))
        client.flush()
        poll = select.poll()
        poll.register(connection, select.POLLIN)
        self.assertTrue(poll.poll(TIMEOUT * 1000), "no message has arrived")
        return client

    def assert_intact(self, client: Client, size: int = MIB) -> int:
        """Receives and acknowledges a message, and returns its number."""
        client.ack(message := client.receive())
        self.assertTrue(message.body == random_body(number_of(message), size), "the body has changed")
        return number_of(message)


class ThousandConnections(LargeFrameTest):
    """The broker has its default limits, and 1 GiB of address space. The tests need 2 GB of free temporary space."""

    def setUp(self) -> None:
        limits = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (max(limits[0], 2 * STALLED), limits[1]))
        self.broker, self.queue = self.new_broker(memory=64 * MIB), new_queue()
        self.broker.launcher = ["prlimit", f"--as={1024 * MIB}"]
        self.broker.start()
        self.healthy = self.broker.connect()

    def check_that_others_continue(self) -> None:
        self.healthy.write(random_frame(queue := new_queue(), 0))
        self.healthy.expect("RECEIPT")
        self.assert_intact(self.healthy.subscribe(queue, id=queue))
        self.assert_memory_bounded(self.broker)

    def test_unfinished_frames_neither_exhaust_the_memory_nor_block_other_producers(self) -> None:
        producers = [self.broker.connect() for _ in range(STALLED)]
        frames = [random_frame(self.queue, number) for number in range(10)]
        for start, end in (0, 100), (100, 900 * KIB):
            for index, producer in enumerate(producers):
                producer.socket.sendall(frames[index % 10][start:end])
            self.check_that_others_continue()
        for producer, frame in zip(producers[:5] + producers[-5:], frames[:5] + frames[4:9]):
            producer.write(frame[900 * KIB :])
            producer.expect("RECEIPT")
        self.healthy.subscribe(self.queue)
        self.assertEqual([self.assert_intact(self.healthy) for _ in range(10)], [*range(5), *range(4, 9)])
        for producer in producers:
            producer.close()
        while spilled_bytes(self.broker):
            time.sleep(0.01)
        self.assert_memory_bounded(self.broker)  # the broker has now read all of the frames

    def test_consumers_that_do_not_read_neither_exhaust_the_memory_nor_lose_their_frames(self) -> None:
        """Each one unsubscribes while its frame is on the way, so that a few messages are enough for all."""
        for number in range(10):
            self.healthy.write(random_frame(self.queue, number))
            self.healthy.expect("RECEIPT")
        consumers = []
        for _ in range(STALLED):
            consumers.append(self.stalled_consumer(self.broker, self.queue))
            consumers[-1].socket.sendall(encode("UNSUBSCRIBE", {"id": 0}))
        self.check_that_others_continue()
        for consumer in consumers[::100]:
            self.assert_intact(consumer)


class Budgets(LargeFrameTest):
    def pause_producers(self, broker: Broker, count: int) -> list[Client]:
        producers = [broker.connect() for _ in range(count)]
        for number, producer in enumerate(producers):
            producer.socket.sendall(random_frame("/queue/paused", number))
        return producers

    def test_bodies_of_any_size_arrive_unchanged_with_and_without_a_length(self) -> None:
        broker, queue = self.start_broker(memory=MIB), new_queue()
        for _ in range(3):  # these use up the budget
            broker.connect().socket.sendall(send_frame(queue, 0, MIB)[:-1])
        client = broker.connect().subscribe(queue)
        for size in 32 * KIB - 1, 32 * KIB, 32 * KIB + 1, 96 * KIB, MIB:
            body = random_body(0, size).replace(b"\0", b"x")
            for headers in {"content-length": size}, {"x": 0}:
                client.call("SEND", {"destination": queue, **headers}, body)
                self.assertTrue(client.receive().body == body, f"a body of {size} bytes has changed")
        self.assertGreater(spilled_bytes(broker), 0)

    def test_paused_producers_do_not_deadlock_a_worker_and_lose_nothing(self) -> None:
        broker, jobs = self.start_broker(memory=4 * MIB, disk=10 * MIB), new_queue()
        broker.connect().publish(jobs, range(4), MIB)
        producers = self.pause_producers(broker, 50)
        worker = broker.connect().subscribe(jobs, prefetch=1)
        job = worker.receive()
        worker.publish(new_queue(), [0], MIB).ack(job)
        worker.consume(3)
        consumer = broker.connect().subscribe("/queue/paused", prefetch=1)
        self.assertEqual(sorted(self.assert_intact(consumer) for _ in producers), list(range(50)))
        self.assert_memory_bounded(broker)

    def test_a_frame_that_stalls_is_refused_and_releases_its_parts(self) -> None:
        broker, queue = self.start_broker("--unreachable-timeout", "2", memory=MIB), new_queue()
        idle, stalled = broker.connect(), [broker.connect() for _ in range(4)]
        for client in stalled:
            client.socket.sendall(send_frame(queue, 7, MIB)[:-1])
        for client in stalled:
            error = client.expect("ERROR").headers
            self.assertEqual((error["receipt-id"], "--unreachable-timeout" in error["message"]), ("7", True))
        while spilled_bytes(broker):
            time.sleep(0.01)
        idle.publish(queue, [0], MIB)

    def test_a_spilled_message_is_not_starved_at_max_ids(self) -> None:
        """The write budget is large enough for others to pass while the message is being loaded."""
        broker, queue = self.start_broker("--max-ids", "1", "--id-window", "1"), new_queue()
        for _ in range(3):  # these use up the budget
            broker.connect().socket.sendall(send_frame(queue, 0, MIB)[:-1])
        for first in 0, 1000:
            in_background(broker.connect().publish, queue, range(first, first + 1000), with_id=True)
        broker.wait_for_log("see --max-ids")
        broker.connect().publish(new_queue(), [0], MIB, with_id=True)

    def test_on_a_small_disk_the_spill_file_leaves_room_for_the_store_and_its_workers(self) -> None:
        broker, jobs = self.start_on_small_disk(disk=3 * MIB), new_queue()
        broker.connect().publish(jobs, [0], MIB)
        with self.assertRaisesRegex(Closed, "cannot buffer a large frame"):
            for producer in self.pause_producers(broker, 20)[::-1]:
                producer.expect("RECEIPT")
        worker = broker.connect().subscribe(jobs)
        job = worker.receive()
        worker.publish(new_queue(), [0], MIB).ack(job)
        worker.disconnect()
        self.assertNotIn("a write has failed", broker.stderr)

    def test_without_room_to_spill_a_stalled_consumer_is_disconnected_instead_of_blocking_deliveries(self) -> None:
        broker, queue = self.start_broker(memory=MIB), new_queue()
        producer = broker.connect()
        for number in range(7):
            producer.write(random_frame(queue, number))
            producer.expect("RECEIPT")
        resource.prlimit(broker.process.pid, resource.RLIMIT_FSIZE, (10_000, 10_000))
        cpu_before = cpu_seconds(broker)
        stalled = [self.stalled_consumer(broker, queue) for _ in range(7)]
        consumer = broker.connect().subscribe(queue)
        while "redelivered" not in consumer.receive().headers:
            pass
        self.assertLess(cpu_seconds(broker) - cpu_before, 1, "the broker has been spinning during the pause")
        self.assertEqual(self.assert_intact(stalled[0]), 0)
        self.assertIn("cannot buffer a large frame", broker.stderr)
