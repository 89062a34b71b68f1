"""A queue stops at rows that have vanished from the store, until they reappear or the operator skips them."""

import resource
import signal
import subprocess
import sys
import time
from pathlib import Path

from broker import BrokerTest
from client import MIB, Client, new_queue, send_frame
from test_store_faults import database_of, hung_writes

# Each queue has twice the memory limit, so the gap is not cached.
COUNT, SIZE, GAP = 2000, 1000, range(1500, 1510)
SALVAGE = Path(__file__).resolve().parents[2] / "store/salvage.py"


class MissingMessages(BrokerTest):
    def setUp(self) -> None:
        self.broker = self.start_broker("--status-interval", "1", memory=MIB)

    def delete(self, queue: str, numbers: range) -> list[tuple[int, bytes]]:
        """Deletes rows from a queue that still has its first message, and returns them."""
        with database_of(self.broker) as database:
            oldest = "SELECT min(id) FROM messages JOIN queues ON id >> 45 = number WHERE name = ?"
            [first] = database.execute(oldest, [queue]).fetchone()
            rows, bounds = "FROM messages WHERE id BETWEEN ? AND ?", (first + numbers[0], first + numbers[-1])
            deleted = database.execute(f"SELECT * {rows}", bounds).fetchall()
            database.execute(f"DELETE {rows}", bounds)
        return deleted

    def stop_queue(self, queue: str, gap: range = GAP) -> tuple[Client, list[tuple[int, bytes]]]:
        """Returns a consumer that waits at the gap, and the deleted rows."""
        self.broker.connect().publish(queue, range(COUNT), SIZE, window=500)
        rows = self.delete(queue, gap)
        consumer = self.broker.connect().subscribe(queue)
        self.assert_numbers(consumer.consume(gap.start), range(gap.start))
        self.broker.wait_for_log(
            f'queue "{queue}" has stopped, because the store lacks {len(gap)} message(s) with IDs from {rows[0][0]} '
            f"to {rows[-1][0]}; restore their rows, or send SIGUSR1"
        )
        return consumer, rows

    def skip(self, queue: str, count: int = len(GAP)) -> None:
        self.broker.process.send_signal(signal.SIGUSR1)
        self.broker.wait_for_log(f'skipped {count} missing message(s) of queue "{queue}"')

    def assert_counts_only_a_new_backlog(self) -> None:
        """An empty store would hide totals that are too low, because the broker never reports less than 0."""
        self.broker.connect().publish(new_queue(), range(7), MIB)
        self.broker.wait_for_log("backlog 7 (7.0 MiB)")
        self.broker.kill()
        with database_of(self.broker) as database:
            saved = database.execute("SELECT inserts - deletes, disk_bytes FROM totals").fetchone()
            actual = database.execute("SELECT count(*), sum(length(content) + 16) FROM messages").fetchone()
        self.assertEqual(saved, actual)

    def test_each_stopped_queue_is_logged_once_while_the_others_are_served(self) -> None:
        start, queues, healthy = time.monotonic(), [new_queue(), new_queue()], new_queue()
        consumers = [self.stop_queue(queue)[0] for queue in queues]
        self.broker.connect().publish(healthy, range(COUNT), SIZE, window=500)
        self.assert_numbers(self.broker.drain(healthy), range(COUNT))
        for consumer in consumers:
            self.assertIsNone(consumer.unexpected_frame())
        warnings = self.broker.stderr.count(f'"{queues[0]}" has stopped')
        self.assertLessEqual(warnings, 1 + (time.monotonic() - start) // 10)

    def test_restored_rows_are_delivered_and_a_late_signal_skips_nothing(self) -> None:
        consumer, rows = self.stop_queue(new_queue())
        with database_of(self.broker) as database:
            database.executescript("BEGIN IMMEDIATE")
            database.executemany("INSERT INTO messages VALUES (?, ?)", rows)
            database.commit()
        self.assert_numbers(consumer.consume(COUNT - GAP.start), range(GAP.start, COUNT))
        self.broker.process.send_signal(signal.SIGUSR1)
        self.broker.wait_for_log("recounted the store")
        self.broker.stop()
        self.assertNotIn("skipped", self.broker.stderr)

    def test_a_skip_resumes_the_queue_and_leaks_no_disk_quota(self) -> None:
        for gap in range(1500, 1900), range(1500, COUNT):
            consumer, _ = self.stop_queue(queue := new_queue(), gap)
            self.skip(queue, len(gap))
            self.assert_numbers(consumer.consume(COUNT - gap.stop), range(gap.stop, COUNT))
            consumer.disconnect()
            self.assertEqual(self.broker.drain(queue), [])
        self.assert_counts_only_a_new_backlog()

    def test_a_skip_during_a_write_outage_survives_a_crash(self) -> None:
        consumer, _ = self.stop_queue(queue := new_queue())
        consumer.disconnect()
        with hung_writes(self.broker):
            self.broker.process.send_signal(signal.SIGUSR1)
            self.broker.wait_for_log("a write has failed")
        self.broker.wait_for_log(f'skipped {len(GAP)} missing message(s) of queue "{queue}"')
        self.broker.kill()
        self.broker.start()
        self.assert_numbers(self.broker.drain(queue), range(GAP.stop, COUNT))
        self.assert_counts_only_a_new_backlog()

    def test_a_queue_can_be_skipped_and_drained_while_an_insert_keeps_failing(self) -> None:
        """A stopped queue may be what fills the disk."""
        consumer, _ = self.stop_queue(queue := new_queue())
        consumer.disconnect()
        with database_of(self.broker) as database:
            # Nothing is written while the broker is idle, so this checkpoint cannot race with a commit.
            self.assertEqual(database.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()[0], 0)
        resource.prlimit(self.broker.process.pid, resource.RLIMIT_FSIZE, (MIB, resource.RLIM_INFINITY))
        producer = self.broker.connect()
        producer.write(send_frame(new_queue(), 0, MIB))
        producer.flush()
        self.broker.wait_for_log("a write has failed")
        self.skip(queue)
        self.assertEqual(self.broker.connect().subscribe(queue).consume(1), [GAP.stop])

    def test_a_lost_row_whose_message_is_in_flight_is_not_released_twice(self) -> None:
        worker = self.broker.connect().publish(jobs := new_queue(), range(2), MIB // 4).subscribe(jobs)
        held = [worker.receive(), worker.receive()]
        self.delete(jobs, range(2))
        consumer, _ = self.stop_queue(queue := new_queue())
        self.skip(queue)
        consumer.consume(COUNT - GAP.stop)
        consumer.disconnect()
        for message in held:
            worker.ack(message)
        worker.disconnect()
        self.assert_counts_only_a_new_backlog()

    def test_the_signal_releases_the_quota_of_rows_that_a_restart_has_passed(self) -> None:
        self.stop_queue(queue := new_queue())[0].disconnect()
        self.broker.kill()
        self.broker.start()
        self.assert_numbers(self.broker.drain(queue), range(GAP.stop, COUNT))
        self.broker.process.send_signal(signal.SIGUSR1)
        self.broker.wait_for_log(f"recounted the store, and corrected the backlog by -{len(GAP)} message(s)")
        self.assert_counts_only_a_new_backlog()

    def test_a_salvaged_store_with_gaps_stops_no_queue(self) -> None:
        self.broker.connect().publish(queue := new_queue(), range(COUNT), SIZE, window=500)
        self.broker.stop()
        self.delete(queue, GAP)
        corrupt = self.broker.data.rename(self.broker.data.with_name("corrupt"))
        salvage = subprocess.run([sys.executable, SALVAGE, corrupt, self.broker.data], capture_output=True)
        self.assertEqual(salvage.returncode, 3, "the status for lost messages")
        self.broker.start()
        expected = [*range(GAP.start), *range(GAP.stop, COUNT)]
        self.assert_numbers(self.broker.drain(queue), expected)
        self.assertNotIn("has stopped", self.broker.stderr)
