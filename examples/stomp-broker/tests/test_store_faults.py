"""A store that fails or hangs delays messages and receipts, but loses and reorders nothing.

The faults are real: the tests lock or alter the broker's database from outside, or limit the size of its files.
"""

import contextlib
import resource
import sqlite3
import subprocess
from collections.abc import Iterator

from broker import Broker, BrokerTest
from client import KIB, MIB, TIMEOUT, Closed, encode, in_background, new_queue, send_frame

FAILING = "abs(-9223372036854775807 - 1 + 0 * id)"  # an integer overflow
ENDLESS = "(WITH RECURSIVE n(i) AS (SELECT id UNION ALL SELECT i FROM n) SELECT count(*) FROM n)"

# Fails the reads of whole database pages while the file TRIGGER exists.
FAILING_READS = """
#include <errno.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>
ssize_t pread64(int file, void *bytes, size_t size, off_t offset) {
    if (size == 16384 && access(getenv("TRIGGER"), F_OK) == 0) return errno = EIO, -1;
    return syscall(SYS_pread64, file, bytes, size, offset);
}
"""


@contextlib.contextmanager
def database_of(broker: Broker) -> Iterator[sqlite3.Connection]:
    with contextlib.closing(sqlite3.connect(broker.data / "queues.db", timeout=TIMEOUT, isolation_level=None)) as database:
        yield database


@contextlib.contextmanager
def hung_writes(broker: Broker) -> Iterator[None]:
    with database_of(broker) as database:
        database.execute("BEGIN IMMEDIATE")
        yield


@contextlib.contextmanager
def failing_writes(broker: Broker) -> Iterator[None]:
    """Any write beyond the start of a file fails, but the broker can still log."""
    limits = resource.prlimit(broker.process.pid, resource.RLIMIT_FSIZE)
    resource.prlimit(broker.process.pid, resource.RLIMIT_FSIZE, (10_000, limits[1]))
    yield
    resource.prlimit(broker.process.pid, resource.RLIMIT_FSIZE, limits)


@contextlib.contextmanager
def reads_that_evaluate(broker: Broker, condition: str) -> Iterator[None]:
    """Replaces the table of messages with a view, through which nothing can be written."""
    with database_of(broker) as database:
        view = f"CREATE VIEW messages AS SELECT * FROM hidden WHERE {condition}"
        database.executescript(f"BEGIN; ALTER TABLE messages RENAME TO hidden; {view}; COMMIT")
        yield
        database.executescript("BEGIN; DROP VIEW messages; ALTER TABLE hidden RENAME TO messages; COMMIT")


