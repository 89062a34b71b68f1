"""Damages the files of both brokers, runs examples/store/salvage.py, and starts the broker on the result."""

import contextlib
import functools
import os
import random
import re
import resource
import shutil
import sqlite3
import subprocess
import sys
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

from brokers import KINDS, StoreBroker, StoreTest
from client import KIB, TIMEOUT, Closed, Frame, number_of

TOOL = Path(__file__).resolve().parents[1] / "salvage.py"
PAGE = 16 * KIB
ORDERS, LARGE = "/queue/orders", "/queue/large"
SIZES = {ORDERS: 1000, LARGE: 60_000}  # A large message has three overflow pages.
ACKNOWLEDGED = 200
STORED = {ORDERS: list(range(ACKNOWLEDGED, 600)), LARGE: list(range(1000, 1004))}
MARKER = 10**9
COMPLETE, LOST, UNKNOWN = 0, 3, 4  # the exit statuses with which the tool has created a store


def query(database: Path, sql: str) -> list[Any]:
    with contextlib.closing(sqlite3.connect(database, isolation_level=None)) as connection:
        connection.execute("PRAGMA secure_delete = OFF")
        return connection.execute(sql).fetchall()


def snapshot(directory: Path) -> dict[Path, tuple[int, int]]:
    """Returns the modification time and a hash of each file, including the directory itself."""
    paths = [directory, *directory.rglob("*")]
    return {path: (path.stat().st_mtime_ns, hash(path.is_file() and path.read_bytes())) for path in paths}


def without(lost: Iterable[int]) -> dict[str, list[int]]:
    excluded = set(lost)
    return {queue: [number for number in numbers if number not in excluded] for queue, numbers in STORED.items()}


@functools.cache
def filled_database(kind: str) -> bytes:
    with contextlib.closing(StoreBroker(kind)) as broker:
        broker.start()
        producer = broker.connect().publish(LARGE, STORED[LARGE], SIZES[LARGE])
        producer.publish(ORDERS, range(600), SIZES[ORDERS], with_id=True)
        broker.stop()  # The messages reach the main file, where they remain on free pages once they are deleted.
        broker.start()
        consumer = broker.connect().subscribe(ORDERS)
        consumer.consume(ACKNOWLEDGED)
        consumer.disconnect()
        broker.stop()
        return broker.database.read_bytes()


def for_both_brokers(test: Callable[[SalvageTest], None]) -> Callable[[SalvageTest], None]:
    """Runs the test on the store of a stopped broker of each kind, which holds the messages in STORED."""

    @functools.wraps(test)
    def run(self: SalvageTest) -> None:
        for kind in KINDS:
            with self.subTest(kind):
                self.fill_store(kind)
                test(self)

    return run


