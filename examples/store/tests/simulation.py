"""Runs a broker on the disk model, and judges it only by what its clients have seen.

A message is promised once it has been confirmed or delivered. From then on it must be delivered, in order, until it is
acknowledged, always with the same message ID, and no other message of its queue may get that ID.
"""

import contextlib
import dataclasses
import random
import shutil
import sqlite3
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from brokers import StoreBroker
from client import MIB, TIMEOUT, Client, Closed, Frame, encode, number_of
from disk import Disk

# The STOMP broker then makes a checkpoint after 2 MiB of log, and the C++ broker always does after 16 MiB.
DISK_LIMIT = 32 * MIB
# Producers stay below this, so that they never wait for the disk quota.
MAX_BACKLOG = 6 * MIB


def check(is_true: bool, problem: str) -> None:
    if not is_true:
        raise AssertionError(problem)


@dataclasses.dataclass
class Queue:
    """Its messages are numbered from 0."""

    name: str
    sizes: list[int] = dataclasses.field(default_factory=list)
    promised: int = 0  # how many
    optional: range = range(0)  # those that were not promised when the power failed
    confirmed: int = 0
    acknowledged: set[int] = dataclasses.field(default_factory=set)
    id_of: dict[int, str] = dataclasses.field(default_factory=dict)
    number_with: dict[str, int] = dataclasses.field(default_factory=dict)
    # These two start again with each connection.
    sent: int = 0
    last_delivered: int = -1

    def body(self, number: int) -> bytes:
        # Most of it differs between messages, so that a stale page cannot pass for the right one.
        word = b"%d %s " % (number, self.name.encode())
        return word * (1 + self.sizes[number] // len(word))

    def judge(self, message: Frame) -> int:
        number, id = number_of(message), message.headers["message-id"]
        what = f"message {number} of {self.name}"
        check(number < len(self.sizes) and message.body == self.body(number), f"{what} is corrupt")
        check(number > self.last_delivered, f"{what} came after message {self.last_delivered}")
        lost = set(range(self.last_delivered + 1, min(number, self.promised))) - self.acknowledged
        lost -= set(self.optional)
        check(not lost, f"{len(lost)} confirmed or delivered messages were lost before {what}")
        check(self.id_of.setdefault(number, id) == id, f"{what} was stored twice")
        check(self.number_with.setdefault(id, number) == number, f"{what} has reused the ID {id}")
        self.last_delivered = number
        return number


class Backup:
    """Another process with the database open, as an operator's shell or a backup would have it."""

    def __init__(self, simulation: Simulation, with_faults: bool = False) -> None:
        self._process = subprocess.Popen(
            ["sqlite3", "-batch", "-init", "/dev/null", "-cmd", ".timeout 10000", simulation.broker.database],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            env=simulation.disk.environment(with_faults=with_faults),
            text=True,
        )
        self.is_reading = False
        self.run("SELECT count(*) FROM totals")

    def run(self, sql: str) -> None:
        assert self._process.stdin and self._process.stdout
        print(f"{sql};\n.print done", file=self._process.stdin, flush=True)
        check("done\n" in self._process.stdout, "the sqlite3 shell has exited")

    def set_reading(self, is_reading: bool) -> None:
        """A checkpoint cannot go beyond the snapshot of a read."""
        if is_reading != self.is_reading:
            self.run("BEGIN; SELECT count(*) FROM totals" if is_reading else "ROLLBACK")
        self.is_reading = is_reading

    def close(self) -> None:
        """If this was the last connection, SQLite makes a checkpoint and deletes the log."""
        self._process.communicate(timeout=TIMEOUT)

    def kill(self) -> None:
        self._process.kill()
        self._process.communicate()


class Simulation:
    """Has one connection at a time, which publishes with deduplication IDs and resends what is unconfirmed.

    If there are several queues, the first gets few messages and no consumer until the power has failed. So some rows
    stay on pages that no later write repairs.
    """

    def __init__(self, kind: str, queues: int = 1, seed: int = 0) -> None:
        self.chance = random.Random(seed)
        self.disk = Disk()
        self.broker = StoreBroker(kind, disk=DISK_LIMIT)
        self.broker.data = self.disk.root / "new" / "data"
        self.broker.environment = self.disk.environment()
        self.queues = [Queue(f"/queue/q{index}") for index in range(queues)]
        self._busy_queues = self.queues[1:] or self.queues
        self.backup: Backup | None = None
        self.backlog = 0
        self._client: Client | None = None
        self._is_consuming = self._acknowledges = False

    def close(self) -> None:
        if self.backup:
            self.backup.kill()
        self.broker.close()
        self.disk.close()

    @property
    def is_running(self) -> bool:
        return self._client is not None

    def start(self) -> bool:
        """Returns False if the broker has not started."""
        if not self.broker.try_start():
            return False
        self._is_consuming = self._acknowledges = False
        for queue in self.queues:
            queue.sent, queue.last_delivered = queue.confirmed, -1
        try:
            self._client = self.broker.connect()
        except (Closed, ConnectionError):
            self.broker.process.wait(TIMEOUT)
        return self.is_running

    def subscribe(self, prefetch: int = 100, acknowledges: bool = True) -> None:
        if self._client and not self._is_consuming:
            for queue in self._busy_queues:
                headers = {"id": queue.name, "destination": queue.name, "ack": "client-individual"}
                self._client.write(encode("SUBSCRIBE", {**headers, "prefetch-count": prefetch}))
            self._is_consuming, self._acknowledges = True, acknowledges

    def publish(self, count: int, size: int, window: int = 1, until: Callable[[], bool] = lambda: False) -> None:
        """Resends the unconfirmed messages, adds `count` new ones, and waits for the confirms.

        It returns early if the broker exits, if `until` becomes true, or at MAX_BACKLOG if nobody acknowledges.
        """
        deadline = time.monotonic() + TIMEOUT
        while self._client and not until():
            unconfirmed = sum(queue.sent - queue.confirmed for queue in self.queues)
            queue = next((queue for queue in self.queues if queue.sent < len(queue.sizes)), None)
            may_add = count > 0 and self.backlog < MAX_BACKLOG
            if unconfirmed < window and (queue or may_add):
                if not queue:
                    is_rare = self.chance.random() < 0.1 and sum(self.queues[0].sizes) < MAX_BACKLOG // 2
                    queue, count = self.queues[0] if is_rare else self.chance.choice(self._busy_queues), count - 1
                    self._add(queue, self.chance.randint(size // 2, size))
                self._send(queue, queue.sent)
                queue.sent += 1
            elif unconfirmed == 0 and (count == 0 or not self._acknowledges):
                return
            elif self._receive(0.01):
                deadline = time.monotonic() + TIMEOUT
            else:
                check(time.monotonic() < deadline, "the broker makes no progress")

    def consume_all(self) -> None:
        self.subscribe()
        self.wait_until(lambda: self.backlog == 0)

    def wait_for_exit(self) -> int:
        """Returns the broker's status. Frames that it has sent until then still count."""
        while self._client:
            check(self._receive(TIMEOUT), "the broker has not exited")
        return self.broker.process.wait(TIMEOUT)

    def kill(self) -> None:
        with self.disk.between_calls():
            self.broker.kill()
        self.wait_for_exit()

    def stop(self) -> int:
        self.broker.process.terminate()
        return self.wait_for_exit()

    def lose_power_and_verify(self, surviving_share: float = 0) -> None:
        if self.is_running:
            self.kill()
        if self.backup:
            with self.disk.between_calls():
                self.backup.kill()
            self.backup = None
        self.disk.lose_power(self.chance, surviving_share)
        self._check_integrity()
        for queue in self.queues:
            queue.optional = range(queue.promised, len(queue.sizes))
        del self.broker.environment["LD_PRELOAD"]
        check(self.start(), "the broker does not start after the power loss")
        self._busy_queues = self.queues
        self.subscribe()
        # The first new message shows where each queue ends. A resend before it would hide a loss.
        self._reach_ends()
        for queue in self.queues:
            for number in sorted(queue.id_of)[-5:]:
                self._send(queue, number)  # a duplicate, which must not be delivered
        self._reach_ends()

    def _check_integrity(self) -> None:
        """Opening the files would repair them for the broker, so this uses a copy."""
        if not self.broker.database.exists():
            return
        with tempfile.TemporaryDirectory() as copy:
            shutil.copytree(self.broker.data, copy, dirs_exist_ok=True)
            with contextlib.closing(sqlite3.connect(Path(copy, "queues.db"))) as database:
                database.execute("PRAGMA synchronous = OFF")
                (result,) = database.execute("PRAGMA integrity_check(1)").fetchone()
        check(result == "ok", f"integrity_check has failed: {result}")

    def _reach_ends(self) -> None:
        for queue in self.queues:
            self._send(queue, self._add(queue, 0))
        self.wait_until(lambda: all(queue.last_delivered == len(queue.sizes) - 1 for queue in self.queues))

    def wait_until(self, is_done: Callable[[], bool]) -> None:
        while not is_done():
            check(self.is_running and self._receive(TIMEOUT), "the broker has stopped delivering")

    def _add(self, queue: Queue, size: int) -> int:
        queue.sizes.append(size)
        self.backlog += size + 1
        return len(queue.sizes) - 1

    def _send(self, queue: Queue, number: int) -> None:
        assert self._client
        body, id = queue.body(number), f"{queue.name} {number}"
        headers = {"destination": queue.name, "receipt": id, "deduplication-id": id, "content-length": len(body)}
        self._client.write(encode("SEND", headers, body))

    def _receive(self, timeout: float) -> bool:
        """Returns whether anything has happened."""
        assert self._client
        try:
            frame = self._client.read(timeout)
        except Closed:
            self._client = None
            self.broker.process.wait(TIMEOUT)
            return True
        if frame and frame.command == "RECEIPT":
            name, text = frame.headers["receipt-id"].split()
            queue = self._queue(name)
            queue.promised = max(queue.promised, int(text) + 1)
            queue.confirmed = max(queue.confirmed, int(text) + 1)
        elif frame and frame.command == "MESSAGE":
            queue = self._queue(frame.headers["destination"])
            number = queue.judge(frame)
            queue.promised = max(queue.promised, number + 1)
            if self._acknowledges:
                self._client.ack(frame)
                self.backlog -= 0 if number in queue.acknowledged else queue.sizes[number] + 1
                queue.acknowledged.add(number)
        return frame is not None

    def _queue(self, name: str) -> Queue:
        return next(queue for queue in self.queues if queue.name == name)
