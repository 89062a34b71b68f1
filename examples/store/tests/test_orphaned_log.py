"""A log whose database is missing or empty must survive a start, and the advice in the refusal must work."""

import itertools
import os
import re
import subprocess
import sys
from collections.abc import Iterator

from brokers import KINDS, StoreBroker, StoreTest
from client import KIB, TIMEOUT
from disk import Call, Target
from test_corrupt_log import FRAME, HEADER, QUEUE, Crash, bodies_in, crash_of, flip, log_of
from test_power_loss import simulate
from test_salvage import COMPLETE, LOST, TOOL, snapshot

REFUSAL = "-wal (has commits, but|is corrupt, and) its database is missing or empty"
# The database's contents, or None if it is missing. SQLite also takes one byte for an empty file.
REMAINS = None, b"", b"S"


class OrphanedLog(StoreTest):
    def orphan(self, crash: Crash, remains: bytes | None, log: bytes | None = None) -> StoreBroker:
        broker = self.new_store_broker(crash.kind)
        if remains is not None:
            broker.database.write_bytes(remains)
        log_of(broker).write_bytes(crash.log if log is None else log)
        (broker.data / ("lock" if crash.kind == "STOMP_BROKER" else "queues.db.lock")).touch()
        return broker

    def assert_refused(self, broker: StoreBroker) -> None:
        before = snapshot(broker.data)
        self.assertFalse(broker.try_start())
        self.assertRegex(broker.stderr, f"{REFUSAL}.*Put the database back.*delete this log.*salvage.py")
        self.assertEqual(snapshot(broker.data), before)

    def refused_brokers(self) -> Iterator[tuple[Crash, StoreBroker]]:
        for kind, remains in itertools.product(KINDS, REMAINS):
            broker = self.orphan(crash := crash_of(kind, 200), remains)
            self.assert_refused(broker)
            yield crash, broker

    def assert_has(self, broker: StoreBroker, numbers: range) -> None:
        broker.start()
        consumer = broker.connect().publish(QUEUE, [999]).subscribe(QUEUE)
        self.assertEqual(consumer.consume(len(numbers) + 1), [*numbers, 999])

    def salvage(self, broker: StoreBroker, status: int) -> tuple[StoreBroker, str]:
        saved = self.new_store_broker(broker.kind)
        paths = broker.database, saved.database
        if broker.kind == "STOMP_BROKER":
            paths = broker.data, saved.data
            saved.data.rmdir()
        before = snapshot(broker.data)
        result = subprocess.run([sys.executable, TOOL, *paths], capture_output=True, text=True, timeout=TIMEOUT)
        self.assertEqual(result.returncode, status, result.stdout + result.stderr)
        self.assertEqual(snapshot(broker.data), before)
        return saved, result.stdout

    def test_salvage_saves_every_message_of_the_log(self) -> None:
        for _, broker in self.refused_brokers():
            self.assert_has(self.salvage(broker, COMPLETE)[0], range(200))

    def test_putting_the_database_back_loses_nothing(self) -> None:
        for crash, broker in self.refused_brokers():
            broker.database.write_bytes(crash.database)
            self.assert_has(broker, range(200))

    def test_deleting_the_log_starts_afresh(self) -> None:
        for _, broker in self.refused_brokers():
            log_of(broker).unlink()
            self.assert_has(broker, range(0))

    def test_salvage_saves_the_new_messages_and_reports_the_loss_of_older_ones(self) -> None:
        """With few new messages, the log lacks the table's root, and has only pages with high numbers."""
        for kind, count in itertools.product(KINDS, (1, 3, 50)):
            broker = self.new_store_broker(kind)
            broker.start()
            broker.connect().publish(QUEUE, range(1000, 1500), KIB)
            broker.stop()
            broker.start()
            broker.connect().publish(QUEUE, range(2000, 2000 + count), KIB)
            broker.kill()
            broker.database.unlink()
            self.assert_refused(broker)
            saved, report = self.salvage(broker, LOST)
            self.assertRegex(report, "Missing: [1-9]")
            self.assertEqual(len([body for body in bodies_in(saved.database) if body.startswith(b"2")]), count, report)

    def test_a_damaged_log_is_neither_repaired_nor_copied(self) -> None:
        for crash in (crash_of(kind, 200) for kind in KINDS):
            for at in 3, 15, len(crash.log) // 2, len(crash.log) - 1:
                self.assert_refused(broker := self.orphan(crash, None, flip(crash.log, at)))
                self.assertEqual("-wal is corrupt" in broker.stderr, at in (3, len(crash.log) // 2))

    def test_the_log_is_found_behind_a_dangling_link(self) -> None:
        for crash in (crash_of(kind, 200) for kind in KINDS):
            target, linked = self.orphan(crash, None), self.new_store_broker(crash.kind)
            linked.database.symlink_to(target.database)
            before = snapshot(target.data)
            self.assertFalse(linked.try_start())
            self.assertRegex(linked.stderr, re.escape(str(target.database)) + REFUSAL)
            self.assertEqual(snapshot(target.data), before)

    def test_a_log_without_commits_does_not_prevent_a_start(self) -> None:
        for crash in (crash_of(kind, 200) for kind in KINDS):
            for log in b"", bytes(9 * FRAME), crash.log[:HEADER], crash.log[: crash.commit_ends()[0] - 1]:
                self.assert_has(self.orphan(crash, None, log), range(0))

    def test_deleting_the_database_after_a_clean_shutdown_starts_afresh(self) -> None:
        for kind in KINDS:
            broker = self.new_store_broker(kind)
            broker.start()
            broker.connect().publish(QUEUE, range(5))
            broker.stop()
            broker.database.unlink()
            self.assert_has(broker, range(0))

    def test_an_interrupted_first_start_never_leaves_an_orphaned_log(self) -> None:
        """Kills the broker at each of its disk calls in turn. The power then fails, or it restarts at once."""
        shares, is_full_run = [0, 0.5, 1, None], int(os.environ.get("SEEDS", 25)) > 25
        for kind in KINDS:
            for step in itertools.count():
                for surviving_share in shares if is_full_run else [shares[step % len(shares)]]:
                    with self.subTest(kind, step=step, share=surviving_share), simulate(kind, seed=step) as simulation:
                        simulation.disk.inject(Call.ANY, Target.ANY, skip=step, kills=True)
                        simulation.start()
                        was_killed = simulation.disk.control.injected > 0
                        simulation.disk.heal()
                        if surviving_share is None and was_killed:
                            self.assertTrue(simulation.start())
                        simulation.lose_power_and_verify(surviving_share or 0)
                if not was_killed:
                    break
            self.assertGreater(step, 10)