class SalvageTest(StoreTest):
    def fill_store(self, kind: str) -> None:
        self.old, self.new = self.new_store_broker(kind), self.new_store_broker(kind)
        self.old.database.write_bytes(filled_database(kind))
        self.schema = query(self.old.database, "SELECT * FROM sqlite_master")
        self.last_sequence = query(self.old.database, "SELECT last_sequence FROM totals")[0][0]
        self.is_stomp = kind == "STOMP_BROKER"
        self.arguments = [self.old.database, self.new.database]
        if self.is_stomp:
            self.arguments = [self.old.data, self.new.data]
            self.new.data.rmdir()

    # ---- Damage

    def overwrite(self, offset: int, data: bytes = bytes(PAGE), suffix: str = "") -> None:
        with open(f"{self.old.database}{suffix}", "r+b") as file:
            file.seek(offset)
            file.write(data)

    def root_of(self, table: str) -> int:
        return int(next(root - 1 for _, name, _, root, _ in self.schema if name == table)) * PAGE

    def pages(self, kind: str) -> list[int]:
        """Returns the offsets of the messages' leaf or overflow pages, in the order of their row IDs."""
        sql = f"SELECT pageno FROM dbstat WHERE name = 'messages' AND pagetype = '{kind}' ORDER BY path"
        return [(number - 1) * PAGE for number, in query(self.old.database, sql)]

    def numbers_on(self, leaf: int) -> list[int]:
        """Returns the messages that start on this leaf. Its cell pointers exclude the remains of moved rows."""
        page = self.old.database.read_bytes()[leaf : leaf + PAGE]
        starts = (int.from_bytes(page[8 + 2 * index : 10 + 2 * index], "big") for index in range(page[4]))
        # In the C++ store, the body directly follows the deduplication ID, which ends with the same number.
        return [int(re.findall(rb"(?:orders-(\d+)(?=\1 ))?(\d+) xxx", page[start:])[0][1]) for start in starts]

    def middle_leaf(self) -> int:
        leaves = self.pages("leaf")
        return leaves[len(leaves) // 2]

    # ---- Checks

    def run_tool(self, *options: str, **popen: Any) -> subprocess.CompletedProcess[str]:
        before = snapshot(self.old.data)
        command = [sys.executable, TOOL, *options, *self.arguments]
        result = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=TIMEOUT, **popen)
        self.assertEqual(snapshot(self.old.data), before, "the original has changed")
        return result

    def assert_refused(self, reason: str, *options: str, **popen: Any) -> None:
        files = set(self.new.data.parent.rglob("*"))
        result = self.run_tool(*options, **popen)
        self.assertRegex(result.stderr, f"^salvage.py: .*{reason}")
        self.assertEqual(result.returncode, 1)
        self.assertEqual(set(self.new.data.parent.rglob("*")), files, "the tool has left files behind")

    def salvage(self, status: int, *options: str) -> None:
        result = self.run_tool(*options, umask=0)
        self.assertEqual(result.returncode, status, result.stdout + result.stderr)
        self.assertRegex(result.stderr, r"\A\Z" if status == COMPLETE else f"the exit status is {status}, but the new store is usable")
        self.report = result.stdout
        for path in self.arguments[1], self.new.database:
            self.assertEqual(path.stat().st_mode & 0o077, 0, f"others can access {path}")
        self.assertEqual(query(self.new.database, "SELECT * FROM sqlite_master"), self.schema)
        pragmas = {"integrity_check": "ok", "page_size": PAGE, "user_version": 1, "freelist_count": 0}
        self.assertEqual({name: query(self.new.database, f"PRAGMA {name}")[0][0] for name in pragmas}, pragmas)

    def drain(self, broker: StoreBroker, queue: str) -> list[Frame]:
        """Returns the queue's messages. A new message marks its end, and must not reuse a sequence number."""
        broker.connect().publish(queue, [MARKER]).disconnect()
        consumer, messages = broker.connect().subscribe(queue), list[Frame]()
        while not messages or number_of(messages[-1]) != MARKER:
            messages.append(consumer.receive())
            consumer.ack(messages[-1])
        consumer.disconnect()
        self.assertGreater(int(messages.pop().headers["message-id"]) % (1 << 45), self.last_sequence)
        return messages

    def deliveries(self) -> dict[str, list[int]]:
        """Drains the new store. Its messages must be whole and match the report, and its total must reach 0."""
        reported = {name: int(count) for name, count in re.findall(r"^  '(.*)': (\d+)", self.report, re.MULTILINE)}
        self.assertIn(f"Saved {sum(reported.values())} messages", self.report)
        self.new.start()
        delivered = {}
        for queue in reported.keys() | STORED.keys():
            messages = self.drain(self.new, queue)
            delivered[queue] = [number_of(message) for message in messages]
            self.assertEqual(len(messages), reported.get(queue, 0), f"the reported count of {queue}")
            for number, message in zip(delivered[queue], messages):
                body = (b"%d " % number).ljust(SIZES[LARGE if number in STORED[LARGE] else ORDERS], b"x")
                self.assertTrue(message.body == body, f"message {number} is corrupt")
        self.new.stop()
        self.assertNotIn("have left out", self.new.stderr, "a queue has stopped at the lost messages")
        self.assertEqual(query(self.new.database, "SELECT * FROM totals")[0][0], 0, "the total of the drained store")
        return delivered

    def assert_saves(self, expected: dict[str, list[int]], status: int) -> None:
        self.salvage(status)
        self.assertEqual(self.deliveries(), expected)

    def resend(self, number: int) -> list[int]:
        """Sends a message again with its deduplication ID, and returns the queue's messages."""
        self.new.start()
        self.new.connect().publish(ORDERS, [number], SIZES[ORDERS], with_id=True)
        return [number_of(message) for message in self.drain(self.new, ORDERS)]

    # ---- Tests

    @for_both_brokers
    def test_an_undamaged_store_loses_nothing_and_acknowledged_messages_stay_deleted(self) -> None:
        self.assertIn(b"100 xxx", self.old.database.read_bytes(), "no free page holds an acknowledged message")
        self.assert_saves(STORED, COMPLETE)
        self.assertRegex(self.report, r"\nMissing: 0 of the \d+ bytes in the saved total.\n$")

    @for_both_brokers
    def test_a_retry_is_not_stored_twice_if_nothing_was_lost(self) -> None:
        self.salvage(COMPLETE)
        self.assertEqual(self.resend(300), STORED[ORDERS])

    @for_both_brokers
    def test_the_resend_of_a_lost_message_is_not_dropped_as_a_duplicate(self) -> None:
        lost = self.numbers_on(leaf := self.middle_leaf())
        self.overwrite(leaf)
        self.salvage(LOST)
        self.assertEqual(self.resend(lost[0]), without(lost)[ORDERS] + lost[:1])
        self.assertIn("Dropped the deduplication keys", self.report)

    @for_both_brokers
    def test_a_broker_that_meets_a_corrupt_page_names_the_way_out(self) -> None:
        self.overwrite(self.middle_leaf())
        if self.old.try_start():
            with contextlib.suppress(Closed):
                self.old.connect().subscribe(ORDERS, prefetch=1000)
        self.old.wait_for_log("salvage.py")

    @for_both_brokers
    def test_a_corrupt_leaf_loses_only_its_own_messages(self) -> None:
        lost = self.numbers_on(leaf := self.middle_leaf())
        total = query(self.old.database, "SELECT * FROM totals")[0][0]
        self.overwrite(leaf)
        self.salvage(LOST)
        missing = total - query(self.new.database, "SELECT * FROM totals")[0][0]
        self.assertIn(f"Missing: {missing} of the {total} bytes", self.report)
        self.assertEqual(self.deliveries(), without(lost))

    @for_both_brokers
    def test_no_saved_count_makes_a_queue_wait_for_lost_messages(self) -> None:
        """A count that is too high would stop a broker that passes it to `open_counted`."""
        leaves = self.pages("leaf")
        damaged = leaves[len(leaves) // 3], self.middle_leaf(), leaves[-2]
        expected = without(number for leaf in damaged for number in self.numbers_on(leaf))
        self.assertNotEqual(expected, STORED)
        for leaf in damaged:
            self.overwrite(leaf)
        self.salvage(LOST)
        if self.is_stomp:  # The C++ store saves no number of messages.
            counts = query(self.new.database, "SELECT inserts - deletes FROM totals")
            self.assertEqual(counts, query(self.new.database, "SELECT count(*) FROM messages"))
        self.assertEqual(self.deliveries(), expected)

    @for_both_brokers
    def test_a_message_that_ends_in_a_corrupt_block_is_not_delivered(self) -> None:
        on_leaf = self.numbers_on(leaf := self.middle_leaf())
        self.overwrite(leaf + 8 * KIB, random.Random(1).randbytes(4 * KIB))
        self.salvage(LOST)
        lost = set(STORED[ORDERS]) - set(self.deliveries()[ORDERS])
        self.assertLess(lost, set(on_leaf))

    @for_both_brokers
    def test_a_corrupt_row_id_loses_only_its_own_message(self) -> None:
        lost = self.numbers_on(leaf := self.middle_leaf())[0]
        image = self.old.database.read_bytes()
        row_id = leaf + int.from_bytes(image[leaf + 8 : leaf + 10], "big") + 2  # it follows the record's size
        self.overwrite(row_id + 3, bytes([image[row_id + 3] ^ 1]))
        self.assert_saves(without([lost]), LOST)

    @for_both_brokers
    def test_a_flipped_bit_in_the_schema_loses_nothing(self) -> None:
        self.overwrite(self.old.database.read_bytes().index(b"CREATE TABLE messages"), b"B")
        self.assert_refused("--store")
        self.salvage(COMPLETE, "--store", "stomp" if self.is_stomp else "cpp")
        self.assertEqual(self.deliveries(), STORED)

    @for_both_brokers
    def test_another_programs_database_is_not_reported_as_an_empty_store(self) -> None:
        self.old.database.unlink()
        with contextlib.closing(sqlite3.connect(self.old.database)) as database:
            database.executescript(f"PRAGMA page_size = {PAGE}; CREATE TABLE notes AS SELECT 'text'")
        store = "stomp" if self.is_stomp else "cpp"
        self.assert_refused(f"found no message of a {store} store", "--store", store)

    @for_both_brokers
    def test_a_corrupt_root_loses_nothing_and_restores_no_acknowledged_message(self) -> None:
        self.overwrite(self.root_of("messages"))
        self.assert_saves(STORED, COMPLETE)

    @for_both_brokers
    def test_a_corrupt_first_page_loses_nothing_and_restores_no_acknowledged_message(self) -> None:
        self.overwrite(0)
        self.assert_saves(STORED, COMPLETE)

    @for_both_brokers
    def test_acknowledged_messages_do_not_replace_a_corrupt_leaf_when_the_freelist_is_lost(self) -> None:
        leaf = next(leaf for leaf in self.pages("leaf") if ACKNOWLEDGED in self.numbers_on(leaf))
        lost = self.numbers_on(leaf)
        self.overwrite(leaf)
        self.overwrite(0)
        self.assert_saves(without(lost), LOST)

    @for_both_brokers
    def test_a_wrong_entry_in_the_freelist_restores_no_acknowledged_message(self) -> None:
        image = self.old.database.read_bytes()
        trunk = (int.from_bytes(image[32:36], "big") - 1) * PAGE
        entry = next(at for at in range(trunk + 11, trunk + PAGE, 4) if b"100 xxx" in image[(image[at] - 1) * PAGE :][:PAGE])
        self.overwrite(entry, bytes([self.middle_leaf() // PAGE + 1]))
        self.assert_saves(STORED, COMPLETE)
        self.assertNotIn("acknowledged", self.report)

    @for_both_brokers
    def test_an_outdated_root_loses_nothing_and_causes_a_warning(self) -> None:
        root = self.old.database.read_bytes()[self.root_of("messages") :][:PAGE]
        self.old.start()
        client = self.old.connect().publish(ORDERS, range(600, 700), SIZES[ORDERS], with_id=True).subscribe(ORDERS)
        client.consume(100)
        client.disconnect()
        self.old.stop()
        self.overwrite(self.root_of("messages"), root)
        self.salvage(UNKNOWN)
        self.assertIn("may already have been acknowledged", self.report)
        self.assertEqual(set(range(300, 700)) - set(self.deliveries()[ORDERS]), set())

    @for_both_brokers
    def test_the_operator_is_warned_if_acknowledged_messages_may_return(self) -> None:
        self.overwrite(0)
        self.overwrite(self.root_of("messages"))
        self.salvage(UNKNOWN)
        self.assertIn("may already have been acknowledged", self.report)
        self.assertEqual([number for number in self.deliveries()[ORDERS] if number >= ACKNOWLEDGED], STORED[ORDERS])

    @for_both_brokers
    def test_a_message_with_a_corrupt_overflow_page_is_not_delivered(self) -> None:
        pages = self.pages("overflow")
        self.assertEqual(len(pages), 3 * len(STORED[LARGE]))
        self.overwrite(pages[0])  # This breaks the chain, whereas zeros are a valid end for it.
        self.overwrite(pages[5])
        self.overwrite(pages[8], random.Random(1).randbytes(PAGE - 1))
        self.salvage(LOST, "--skip-zeros")
        self.assertEqual(self.deliveries(), without(STORED[LARGE][:3]))
        self.assertIn("Skipped 1 messages with a block of zeros", self.report)

    @for_both_brokers
    def test_bodies_that_really_contain_zeros_are_kept(self) -> None:
        body = b"0 " + bytes(3 * PAGE)
        self.old.start()
        self.old.connect().call("SEND", {"destination": "/queue/zeros", "content-length": len(body)}, body)
        self.old.stop()
        self.salvage(UNKNOWN)
        self.assertIn("1 messages have a block of zeros", self.report)
        self.new.start()
        self.assertEqual([message.body for message in self.drain(self.new, "/queue/zeros")], [body])

    def test_a_malformed_frame_does_not_reach_a_consumer(self) -> None:
        self.fill_store("STOMP_BROKER")
        lost = self.numbers_on(leaf := self.middle_leaf())[0]
        self.overwrite(self.old.database.read_bytes().index(b"1000\n\n%d x" % lost, leaf), b"9")
        self.assert_saves(without([lost]), LOST)

    @for_both_brokers
    def test_no_id_is_reused_after_losing_the_totals_and_the_newest_messages(self) -> None:
        query(self.old.database, "DELETE FROM messages WHERE rowid % (1 << 45) > 500")
        self.overwrite(self.root_of("totals"))
        self.assert_saves(without(range(500 - 4 * (not self.is_stomp), 600)), UNKNOWN)
        self.assertIn("The last sequence number is unknown", self.report)

    @for_both_brokers
    def test_messages_outlive_the_names_of_their_queues(self) -> None:
        self.overwrite(self.root_of("queues"))
        self.salvage(UNKNOWN)
        self.assertEqual(self.report.count("its name was lost"), 2)
        self.assertEqual(sorted(filter(None, self.deliveries().values())), [STORED[ORDERS], STORED[LARGE]])

    @for_both_brokers
    def test_a_name_cannot_forge_a_line_of_the_report(self) -> None:
        name = "'/queue/a' || char(10, 27, 8232) || 'Missing: nothing'"
        query(self.old.database, f"UPDATE queues SET name = CAST({name} AS {'TEXT' if self.is_stomp else 'BLOB'})"
                                 f" WHERE CAST(name AS TEXT) = '{ORDERS}'")
        self.salvage(COMPLETE)
        self.assertIn(r"'/queue/a\n\x1b\u2028Missing: nothing'", self.report)

    def test_a_queue_whose_deletion_was_interrupted_does_not_return(self) -> None:
        self.fill_store("CPP_BROKER")
        self.overwrite(self.middle_leaf())
        self.old.start()
        with contextlib.suppress(Closed):
            self.old.connect().call("DELETE", {"destination": ORDERS})
        self.assertEqual(self.old.process.wait(TIMEOUT), 1)
        self.assertTrue(Path(f"{self.old.database}-wal").exists(), "a checkpoint has written to the corrupt file")
        query(self.old.database, f"UPDATE queues SET name = x'' WHERE name = CAST('{ORDERS}' AS BLOB)")
        self.assert_saves(without(STORED[ORDERS]), LOST)
        self.assertIn("queues that had been deleted", self.report)

    @for_both_brokers
    def test_a_truncated_file_keeps_the_messages_before_the_cut(self) -> None:
        cut = self.middle_leaf()
        lost = [number for leaf in self.pages("leaf") if leaf >= cut for number in self.numbers_on(leaf)]
        os.truncate(self.old.database, cut + 100)
        self.assert_saves(without(lost), LOST)

    @for_both_brokers
    def test_rows_deleted_by_hand_do_not_keep_the_quota_full(self) -> None:
        query(self.old.database, "DELETE FROM messages")
        self.old.start()
        self.old.stop()
        self.assertIn("salvage.py", self.old.stderr)
        self.assert_saves({ORDERS: [], LARGE: []}, LOST)

    def kill_after_publishing(self, *batches: range) -> None:
        self.old.start()
        for batch in batches:
            self.old.connect().publish(ORDERS, batch, SIZES[ORDERS])
        self.old.kill()
        self.assertNotIn(b"600 xxx", self.old.database.read_bytes(), "the messages are not only in the log")

    @for_both_brokers
    def test_messages_that_are_only_in_the_log_are_not_lost(self) -> None:
        self.kill_after_publishing(range(600, 650))
        self.assert_saves({**STORED, ORDERS: list(range(ACKNOWLEDGED, 650))}, COMPLETE)
        self.assertNotIn("log is corrupt", self.report)

    @for_both_brokers
    def test_a_corrupt_frame_is_not_applied_or_passed_over_in_silence(self) -> None:
        self.kill_after_publishing(range(600, 601), range(601, 602), range(602, 603))
        self.overwrite(Path(f"{self.old.database}-wal").read_bytes().index(b"601 xxx") + 10, b"y", "-wal")
        self.last_sequence += 3
        self.assert_saves({**STORED, ORDERS: list(range(ACKNOWLEDGED, 603))}, UNKNOWN)
        self.assertIn("The log is corrupt", self.report)

    @for_both_brokers
    def test_the_store_of_a_running_broker_is_not_copied(self) -> None:
        self.old.start()
        self.assert_refused("a broker is using")
        self.arguments[0] = self.old.database
        self.assert_refused("a broker is using")

    @for_both_brokers
    def test_an_existing_store_is_not_overwritten(self) -> None:
        self.new.data.mkdir(exist_ok=True)
        shutil.copy(self.old.database, self.new.database)
        self.assert_refused("already exists")

    def test_a_stale_log_cannot_corrupt_the_new_store(self) -> None:
        self.fill_store("CPP_BROKER")
        Path(f"{self.new.database}-wal").touch()
        self.assert_refused("-wal already exists")

    @for_both_brokers
    def test_an_unknown_format_is_not_misread(self) -> None:
        query(self.old.database, "PRAGMA user_version = 2")
        self.assert_refused("has format 2")
        query(self.old.database, "PRAGMA user_version = 1")
        query(self.old.database, "CREATE TABLE bindings (exchange, queue)")
        self.assert_refused("either reference broker")
        self.old.database.write_text("not a database")
        self.assert_refused("either reference broker")

    @for_both_brokers
    def test_a_full_disk_leaves_no_partial_store(self) -> None:
        limit = functools.partial(resource.setrlimit, resource.RLIMIT_FSIZE, (8 * PAGE, 8 * PAGE))
        self.assert_refused("the disk is full", preexec_fn=limit)
