"""Starts, stops and measures the broker process, and provides the base class of the tests. Requires Linux.

The environment variable STOMP_BROKER names the executable. It is started as

    BROKER --listen 127.0.0.1:PORT --data DIRECTORY --memory-limit BYTES --disk-limit BYTES

and must print a line containing "listening" to standard output once it accepts connections. Clients connect without
a login. Destinations have the form /queue/NAME, and the broker creates a queue when it is first used.
When the store is full, the broker must write "producers are paused until" to standard error.
"""

import contextlib
import itertools
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest
from collections.abc import Sequence
from pathlib import Path
from types import FrameType
from typing import IO, Any

from client import KIB, MIB, TIMEOUT, Client, in_background, new_queue, number_of

# Seconds after which a test counts as hung. This is far longer than any test needs, even on a busy machine.
TEST_TIMEOUT = 120
# Seconds within which the broker promises to exit after SIGTERM.
SHUTDOWN_LIMIT = 5

_DEFAULT_PORT = 61613
_END_MARKER = 10**12


def free_port() -> int:
    """Returns an unused port. It is never the default STOMP port, which may belong to a real broker."""
    while True:
        with socket.create_server(("127.0.0.1", 0)) as probe:
            port: int = probe.getsockname()[1]
        if port != _DEFAULT_PORT:
            return port


def _discard(output: IO[bytes]) -> None:
    with output:
        output.read()


def _announces_listening(output: IO[bytes]) -> bool:
    """Reads standard output until the broker is ready, and then discards the rest so that the pipe never fills."""
    found = any(b"listening" in line for line in output)
    in_background(_discard, output)
    return found


