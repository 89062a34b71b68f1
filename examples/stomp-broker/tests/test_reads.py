"""How much the broker reads from its files."""

from pathlib import Path

from broker import Broker, BrokerTest
from client import KIB, MIB, new_queue


def bytes_read(broker: Broker) -> int:
    counters = dict(line.split(": ") for line in Path(f"/proc/{broker.process.pid}/io").read_text().splitlines())
    return int(counters["rchar"])


class Reads(BrokerTest):
    def test_the_row_that_ends_a_page_is_not_loaded_twice(self) -> None:
        broker, queue, count, size = self.start_broker(memory=64 * MIB), new_queue(), 20, 600 * KIB
        broker.connect().publish(queue, range(count), size)
        broker.stop()
        broker.start()
        before = bytes_read(broker)
        consumer = broker.connect().subscribe(queue)
        for _ in range(count):
            self.assertEqual(len(consumer.receive().body), size)
        self.assertAlmostEqual((bytes_read(broker) - before) / (count * size), 1.05, delta=0.15)

    def test_a_hung_consumer_does_not_block_a_message_as_large_as_the_memory_limit(self) -> None:
        broker, queue = self.start_broker(memory=MIB), new_queue()
        hung = broker.connect().publish(queue, range(4), 100 * KIB).subscribe(queue, prefetch=4)
        for _ in range(4):
            hung.receive()
        broker.connect().publish(queue, range(4, 7), MIB)
        self.assertEqual(broker.connect().subscribe(queue).consume(3), [4, 5, 6])
