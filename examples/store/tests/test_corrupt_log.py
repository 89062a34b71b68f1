"""Damages the write-ahead log of a killed broker, and then restarts or salvages it."""

import contextlib
import dataclasses
import functools
import itertools
import os
import random
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from brokers import KINDS, StoreBroker, StoreTest
from client import TIMEOUT, number_of
from disk import Disk
from test_salvage import COMPLETE, LOST, PAGE, TOOL, UNKNOWN, query, snapshot

QUEUE = "/queue/a"
HEADER, FRAME = 32, 24 + PAGE
LEAF = 13  # the first byte of a table's leaf pages


@dataclasses.dataclass
class Crash:
    """The files of a killed broker, and what its clients know."""

    kind: str
    database: bytes
    log: bytes
    published: set[bytes]
    unacknowledged: set[bytes]

    def commit_ends(self) -> list[int]:
        return [at + FRAME for at in range(HEADER, len(self.log), FRAME) if any(self.log[at + 4 : at + 8])]

    def replaced_frames(self) -> list[int]:
        frames = range(HEADER, len(self.log), FRAME)
        last = {self.log[at : at + 4]: at for at in frames}
        return [at for at in frames if at not in last.values()]

    def reused_overflow_frames(self) -> Iterator[int]:
        """Yields the frames in which the end of one large message replaces the end of another."""
        was_end: dict[bytes, bool] = {}
        for at in range(HEADER, len(self.log), FRAME):
            page, contents = self.log[at : at + 4], self.log[at + 24 : at + 40]
            is_end = contents.startswith(bytes(4)) and contents[4:].isalnum()
            if is_end and was_end.get(page):
                yield at
            was_end[page] = is_end