class Broker:
    """A broker with a temporary data directory, which is kept across restarts and removed by close()."""

    # These attributes are set by start().
    process: subprocess.Popen[bytes]
    port: int

    def __init__(self, *arguments: str, memory: int = 8 * MIB, disk: int = 1024 * MIB) -> None:
        """Prepares a broker without starting it. The arguments are appended to its command line."""
        if "STOMP_BROKER" not in os.environ:
            raise RuntimeError("STOMP_BROKER must name the broker executable; run.sh sets it")
        self.executable = os.environ["STOMP_BROKER"]
        self.arguments = list(arguments)
        # A command that runs the broker, such as nsenter.
        self.launcher: list[str] = []
        self.address = "127.0.0.1"
        self.memory = memory
        self.disk = disk
        self._root = tempfile.TemporaryDirectory(prefix="stomp-broker-")
        self.data = Path(self._root.name, "data")
        self.data.mkdir()
        # The log is outside the data directory, so that it does not count towards the disk usage.
        self._log = Path(self._root.name, "stderr")
        self._log.touch()
        self._final_stderr: str | None = None
        self._empty_rss: int | None = None
        self._clients: list[Client] = []

    @property
    def stderr(self) -> str:
        """Everything that the broker has written to standard error, across restarts. Still available after close()."""
        return self._log.read_text(errors="replace") if self._final_stderr is None else self._final_stderr

    def start(self) -> None:
        """Starts or restarts the broker on a new port, and waits until it accepts connections."""
        self.port = free_port()
        command = [*self.launcher, self.executable, "--listen", f"{self.address}:{self.port}", "--data", str(self.data)]
        command += ["--memory-limit", str(self.memory), "--disk-limit", str(self.disk), *self.arguments]
        with self._log.open("ab") as log:
            # The broker inherits Python's ignored SIGXFSZ and SIGPIPE. A write beyond a file size limit therefore
            # fails with an error instead of killing the process.
            self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, restore_signals=False)
        assert self.process.stdout is not None
        if not in_background(_announces_listening, self.process.stdout).result(TIMEOUT):
            raise AssertionError(f"the broker exited with status {self.process.wait(TIMEOUT)} before listening")
        if self._empty_rss is None:
            self._empty_rss = self.status("VmRSS")

    def kill(self) -> None:
        """Simulates a crash with SIGKILL."""
        self.process.kill()
        self.process.wait()

    def stop(self) -> None:
        """Sends SIGTERM, and fails unless the broker exits with status 0 within SHUTDOWN_LIMIT."""
        self.process.terminate()
        try:
            status = self.process.wait(SHUTDOWN_LIMIT)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"the broker is still running {SHUTDOWN_LIMIT} s after SIGTERM") from None
        if status != 0:
            raise AssertionError(f"the broker exited with status {status} instead of 0 after SIGTERM")

    def close(self) -> None:
        """Kills the broker, closes its clients and removes its files."""
        if hasattr(self, "process"):
            self.kill()
        for client in self._clients:
            client.close()
        self._final_stderr = self.stderr
        self._root.cleanup()

    def connect(self, *, handshake: bool = True, version: str = "1.2") -> Client:
        """Returns a new client. Without the handshake, it has not sent CONNECT."""
        client = Client(self.port)
        self._clients.append(client)
        if handshake:
            client.handshake(version)
        return client

    def drain(self, queue: str, expected: int = 0) -> list[int]:
        """Consumes the whole queue and returns the message numbers.

        It finds the end of the queue by publishing a marker. It first consumes `expected` messages, which makes room
        for the marker in a full store, or waits for messages that are being requeued.
        """
        consumer = self.connect().subscribe(queue)
        numbers = consumer.consume(expected)
        self.connect().publish(queue, [_END_MARKER]).disconnect()
        while True:
            message = consumer.receive()
            consumer.ack(message)
            if number_of(message) == _END_MARKER:
                consumer.disconnect()
                return numbers
            numbers.append(number_of(message))

    def status(self, field: str) -> int:
        """Returns a memory size from /proc/PID/status, such as VmRSS, in bytes."""
        for line in Path(f"/proc/{self.process.pid}/status").read_text().splitlines():
            if line.startswith(f"{field}:"):
                return int(line.split()[1]) * KIB
        raise AssertionError(f"the broker has no {field}; its exit status is {self.process.poll()}")

    def memory_growth(self) -> int:
        """Returns the peak RSS of the current process minus the RSS right after the first start, in bytes."""
        assert self._empty_rss is not None, "the broker has not been started"
        return self.status("VmHWM") - self._empty_rss

    def wait_for_log(self, text: str) -> None:
        """Waits until the broker has written the text to standard error."""
        deadline = time.monotonic() + TIMEOUT
        while text not in self.stderr:
            if time.monotonic() > deadline:
                raise AssertionError(f"the broker has not logged {text!r}")
            time.sleep(0.01)

    def has_been_full(self) -> bool:
        """Returns whether the broker has ever logged that a full store pauses its producers."""
        return "producers are paused until" in self.stderr

    def disk_usage(self) -> int:
        """Returns the bytes allocated to the files in the data directory."""
        used = 0
        for directory, _, names in os.walk(self.data):
            for name in names:
                with contextlib.suppress(FileNotFoundError):  # The running broker may delete files.
                    used += Path(directory, name).stat().st_blocks * 512
        return used


def _time_out(_signal: int, _frame: FrameType | None) -> None:
    # This must not be a TimeoutError, which the client treats as backpressure.
    raise AssertionError(f"the test did not finish within {TEST_TIMEOUT} s")