class Writes(BrokerTest):
    def test_nothing_is_confirmed_during_an_outage_and_everything_is_stored_once_afterwards(self) -> None:
        for outage in hung_writes, failing_writes:
            with self.subTest(outage.__name__):
                broker, queue, count = self.start_broker(memory=4 * MIB), new_queue(), 20_000
                producer, retrier = broker.connect().publish(queue, [0], 2000), broker.connect()
                with outage(broker):
                    numbers = range(1, count)
                    publishing = in_background(producer.publish, queue, numbers, 2000, with_id=True, window=count)
                    broker.wait_for_log("a write has failed")
                    retrier.write(send_frame(queue, 1, 2000, with_id=True))
                    self.assertIsNone(retrier.unexpected_frame(), "a duplicate was confirmed before its original")
                    self.assertEqual(producer.confirmed, {0})
                    broker.connect().subscribe(new_queue())  # this receipt depends on no write
                publishing.result()
                retrier.expect("RECEIPT")
                broker.wait_for_log("writes have resumed")
                self.assert_memory_bounded(broker)
                broker.kill()
                broker.start()
                self.assert_numbers(broker.drain(queue), range(count))

    def test_a_retry_of_a_stored_message_is_confirmed_during_an_outage_but_not_before_an_earlier_send(self) -> None:
        broker, queue = self.start_broker(), new_queue()
        producer = broker.connect().publish(queue, [0], with_id=True)
        with hung_writes(broker):
            producer.write(send_frame(queue, 1, receipt=False) + send_frame(queue, 0, with_id=True))
            self.assertIsNone(producer.unexpected_frame())
            broker.connect().publish(queue, [0], with_id=True)
        producer.expect("RECEIPT")
        self.assertEqual(broker.drain(queue), [0, 1])

    def test_expired_ids_do_not_keep_a_disk_full(self) -> None:
        broker, queue = self.start_broker(disk=16 * MIB), new_queue()
        broker.stop()
        with database_of(broker) as database:
            rows = [(1000 * row, 1 << 50, bytes(16_000)) for row in range(1, 501)]
            database.execute("PRAGMA synchronous = OFF")
            database.executemany("INSERT INTO keys VALUES (?, ?, ?)", rows)
        broker.start()
        size = (broker.data / "queues.db").stat().st_size
        resource.prlimit(broker.process.pid, resource.RLIMIT_FSIZE, (size, size))
        broker.connect().publish(queue, range(40), 100_000, window=1)
        self.assertIn("a write has failed", broker.stderr)
        self.assert_numbers(broker.drain(queue), range(40))

    def test_producers_that_exit_during_a_slow_commit_lose_nothing(self) -> None:
        broker, queues = self.start_broker(memory=MIB), [new_queue() for _ in range(10)]
        with hung_writes(broker):
            for queue in queues:
                client = broker.connect()
                client.write(b"".join(send_frame(queue, number, 1000, receipt=False) for number in range(500)))
                client.write(encode("DISCONNECT", {}))
                client.flush()
                client.close()
            broker.wait_for_log("a write has failed")  # after a second, long enough for several probes
        for queue in queues:
            self.assert_numbers(broker.drain(queue, 500), range(500))

    def test_a_worker_that_dies_while_it_is_paused_does_not_keep_its_jobs(self) -> None:
        """If the disk is full, only the ACKs of those jobs can end the pause."""
        for version in "1.0", "1.2":
            with self.subTest(version):
                broker, jobs = self.start_broker(memory=MIB), new_queue()
                worker = broker.connect(version=version).publish(jobs, [0]).subscribe(jobs)
                worker.receive()
                with hung_writes(broker):
                    worker.write(send_frame(new_queue(), 0, 300_000) + send_frame(new_queue(), 1))
                    self.assertIsNone(worker.unexpected_frame())
                    worker.close()
                    self.assertEqual(broker.connect().subscribe(jobs).consume(1), [0])

    def test_a_queue_is_not_removed_before_its_deletes_are_durable(self) -> None:
        broker, old, new = self.start_broker("--max-queues", "1"), new_queue(), new_queue()
        consumer = broker.connect().publish(old, [0]).subscribe(old)
        with hung_writes(broker):
            consumer.consume(1)
            consumer.write(encode("UNSUBSCRIBE", {"id": "0"}))
            self.assertIsNone(consumer.unexpected_frame())
            with self.assertRaisesRegex(Closed, "--max-queues"):
                broker.connect().subscribe(new)
        consumer.disconnect()
        broker.connect().subscribe(new)

    def test_a_bulk_ack_is_deleted_in_several_commits(self) -> None:
        """Otherwise, the receipts of all other clients would wait for the whole of it."""
        broker, queue = self.start_broker(), new_queue()
        consumer = broker.connect().publish(queue, range(40), MIB).subscribe(queue, "client")
        last = [consumer.receive() for _ in range(40)][-1]
        with database_of(broker) as database:
            database.execute("CREATE TABLE commits (deletes)")
            record = "INSERT INTO commits VALUES (new.deletes - old.deletes)"
            database.execute(f"CREATE TRIGGER record AFTER UPDATE ON totals BEGIN {record}; END")
            consumer.call("ACK", {"id": last.headers["ack"]})
            largest, total = database.execute("SELECT max(deletes), sum(deletes) FROM commits").fetchone()
        self.assertEqual(total, 40)
        self.assertLessEqual(largest, 8, "the messages of 1 MiB in one commit")

    def test_deletes_pass_an_insert_that_keeps_failing(self) -> None:
        broker, queue = self.start_broker(), new_queue()
        producer = broker.connect().publish(queue, range(10))
        resource.prlimit(broker.process.pid, resource.RLIMIT_FSIZE, (MIB, resource.RLIM_INFINITY))
        producer.write(send_frame(queue, 10, MIB))
        producer.flush()
        broker.wait_for_log("a write has failed")
        consumer = broker.connect().subscribe(queue)
        self.assert_numbers(consumer.consume(10), range(10))
        consumer.disconnect()
        broker.stop()
        self.assertIn("stopping with unfinished writes", broker.stderr)
        broker.start()
        self.assertEqual(broker.drain(queue), [])

    def test_deletes_do_not_pile_up_during_an_outage(self) -> None:
        broker, queue, count = self.start_broker(), new_queue(), 25_000
        broker.connect().publish(queue, range(count), window=1000)
        with hung_writes(broker):
            consumer = broker.connect().subscribe(queue, "auto")
            received = len([consumer.receive() for _ in range(20_000)])
            while consumer.unexpected_frame():
                received += 1
            self.assertLessEqual(received, 20_100, "the deliveries without a delete")
        for _ in range(count - received):
            consumer.receive()

    def test_a_permanent_failure_stops_the_broker_without_a_receipt(self) -> None:
        broker = self.start_broker()
        producer = broker.connect()
        with database_of(broker) as database:
            database.execute("DROP TABLE messages")
        self.assertEqual(producer.publish_until_stopped(new_queue(), 0, 1), 0, "the first unconfirmed message")
        self.assertEqual(broker.process.wait(TIMEOUT), 1)
        self.assertIn("the store has failed permanently: no such table", broker.stderr)

    def test_a_database_that_has_lost_a_commit_confirms_nothing_more(self) -> None:
        broker, queue = self.start_broker(), new_queue()
        producer = broker.connect().publish(queue, range(3))
        with database_of(broker) as database:
            database.execute("UPDATE totals SET inserts = 1")
        self.assertEqual(producer.publish_until_stopped(queue, 3, 4), 3, "the first unconfirmed message")
        broker.wait_for_log("the database has lost a committed transaction")

    def test_a_clean_stop_leaves_no_message_in_the_log(self) -> None:
        broker, queue = self.start_broker(), new_queue()
        broker.connect().publish(queue, range(100))
        broker.stop()
        (broker.data / "queues.db-wal").unlink()
        broker.start()
        self.assert_numbers(broker.drain(queue), range(100))

    def test_overlapping_reads_do_not_let_the_log_grow(self) -> None:
        broker, queue = self.start_broker(disk=8 * MIB), new_queue()
        consuming = in_background(broker.connect().subscribe(queue).consume, 1000)
        publishing = in_background(broker.connect().publish, queue, range(1000), 50_000, window=4)
        with database_of(broker) as first, database_of(broker) as second:
            while not publishing.done():
                first.executescript("BEGIN; SELECT count(*) FROM totals")
                second.rollback()
                first, second = second, first
                self.assert_disk_bounded(broker)
        self.assert_numbers(consuming.result(), range(1000))