@functools.cache
def crash_of(kind: str, messages: int, sizes: tuple[int, ...] = (1000,), acknowledges: bool = False) -> Crash:
    """Each message has a commit of its own, and all of them are only in the log."""
    chance, acknowledged = random.Random(1), set()
    bodies = [b"%d " % number + chance.randbytes(chance.choice(sizes) // 2).hex().encode() for number in range(messages)]
    with contextlib.closing(StoreBroker(kind)) as broker:
        broker.start()
        producer, consumer = broker.connect(), broker.connect().subscribe(QUEUE)
        for body in bodies:
            producer.call("SEND", {"destination": QUEUE, "content-length": len(body)}, body)
            if acknowledges and chance.random() < 0.6:
                consumer.ack(message := consumer.receive())
                consumer.flush()
                acknowledged.add(message.body)
        consumer.disconnect()
        broker.kill()
        files = broker.database.read_bytes(), log_of(broker).read_bytes()
        return Crash(kind, *files, set(bodies), set(bodies) - acknowledged)


def crash_with_reused_overflow_pages(kind: str) -> Crash:
    """Large messages get the pages of acknowledged ones, whatever the timing of the commits."""
    bodies = [b"%d " % number + b"%d" % number * size for number, size in enumerate([10, *[20_000] * 12, 10, 10])]
    with contextlib.closing(StoreBroker(kind)) as broker:
        broker.start()
        producer = broker.connect()
        for number, body in enumerate(bodies):
            producer.call("SEND", {"destination": QUEUE, "content-length": len(body)}, body)
            if number == 6:
                consumer = broker.connect().subscribe(QUEUE)
                consumer.consume(6)
                consumer.disconnect()  # waits for the delete
        broker.kill()
        return Crash(kind, broker.database.read_bytes(), log_of(broker).read_bytes(), set(bodies), set(bodies[6:]))


def log_of(broker: StoreBroker) -> Path:
    return Path(f"{broker.database}-wal")


def flip(log: bytes, at: int) -> bytes:
    return log[:at] + bytes([log[at] ^ 1]) + log[at + 1 :]


def erase(log: bytes, at: int, size: int = 4096) -> bytes:
    return (log[:at] + bytes(size) + log[at + size :])[: len(log)]


def bodies_in(database: Path) -> set[bytes]:
    return {row[-1].rpartition(b"\n\n")[2].rstrip(b"\0") for row in query(database, "SELECT * FROM messages")}


class CorruptLog(StoreTest):
    def lay_out(self, crash: Crash, log: bytes) -> StoreBroker:
        broker = self.new_store_broker(crash.kind)
        broker.database.write_bytes(crash.database)
        log_of(broker).write_bytes(log)
        (broker.data / ("lock" if crash.kind == "STOMP_BROKER" else "queues.db.lock")).touch()
        return broker

    def salvage(self, broker: StoreBroker) -> tuple[set[bytes], str]:
        command = [sys.executable, str(TOOL), str(broker.database), str(broker.data / "new")]
        result = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT)
        self.status = result.returncode
        self.assertIn(self.status, (COMPLETE, LOST, UNKNOWN), result.stderr)
        return bodies_in(broker.data / "new"), result.stdout

    def test_a_broker_refuses_to_drop_flushed_commits_and_changes_no_file(self) -> None:
        for crash in (crash_of(kind, 20) for kind in KINDS):
            ends = crash.commit_ends()
            fields = [0, 3, 7, 10, 16, 23, 24, 31, *(ends[9] - FRAME + at for at in (3, 7, 8, 16, 5000)), ends[-3] + 99]
            logs = [flip(crash.log, at) for at in fields] + [erase(crash.log, 0), erase(crash.log, ends[5], 9 * FRAME)]
            for index, log in enumerate(logs):
                with self.subTest(crash.kind, index=index):
                    broker = self.lay_out(crash, log)
                    before = snapshot(broker.data)
                    self.assertFalse(broker.try_start())
                    self.assertRegex(broker.stderr, "-wal is corrupt.*salvage.py")
                    self.assertEqual(snapshot(broker.data), before)

    def test_a_broker_starts_with_a_torn_commit_and_keeps_a_copy(self) -> None:
        for crash in (crash_of(kind, 20) for kind in KINDS):
            with self.subTest(crash.kind):
                broker = self.lay_out(crash, log := flip(crash.log, crash.commit_ends()[-2] + 5000))
                broker.start()
                consumer = broker.connect().publish(QUEUE, [99]).subscribe(QUEUE)
                self.assertEqual([number_of(consumer.receive()) for _ in range(20)], [*range(19), 99])
                self.assertIn(f"a copy is in {log_of(broker)}.torn", broker.stderr)
                copy = Path(f"{log_of(broker)}.torn")
                self.assertTrue(copy.read_bytes() == log)
                self.assertEqual(copy.stat().st_mode & 0o077, 0)

    def test_a_corrupt_salt_in_the_last_frame_is_reported(self) -> None:
        for crash in (crash_of(kind, 20) for kind in KINDS):
            broker = self.lay_out(crash, flip(crash.log, len(crash.log) - FRAME + 8))
            self.assertNotIn("Missing: 0", self.salvage(broker)[1])
            self.assertEqual(self.status, UNKNOWN)
            broker.start()
            self.assertIn("unreadable commit", broker.stderr)

    def test_salvage_keeps_what_an_earlier_release_has_written_over_a_corrupt_log(self) -> None:
        for crash in (crash_of(kind, 20) for kind in KINDS):
            earlier = self.lay_out(crash, crash.log[: crash.commit_ends()[5]])
            earlier.start()
            earlier.connect().publish(QUEUE, [99], 10)
            earlier.kill()
            log = log_of(earlier).read_bytes()
            self.assertTrue(b"99 xxxxxxx" in self.salvage(self.lay_out(crash, log + crash.log[len(log) :]))[0])

    def test_salvage_neither_drops_nor_mixes_queues_that_have_had_the_same_number(self) -> None:
        old = self.new_store_broker("CPP_BROKER")
        old.start()
        client = old.connect().publish("old", range(3), 9000)
        client.call("DELETE", {"destination": "old"})
        start = log_of(old).stat().st_size
        client.publish("new", range(10, 16), 9000, window=1)
        old.kill()
        crash = Crash(old.kind, old.database.read_bytes(), log_of(old).read_bytes(), set(), set())
        for at in range(start - 4 * FRAME, crash.commit_ends()[-3], FRAME):
            broker = self.lay_out(crash, flip(crash.log, at + 5000))
            saved, report = self.salvage(broker)
            self.assertIn(b"15", {body[:2] for body in saved}, report)
            kinds = "SELECT count(DISTINCT substr(body, 2, 1) = x'20') FROM messages GROUP BY key >> 45"
            self.assertEqual(set(query(broker.data / "new", kinds)), {(1,)}, report)
            self.assertLessEqual(query(broker.data / "new", "SELECT max(number) FROM queues")[0][0], 2)

    def test_a_recreated_queue_keeps_its_name_unless_the_log_is_ambiguous(self) -> None:
        old = self.new_store_broker("CPP_BROKER")
        old.start()
        client = old.connect().subscribe("idle").publish("jobs", range(4), 9000)  # the lowest number is never stored
        client.call("DELETE", {"destination": "jobs"})
        client.publish("jobs", range(10, 16), 9000, window=1)
        old.kill()
        crash = Crash(old.kind, old.database.read_bytes(), log_of(old).read_bytes(), set(), set())
        for at in range(crash.commit_ends()[0], crash.commit_ends()[-3], FRAME):
            broker = self.lay_out(crash, flip(crash.log, at + 5000))
            report = self.salvage(broker)[1]
            rows = query(broker.data / "new", "SELECT name, body FROM messages JOIN queues ON number = key >> 45")
            jobs = {body[:2] for name, body in rows if name == b"jobs"}
            if jobs and b"15" not in jobs:
                self.assertIn(at, crash.commit_ends(), report)  # only that looks like a log that was overwritten
                self.assertIn(": 6 (it was also named 'jobs')", report)

    def test_a_queue_that_was_created_over_a_corrupt_log_keeps_its_name(self) -> None:
        for gets_another_number in True, False:
            old = self.new_store_broker("CPP_BROKER")
            old.start()
            client = old.connect().publish("a", range(3), window=1)
            damage = log_of(old).stat().st_size
            client.publish("a", range(3, 9), window=1)
            if gets_another_number:
                client.subscribe("idle")
            client.publish("jobs", range(10, 16), window=1)
            old.kill()
            crash = Crash(old.kind, old.database.read_bytes(), log_of(old).read_bytes(), set(), set())
            earlier = self.lay_out(crash, crash.log[:damage])
            earlier.start()
            earlier.connect().publish("jobs", [99], 10)
            earlier.kill()
            log = log_of(earlier).read_bytes()
            saved, report = self.salvage(broker := self.lay_out(crash, log + crash.log[len(log) :]))
            rows = query(broker.data / "new", "SELECT name, body FROM messages JOIN queues ON number = key >> 45")
            self.assertTrue((b"jobs", b"99 xxxxxxx") in rows, report)
            self.assertIn(b"15", {body[:2] for body in saved}, report)

    def test_the_remains_of_failed_commits_are_neither_refused_nor_salvaged(self) -> None:
        for crash in (crash_of(kind, 20) for kind in KINDS):
            log = b""
            for size in 300_000, 150_000, 10:  # each attempt overwrites the start of the previous one
                attempt = self.lay_out(crash, crash.log)
                attempt.start()
                attempt.connect().publish(QUEUE, [99], size)
                attempt.kill()
                log = (written := log_of(attempt).read_bytes()) + log[len(written) :]
            broker = self.lay_out(crash, log)
            self.assertTrue(self.salvage(broker)[0] == crash.published | {b"99 xxxxxxx"})
            broker.start()
            broker.connect().publish(QUEUE, [100])
            broker.kill()
            broker.start()
            self.assertEqual(broker.stderr.count("unreadable commit"), 1, "the second start has replaced the copy")

    def test_a_torn_commit_does_not_prevent_a_start_on_a_full_disk(self) -> None:
        for crash in (crash_of(kind, 20) for kind in KINDS):
            with self.subTest(crash.kind), contextlib.closing(Disk()) as disk:
                broker = self.lay_out(crash, flip(crash.log, len(crash.log) - 1) + bytes(9 * FRAME))
                broker.data, broker.environment = broker.data.rename(disk.root / "data"), disk.environment()
                os.truncate(broker.database, PAGE)  # the power loss has also undone its allocation
                disk.fill(40_000)
                broker.start()
                self.assertIn("unreadable commit", broker.stderr)
                self.assertFalse(Path(f"{log_of(broker)}.torn").exists())
                consumer = broker.connect().subscribe(QUEUE)
                consumer.consume(1)
                consumer.disconnect()  # waits for the delete

    def test_the_copy_of_a_torn_log_leaves_room_for_a_checkpoint_or_keeps_the_earlier_copy(self) -> None:
        for crash in (crash_of(kind, 40, (100_000,)) for kind in KINDS):
            with self.subTest(crash.kind), contextlib.closing(Disk()) as disk:
                broker = self.lay_out(crash, flip(crash.log, len(crash.log) - 1))
                broker.data, broker.environment = broker.data.rename(disk.root / "data"), disk.environment()
                os.truncate(broker.database, PAGE)
                Path(f"{log_of(broker)}.torn").write_bytes(b"earlier")
                disk.fill(len(crash.log) + 1_200_000)
                broker.start()
                self.assertNotIn("checkpoints will fail", broker.stderr)
                self.assertEqual([path.read_bytes()[:9] for path in broker.data.glob("*.torn*")], [b"earlier"])
                consumer = broker.connect().subscribe(QUEUE)
                consumer.consume(39)
                consumer.disconnect()

    def test_a_commit_that_a_kill_has_cut_short_causes_no_warning(self) -> None:
        for crash in (crash_of(kind, 20) for kind in KINDS):
            broker = self.lay_out(crash, crash.log[:-100])
            broker.start()
            self.assertNotIn("-wal", broker.stderr)

    def test_a_wrong_counter_in_the_header_loses_nothing(self) -> None:
        for crash in (crash_of(kind, 20) for kind in KINDS):
            broker = self.lay_out(crash, flip(crash.log, 15))
            broker.start()
            self.assertTrue(bodies_in(broker.database) == crash.published)

    def test_salvage_loses_nothing_if_a_later_frame_replaces_the_corrupt_one(self) -> None:
        for crash in (crash_of(kind, 20) for kind in KINDS):
            for log in flip(crash.log, crash.commit_ends()[5] + 5000), flip(crash.log, 3), flip(crash.log, 20):
                saved, report = self.salvage(self.lay_out(crash, log))
                self.assertTrue(saved == crash.published, report)
                self.assertNotIn("Missing: 0", report)

    def test_salvage_keeps_what_the_file_has_and_invents_nothing(self) -> None:
        """Each seed checkpoints a part of the log, and then damages it. Large messages reuse each other's pages."""
        for seed in range(int(os.environ.get("SEEDS", 25))):
            chance = random.Random(seed)
            sizes = chance.choice([(1000,), (30_000,), (300, 5000, 20_000, 40_000)])
            crash = crash_of(chance.choice(KINDS), 50, sizes, acknowledges=True)
            ends = crash.commit_ends()
            copied = chance.choice([ends[0], chance.choice(ends), ends[-1]])
            with self.subTest(seed=seed), contextlib.closing(self.lay_out(crash, crash.log[:copied])) as broker:
                in_file, log = bodies_in(broker.database), crash.log
                for _ in range(chance.choice([1, 1, 3])):
                    at = chance.randrange(len(log))
                    log = chance.choice([flip(log, at), erase(log, at), erase(log, at, 5 * FRAME), log[: at + 1]])
                log_of(broker).write_bytes(log)
                saved, report = self.salvage(broker)
                self.assertEqual(len(in_file & crash.unacknowledged - saved), 0, f"messages were lost: {report}")
                self.assertEqual(len(saved - crash.published), 0, f"messages were altered: {report}")
                has_its_end = len(log) == len(crash.log) and log[-FRAME:-PAGE] == crash.log[-FRAME:-PAGE]
                if crash.unacknowledged - saved and has_its_end:  # otherwise, the log can look intact
                    self.assertNotEqual(self.status, COMPLETE, report)
                if copied == ends[-1] and saved != in_file:
                    self.assertIn("may already have been acknowledged", report)

    def test_salvage_does_not_take_an_earlier_version_of_an_overflow_page_whose_header_is_lost(self) -> None:
        for crash in map(crash_with_reused_overflow_pages, KINDS):
            ends, frames = crash.commit_ends(), list(crash.reused_overflow_frames())
            self.assertTrue(frames)
            for at, copied in itertools.product(frames, (ends[0], ends[-1])):
                broker = self.lay_out(crash, crash.log[:copied])
                in_file = bodies_in(broker.database)
                log_of(broker).write_bytes(erase(flip(crash.log, ends[0] + 5000), at, 24))
                saved, report = self.salvage(broker)
                self.assertEqual(len(saved - crash.published), 0, f"messages were altered: {report}")
                self.assertEqual(len(in_file & crash.unacknowledged - saved), 0, f"messages were lost: {report}")

    def test_salvage_does_not_mix_the_pages_of_two_commits_whose_boundary_is_lost(self) -> None:
        for crash in map(crash_with_reused_overflow_pages, KINDS):
            ends, frames = crash.commit_ends(), list(crash.reused_overflow_frames())
            self.assertTrue(frames)
            for at in frames:
                # Merge the commits up to this frame, so that one commit seems to have both versions of its page.
                log = erase(crash.log, at, 24)
                for end in (end for end in ends[1:] if end <= at):
                    log = erase(log, end - FRAME + 4, 4)
                saved, report = self.salvage(self.lay_out(crash, log))
                self.assertEqual(len(saved - crash.published), 0, f"messages were altered: {report}")

    def test_salvage_keeps_a_large_message_if_a_later_frame_replaces_its_corrupt_leaf(self) -> None:
        for crash in (crash_of(kind, 7, (20_000,)) for kind in KINDS):
            # Several of these messages share a leaf. The commit that starts a new one writes it after the overflow page.
            last_frames = {end - FRAME for end in crash.commit_ends()[-4:]}
            leaves = [at for at in crash.replaced_frames() if at in last_frames and crash.log[at + 24] == LEAF]
            self.assertTrue(leaves)
            for at in leaves:
                saved, report = self.salvage(self.lay_out(crash, flip(crash.log, at + 5000)))
                self.assertTrue(saved == crash.published, report)

    def test_salvage_does_not_lay_a_corrupt_log_over_its_own_checkpoint(self) -> None:
        for crash in (crash_of(kind, 50, (30_000,), acknowledges=True) for kind in KINDS):
            broker = self.lay_out(crash, crash.log)
            in_file = bodies_in(broker.database)
            log_of(broker).write_bytes(flip(flip(crash.log, len(crash.log) // 4), len(crash.log) - 1))
            saved, report = self.salvage(broker)
            self.assertTrue(saved == in_file, report)

    def test_salvage_prefers_the_log_to_the_outdated_pages_of_an_interrupted_checkpoint(self) -> None:
        for crash in (crash_of(kind, 50, (30_000,), acknowledges=True) for kind in KINDS):
            broker = self.lay_out(crash, crash.log)
            page = query(broker.database, "SELECT max(pageno) FROM dbstat WHERE pagetype = 'overflow'")[0][0]
            broker.database.write_bytes(erase(broker.database.read_bytes(), (page - 1) * PAGE, PAGE))
            log_of(broker).write_bytes(flip(crash.log, crash.commit_ends()[0] + 5000))
            saved, report = self.salvage(broker)
            self.assertTrue(saved == crash.unacknowledged, report)