class BrokerTest(unittest.TestCase):
    """Gives each test a timeout, cleans up its brokers, and prints their standard error if it fails."""

    def run(self, result: unittest.TestResult | None = None) -> unittest.TestResult | None:
        result = self.defaultTestResult() if result is None else result
        problems_before = len(result.failures) + len(result.errors)
        self._brokers: list[Broker] = []
        previous_handler = signal.signal(signal.SIGALRM, _time_out)
        # The timer repeats, because a test continues after a failed subtest and could hang again.
        signal.setitimer(signal.ITIMER_REAL, TEST_TIMEOUT, 5)
        try:
            super().run(result)
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)
            signal.signal(signal.SIGALRM, previous_handler)
        if len(result.failures) + len(result.errors) > problems_before:
            for broker in self._brokers:
                print(f"\nThe broker's standard error in {self.id()}:\n{broker.stderr or '(empty)'}", file=sys.stderr)
        return result

    def subTest(self, *message: Any, **parameters: Any) -> contextlib.AbstractContextManager[None]:
        """Restarts the timeout, because a test with hundreds of subtests can take longer without hanging."""
        signal.setitimer(signal.ITIMER_REAL, TEST_TIMEOUT, 5)
        return super().subTest(*message, **parameters)

    def new_broker(self, *arguments: str, memory: int = 8 * MIB, disk: int = 1024 * MIB) -> Broker:
        """Returns a broker that has not been started, and that is closed when the test ends."""
        broker = Broker(*arguments, memory=memory, disk=disk)
        self._brokers.append(broker)
        self.addCleanup(broker.close)
        return broker

    def start_broker(self, *arguments: str, memory: int = 8 * MIB, disk: int = 1024 * MIB) -> Broker:
        """Returns a running broker that is closed when the test ends."""
        broker = self.new_broker(*arguments, memory=memory, disk=disk)
        broker.start()
        return broker

    def start_on_small_disk(self, disk: int = 40 * MIB) -> Broker:
        """Mounts 16 MiB over the data directory, in a private namespace that disappears with the test."""
        broker = self.new_broker(disk=disk)
        script = 'mount -t tmpfs -o size=16m disk "$0" && echo mounted && exec cat'
        command = ["unshare", "--map-root-user", "--mount", "sh", "-c", script, str(broker.data)]
        holder = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.addCleanup(holder.communicate)
        if not (holder.stdout and holder.stdout.readline()):
            self.skipTest("this machine does not allow user namespaces")
        broker.launcher = ["nsenter", "--target", str(holder.pid), "--user", "--mount", "--preserve-credentials"]
        broker.start()
        return broker

    def fill(self, broker: Broker, queue: str, size: int) -> tuple[Client, int]:
        """Publishes until the store is full. Returns the producer and the number of confirmed messages.

        After a slow commit, the store can hold up to 20 more messages, whose receipts had not arrived yet.
        """
        producer = broker.connect()
        least, most = -(-broker.disk // (4 * size)), 2 * broker.disk // size
        # The broker can log the pause before it has committed what it accepted. So wait for every receipt until the
        # guaranteed capacity has been reached, or a slow commit could fail the test.
        count = producer.publish_until_stopped(queue, 0, least, size=size, window=20)
        self.assertGreaterEqual(count * size, broker.disk / 4, "the store holds less than a quarter of the disk limit")
        count = producer.publish_until_stopped(queue, least, most, size=size, window=20, is_paused=broker.has_been_full)
        self.assertLess(count, most, "the disk limit did not stop the producer")
        self.assert_disk_bounded(broker)
        return producer, count

    def assert_numbers(self, actual: Sequence[int], expected: Sequence[int], what: str = "the messages") -> None:
        """Compares long sequences and shows the first difference, where assertEqual would spend minutes on a diff."""
        for index, (got, wanted) in enumerate(itertools.zip_longest(actual, expected)):
            if got != wanted:
                self.fail(
                    f"{what}: from index {index}, got {list(actual[index : index + 10])} instead of "
                    f"{list(expected[index : index + 10])} ({len(actual)} in total, {len(expected)} expected)"
                )

    def assert_memory_bounded(self, broker: Broker, allowance: int = 0) -> None:
        bound = 2 * broker.memory + 16 * MIB + allowance
        self.assertLessEqual(broker.memory_growth(), bound, "the growth of the peak RSS, in bytes")

    def assert_disk_bounded(self, broker: Broker, ids: int = 0) -> None:
        bound = 2 * broker.disk + 8 * MIB + 33 * ids
        self.assertLessEqual(broker.disk_usage(), bound, "the size of the data directory, in bytes")


class ProtocolTest(BrokerTest):
    """Gives each test a running broker whose limits it will not reach, and a queue."""

    def setUp(self) -> None:
        self.broker = self.start_broker(memory=64 * MIB)
        self.queue = new_queue()
