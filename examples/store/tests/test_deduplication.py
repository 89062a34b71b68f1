"""Both reference brokers tell new messages from retries, also after a crash, a deletion or a wrong wall clock.

Steps 3 and 4 of "Test your deduplication" in docs/history.md are here. The others need each broker's own faults and
settings, so they are among its own tests.
"""

import contextlib
import itertools
import os
import sqlite3
import subprocess
import tempfile
import time
from pathlib import Path

from brokers import KINDS, StoreBroker, StoreTest
from client import TIMEOUT, send_frame

QUEUE, OTHER = "/queue/orders", "/queue/other"
WINDOW, MONTH = 300, 30 * 86_400

# Puts the wall clock ahead by the modification time of the file AHEAD, which a test can change atomically.
WRONG_CLOCK = """
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *time) {
    struct stat ahead;
    const int status = syscall(SYS_clock_gettime, clock, time);
    if (clock == CLOCK_REALTIME && stat(getenv("AHEAD"), &ahead) == 0) time->tv_sec += ahead.st_mtime;
    return status;
}
"""


def connect(broker: StoreBroker) -> contextlib.closing[sqlite3.Connection]:
    return contextlib.closing(sqlite3.connect(broker.database, timeout=TIMEOUT, isolation_level=None))


def restart(broker: StoreBroker) -> None:
    broker.kill()
    broker.start()


class Retries(StoreTest):
    def test_different_messages_with_similar_ids_are_all_stored_once(self) -> None:
        messages = [("1", "a"), ("12", "a"), ("1", ""), ("1", ""), ("1", "23"), ("12", "3")]
        messages += [("1", "x" * 199 + "1"), ("1", "x" * 199 + "2")]
        for kind in KINDS:
            broker = self.new_store_broker(kind)
            broker.start()
            client = broker.connect()
            sends = list(enumerate(messages))
            for number, (queue, name) in sends + [send for send in sends if send[1][1]]:
                body = b"%d " % number
                headers = {"destination": f"/queue/{queue}", "deduplication-id": name, "content-length": len(body)}
                client.call("SEND", headers, body)
            self.assertEqual([broker.drain("/queue/1"), broker.drain("/queue/12")], [[0, 2, 3, 4, 6, 7], [1, 5]], kind)

    def test_a_crash_during_a_write_keeps_only_the_ids_of_stored_messages(self) -> None:
        for kind in KINDS:
            broker = self.new_store_broker(kind)
            broker.start()
            client = broker.connect().publish(QUEUE, [1], with_id=True)
            self.assertEqual(broker.drain(QUEUE), [1], kind)
            with connect(broker) as database:
                database.execute("BEGIN IMMEDIATE")
                client.write(send_frame(QUEUE, 2, with_id=True))
                client.flush()
                broker.wait_for_log("database is locked")
                broker.kill()
            broker.start()
            broker.connect().publish(QUEUE, [2, 1, 2], with_id=True)
            self.assertEqual(broker.drain(QUEUE), [2], kind)

    def test_a_recreated_queue_of_the_cpp_broker_accepts_its_old_ids_once(self) -> None:
        broker = self.new_store_broker("CPP_BROKER")
        broker.start()
        broker.connect().publish(QUEUE, [1], with_id=True)
        for restarts in False, True:
            broker.connect().call("DELETE", {"destination": QUEUE})
            if restarts:
                restart(broker)
            broker.connect().publish(QUEUE, [1], with_id=True)
            restart(broker)
            broker.connect().publish(QUEUE, [1], with_id=True)
            self.assertEqual(broker.drain(QUEUE), [1], f"{restarts=}")