class FullDisk(BrokerTest):
    def test_a_full_disk_can_be_drained_even_if_something_else_takes_the_rest_during_a_restart(self) -> None:
        for stop in Broker.kill, Broker.stop:
            with self.subTest(stop.__name__):
                broker, queue = self.start_on_small_disk(), new_queue()
                producer = broker.connect().publish(queue, range(2000), 4000)
                if stop is Broker.kill:
                    in_background(producer.publish_until_stopped, queue, 2000, size=4000)
                    broker.wait_for_log(f'the disk is full; the largest queues are "{queue}"')
                stop(broker)
                fill = ["sh", "-c", 'cat /dev/zero >"$0/other"', str(broker.data)]
                subprocess.run([*broker.launcher, *fill], stderr=subprocess.DEVNULL)
                broker.start()
                numbers = broker.drain(queue, 2000)
                self.assert_numbers(numbers, range(max(len(numbers), len(producer.confirmed))))


class Reads(BrokerTest):
    def start_with_backlog(self, queue: str, *arguments: str) -> Broker:
        broker = self.start_broker(*arguments)
        broker.connect().publish(queue, range(100))
        broker.stop()
        broker.start()
        return broker

    def test_a_corrupt_page_sends_an_error_and_stops_the_broker(self) -> None:
        """The consumer's ACKs cannot be committed, and the ERROR must not wait for them."""
        broker, queue = self.start_broker(), new_queue()
        broker.connect().publish(queue, range(2000), 1000, window=1000)
        broker.stop()
        image = bytearray((path := broker.data / "queues.db").read_bytes())
        start = image.rindex(b"\n\n1500 x") // (16 * KIB) * 16 * KIB
        image[start : start + 100] = bytes(100)
        path.write_bytes(image)
        broker.start()
        with hung_writes(broker), self.assertRaisesRegex(Closed, "ERROR: the store cannot be read.*salvage.py"):
            consumer = broker.connect().subscribe(queue)
            while True:
                consumer.write(encode("ACK", {"id": consumer.receive().headers["ack"], "receipt": "held"}))
        self.assertEqual(broker.process.wait(TIMEOUT), 1)
        self.assertRegex(broker.stderr, "error: the store cannot be read.*salvage.py")

    def test_a_partly_zeroed_page_is_not_skipped_by_a_retry(self) -> None:
        broker, queue = self.start_broker(), new_queue()
        broker.connect().publish(queue, range(5000), 500, window=1000)
        broker.stop()
        image = bytearray((path := broker.data / "queues.db").read_bytes())
        start = image.rindex(b"\n\n2500 x") // (16 * KIB) * 16 * KIB + 8 * KIB
        image[start : start + 4 * KIB] = bytes(4 * KIB)
        path.write_bytes(image)
        broker.start()
        with self.assertRaisesRegex(Closed, "ERROR: the store cannot be read.*salvage.py"):
            broker.connect().subscribe(queue).consume(2600)

    def test_an_io_error_is_retried_although_sqlite_reports_it_as_corruption(self) -> None:
        broker = self.start_with_backlog(queue := new_queue())
        broker.stop()
        library, trigger = broker.data.parent / "failing-reads.so", broker.data.parent / "trigger"
        subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-o", library], input=FAILING_READS, text=True, check=True)
        broker.launcher = ["env", f"LD_PRELOAD={library}", f"TRIGGER={trigger}"]
        broker.start()
        trigger.touch()
        consumer = broker.connect().subscribe(queue)
        broker.wait_for_log("a read has failed and will be retried: Input/output error")
        trigger.unlink()
        self.assert_numbers(consumer.consume(100), range(100))

    def test_failed_reads_are_retried(self) -> None:
        broker = self.start_with_backlog(queue := new_queue())
        with reads_that_evaluate(broker, FAILING):
            consumer = broker.connect().subscribe(queue)
            broker.wait_for_log("a read has failed and will be retried: integer overflow")
        self.assert_numbers(consumer.consume(100), range(100))

    def test_hung_reads_are_cancelled_so_that_they_do_not_use_up_the_pool(self) -> None:
        """More reads hang than the pool has workers, and none of them would ever return by itself."""
        broker, queues = self.start_broker("--read-timeout", "100"), [new_queue() for _ in range(6)]
        for queue in queues:
            broker.connect().publish(queue, range(100))
        broker.stop()
        broker.start()
        with reads_that_evaluate(broker, ENDLESS):
            consumers = [broker.connect().subscribe(queue) for queue in queues]
            broker.wait_for_log("a read has failed and will be retried: the timeout has expired")
        for consumer in consumers:
            self.assert_numbers(consumer.consume(100), range(100))

    def test_a_hung_read_does_not_delay_the_shutdown(self) -> None:
        broker = self.start_with_backlog(queue := new_queue())
        with reads_that_evaluate(broker, ENDLESS):
            self.assertIsNone(broker.connect().subscribe(queue).unexpected_frame())
            broker.stop()
