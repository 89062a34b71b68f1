"""The broker's memory depends on --memory-limit and its number of connections, and not on its backlog.

Its peak RSS exceeds the RSS of an empty broker by at most twice --memory-limit plus 16 MiB. With thousands of queues,
it may also use 4 KiB and the size of one message per queue. Each remembered deduplication-id adds 32 bytes, and large
frames in transit have budgets of their own.
"""

import collections
import contextlib
import time

from broker import BrokerTest
from client import KIB, MIB, Client, Closed, encode, in_background, new_queue, number_of, send_frame


def consume_queues(client: Client, queues: list[str], count: int) -> dict[str, list[int]]:
    """Consumes `count` messages per queue over one connection, and returns their numbers by queue."""
    received: dict[str, list[int]] = collections.defaultdict(list)
    options = {"ack": "client-individual", "prefetch-count": 2}
    for queue in queues:
        client.write(encode("SUBSCRIBE", {"id": queue, "destination": queue, **options}))
    for _ in range(count * len(queues)):
        message = client.receive()
        received[message.headers["subscription"]].append(number_of(message))
        client.ack(message)
    client.flush()
    return received


class Memory(BrokerTest):
    def test_idle_connections_do_not_keep_the_buffer_of_a_large_frame(self) -> None:
        for connections, size, remainder in (600, 60_000, b""), (40, MIB, b"S"):
            with self.subTest(size=size):
                broker, queue = self.start_broker(memory=MIB), new_queue()
                for _ in range(connections):
                    client = broker.connect()
                    client.write(send_frame(queue, 0, size) + remainder)
                    client.expect("RECEIPT")
                self.assert_memory_bounded(broker)

    def test_idle_consumers_do_not_keep_the_memory_of_a_large_window(self) -> None:
        broker, queue, count = self.start_broker(memory=4 * MIB), new_queue(), 3000
        broker.connect().publish(queue, range(count), window=1000)
        for _ in range(120):
            client = broker.connect().subscribe(queue, prefetch=count)
            for _ in range(count):
                client.receive()
            client.call("UNSUBSCRIBE", {"id": "0"})
        self.assertLess(broker.memory_growth(), 8 * MIB, "the growth of the peak RSS, in bytes")

    def test_publishers_that_reconnect_to_a_full_store_do_not_keep_their_messages_in_memory(self) -> None:
        """Eight waves of 50 publishers each send a large message, give up, and close their connections."""
        broker, queue = self.start_broker(memory=4 * MIB, disk=4 * MIB), new_queue()
        _, count = self.fill(broker, queue, 1000)
        for _ in range(8):
            wave = [broker.connect() for _ in range(50)]
            for client in wave:
                client.write(send_frame(queue, 0, 512 * KIB))
                with contextlib.suppress(Closed):
                    client.read(0)  # Sends as much as the socket accepts, without blocking.
            time.sleep(0.05)
            for client in wave:
                client.close()
            time.sleep(0.3)
        self.assert_memory_bounded(broker, allowance=400 * 64 * KIB)  # for the unparsed input of each connection
        self.assert_numbers(broker.connect().subscribe(queue).consume(count), range(count))

    def test_a_backlog_of_ten_times_the_limit_is_not_held_in_memory(self) -> None:
        broker, queues, size = self.start_broker(), [new_queue() for _ in range(2)], 4000
        count = 10 * broker.memory // size // len(queues)
        for queue in queues:
            broker.connect().publish(queue, range(count), size)
        runs = [in_background(broker.connect().subscribe(queue).consume, count) for queue in queues]
        for queue, run in zip(queues, runs):
            self.assert_numbers(run.result(), range(count), queue)
        self.assert_memory_bounded(broker)

    def test_thousands_of_backlogs_are_recovered_in_bounded_memory(self) -> None:
        count, size, connections = 10, 1000, 10
        broker, queues = self.start_broker(), [new_queue() for _ in range(2000)]
        producer = broker.connect()
        for number in range(count):
            producer.write(b"".join(send_frame(queue, number, size, receipt=False) for queue in queues))
            producer.flush()
        producer.disconnect()
        broker.kill()

        start = time.monotonic()
        broker.start()
        # This limit only detects a recovery that starves the listener. It says nothing about the broker's speed.
        self.assertLess(time.monotonic() - start, 30, "the duration of the restart, in seconds")

        shares = [queues[index::connections] for index in range(connections)]
        runs = [in_background(consume_queues, broker.connect(), share, count) for share in shares]
        for share, run in zip(shares, runs):
            received = run.result()
            for queue in share:
                self.assertEqual(received[queue], list(range(count)), queue)
        self.assert_memory_bounded(broker, allowance=len(queues) * (4 * KIB + size))