class WrongClock(StoreTest):
    def setUp(self) -> None:
        super().setUp()
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.ahead, self.library = Path(directory.name, "ahead"), Path(directory.name, "clock.so")
        self.ahead.touch()
        subprocess.run(["gcc", "-shared", "-fPIC", "-xc", "-", "-o", self.library], input=WRONG_CLOCK.encode(), check=True)

    def set_ahead(self, seconds: int) -> None:
        os.utime(self.ahead, (seconds, seconds))

    def publish_in_the_future(self, kind: str) -> StoreBroker:
        """Stores and consumes the IDs 0 to 9 while the clock is a month ahead, and leaves the clock there."""
        broker = self.new_store_broker(kind)
        broker.environment |= {"LD_PRELOAD": str(self.library), "AHEAD": str(self.ahead)}
        self.set_ahead(MONTH)
        broker.start()
        broker.connect().publish(QUEUE, range(10), with_id=True, window=1)
        self.assertEqual(broker.drain(QUEUE), list(range(10)))
        self.assertEqual(self.future_rows(broker), 10)
        return broker

    def future_rows(self, broker: StoreBroker) -> int:
        with connect(broker) as database:
            return len(database.execute("SELECT 1 FROM keys WHERE time > ?", [time.time_ns() + MONTH * 10**8]).fetchall())

    def accepted_after_restart(self, broker: StoreBroker, seconds_ahead: int, numbers: range = range(10)) -> list[int]:
        broker.kill()
        self.set_ahead(seconds_ahead)
        broker.start()
        broker.connect().publish(QUEUE, numbers, with_id=True, window=1)
        return broker.drain(QUEUE)

    def assert_idle_correction(self, broker: StoreBroker) -> None:
        self.set_ahead(0)
        deadline = time.monotonic() + TIMEOUT
        while self.future_rows(broker) == 10 and time.monotonic() < deadline:
            time.sleep(0.01)
        self.assertEqual(self.accepted_after_restart(broker, 2 * WINDOW), list(range(10)), broker.kind)

    def test_ids_expire_if_the_clock_is_corrected_under_load(self) -> None:
        for kind, with_id in itertools.product(KINDS, (False, True)):
            broker = self.publish_in_the_future(kind)
            self.set_ahead(0)
            broker.connect().publish(OTHER, [0], with_id=with_id)
            self.assertEqual(self.accepted_after_restart(broker, 2 * WINDOW), list(range(10)), kind)

    def test_a_correction_neither_rewrites_the_whole_key_log_nor_stops_its_cleanup(self) -> None:
        for kind in KINDS:
            broker = self.publish_in_the_future(kind)
            self.set_ahead(0)
            client = broker.connect().publish(OTHER, range(5), with_id=True, window=1)
            self.assertGreaterEqual(self.future_rows(broker), 9, "that could fail forever on a nearly full disk")
            self.set_ahead(2 * WINDOW)
            client.publish(OTHER, range(5, 8), with_id=True, window=1)
            self.assertEqual(self.future_rows(broker), 0, kind)

    def test_the_cleanup_keeps_the_ids_of_the_last_window(self) -> None:
        for kind in KINDS:
            broker = self.publish_in_the_future(kind)
            for numbers, seconds in (range(5), MONTH + WINDOW * 3 // 2), (range(5, 10), MONTH + WINDOW * 9 // 4):
                self.assertEqual(self.accepted_after_restart(broker, seconds, numbers), list(numbers), kind)
            self.assertEqual(self.accepted_after_restart(broker, MONTH + WINDOW * 9 // 4), [], kind)

    def test_a_clock_that_starts_in_1970_changes_no_saved_time(self) -> None:
        """SQLite would have to move the row, which fails on a full disk, and with it the deletes in that commit."""
        for kind in KINDS:
            broker = self.publish_in_the_future(kind)
            self.assertEqual(self.accepted_after_restart(broker, 1000 - int(time.time())), [], kind)
            self.assertEqual(self.future_rows(broker), 10, kind)
            self.assert_idle_correction(broker)

    def test_a_failed_commit_before_the_clock_is_set_expires_no_id(self) -> None:
        for kind in KINDS:
            broker = self.publish_in_the_future(kind)
            self.assertEqual(self.accepted_after_restart(broker, 1000 - int(time.time())), [], kind)
            client = broker.connect()
            with connect(broker) as database:
                database.execute("BEGIN IMMEDIATE")
                client.write(send_frame(OTHER, 0, with_id=True))
                client.flush()
                broker.wait_for_log("database is locked")
                self.set_ahead(MONTH)
            client.expect("RECEIPT")
            self.assertEqual(self.accepted_after_restart(broker, MONTH), [], kind)

    def test_ids_expire_if_the_clock_is_corrected_while_the_broker_is_idle(self) -> None:
        for kind in KINDS:
            self.assert_idle_correction(self.publish_in_the_future(kind))

    def test_retries_are_recognized_for_one_window_if_the_clock_is_corrected_during_a_restart(self) -> None:
        for kind in KINDS:
            broker = self.publish_in_the_future(kind)
            for seconds_later, accepted in (0, 0), (WINDOW // 2, 0), (WINDOW + 1, 10):
                self.assertEqual(self.accepted_after_restart(broker, seconds_later), list(range(accepted)), kind)
