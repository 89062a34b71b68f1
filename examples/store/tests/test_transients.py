"""A kill or a power loss keeps the C++ broker's durable messages, and discards its transient ones."""

import contextlib
import os
import random
import unittest

from brokers import StoreBroker
from client import KIB, Client, encode, number_of
from disk import Disk

BACKLOG, LIVE = "/queue/backlog", "/queue/live"
SIZE = 100 * KIB  # so that 200 messages far exceed the broker's memory


class Run:
    def __init__(self, seed: int) -> None:
        self.chance = random.Random(seed)
        self.disk = Disk()
        self.broker = StoreBroker("CPP_BROKER")
        self.broker.data = self.disk.root / "data"
        self.broker.environment = self.disk.environment()
        self.sent = 0
        self.durable: list[int] = []  # in the backlog
        self.confirmed: set[int] = set()
        self.ids: list[int] = []  # of all deliveries from the live queue

    def close(self) -> None:
        self.broker.close()
        self.disk.close()

    def send(self, client: Client, queue: str, is_durable: bool, size: int) -> int:
        self.sent += 1
        headers = {"destination": queue, "persistent": str(is_durable).lower(), "content-length": size}
        receipt = {"receipt": self.sent} if size == SIZE else {}
        client.write(encode("SEND", headers | receipt, (b"%d " % self.sent).ljust(size, b"x")))
        return self.sent

    def use_live_queue(self) -> None:
        """Its numbers run ahead of all rows in the store, and no transient message may be left from the last start."""
        client = self.broker.connect().subscribe(LIVE, prefetch=1000)
        for number in [self.send(client, LIVE, False, 16) for _ in range(400)]:
            message = client.receive()
            if number_of(message) != number:
                raise AssertionError(f"expected message {number}, but received {number_of(message)}")
            self.ids.append(int(message.headers["message-id"]))

    def build_backlog_and_crash(self) -> None:
        client = self.broker.connect()
        for _ in range(260):
            is_durable = self.chance.random() < 0.1
            number = self.send(client, BACKLOG, is_durable, SIZE)
            self.durable += [number] * is_durable
        for _ in range(self.chance.randint(200, 260)):
            self.confirmed.add(int(client.expect("RECEIPT").headers["receipt-id"]))
        with self.disk.between_calls():
            self.broker.kill()

    def drain(self) -> list[int]:
        client = self.broker.connect().subscribe(BACKLOG)
        end = self.send(client, BACKLOG, True, 16)
        return list(iter(lambda: client.consume(1)[0], end))


class Transients(unittest.TestCase):
    def test_a_crash_leaves_only_durable_messages_and_reuses_no_number(self) -> None:
        for seed in range(max(2, int(os.environ.get("SEEDS", 0)) // 10)):
            with self.subTest(seed=seed), contextlib.closing(Run(seed)) as run:
                spill = run.broker.data / "queues.db.spill" / "transient-messages.db"
                run.broker.start()
                run.use_live_queue()
                run.build_backlog_and_crash()
                self.assertTrue(spill.exists())
                if seed % 2 == 0:
                    run.disk.fill()
                else:
                    run.disk.lose_power(run.chance, run.chance.choice([0, 0.5]))
                    del run.broker.environment["LD_PRELOAD"]
                run.broker.start()
                self.assertFalse(spill.exists())
                run.disk.heal()
                run.use_live_queue()
                self.assertEqual(run.ids, sorted(set(run.ids)), "the sequence numbers")
                received = run.drain()
                self.assertEqual(received, run.durable[: len(received)])
                self.assertLessEqual(run.confirmed & set(run.durable), set(received))
