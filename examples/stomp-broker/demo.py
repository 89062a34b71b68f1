#!/usr/bin/env python3
"""Shows the broker paging: demo.py BROKER. `make demo-stomp` builds the broker and installs stomp.py. Requires Linux.

It builds a backlog of 25 times the memory limit, kills the broker, and drains the backlog beside hung consumers.
"""

import contextlib
import itertools
import logging
import queue
import re
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import stomp  # type: ignore

MEMORY_MIB = 8
MESSAGE_BYTES = 4000
BACKLOG_MESSAGES = 50_000
HUNG_CONSUMERS = 20
HUNG_BACKLOG_MESSAGES = 250
PREFETCH = 100
MAX_UNCONFIRMED = 500
# Seconds without a frame after which the demo gives up.
TIMEOUT = 30

ORDERS = "/queue/orders"
HUNG_QUEUES = [f"/queue/hung-{index}" for index in range(HUNG_CONSUMERS)]


class Failure(Exception):
    """The broker has not done what it promises."""


class Broker:
    """A broker process on a port that the kernel chooses. Its log is copied to standard output."""

    def __init__(self, executable: str, data: str, cleanup: contextlib.ExitStack) -> None:
        command = [executable, "--listen", "127.0.0.1:0", "--data", data]
        command += ["--memory-limit", f"{MEMORY_MIB}MiB", "--status-interval", "1"]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        cleanup.callback(self.process.wait)
        cleanup.callback(self.process.kill)
        self.log: list[str] = []
        for line in self._lines():
            if address := re.match(r"listening on 127.0.0.1:(\d+)", line):
                self.port = int(address[1])
                break
        else:
            raise Failure("the broker did not start")
        self._logger = threading.Thread(target=lambda: self.log.extend(self._lines()), daemon=True)
        self._logger.start()

    def _lines(self) -> Iterator[str]:
        assert self.process.stdout
        for line in self.process.stdout:
            with contextlib.suppress(BrokenPipeError):  # the main thread reports that
                print(f"    {line}", end="", flush=True)
            yield line

    def stop(self, how: signal.Signals) -> float:
        """Returns the peak RSS in MiB."""
        peak = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{self.process.pid}/status").read_text())
        if not peak:
            raise Failure("the broker has exited")
        self.process.send_signal(how)
        self._logger.join(TIMEOUT)
        self.process.wait(TIMEOUT)
        return int(peak[1]) / 1024


class Client:
    """A stomp.py connection whose frames can be awaited."""

    def __init__(self, broker: Broker) -> None:
        self.frames: queue.Queue[Any] = queue.Queue()
        listener = stomp.ConnectionListener()
        listener.on_connected = listener.on_receipt = listener.on_message = listener.on_error = self.frames.put
        listener.on_disconnected = lambda: self.frames.put(None)
        self.stomp = stomp.Connection12([("127.0.0.1", broker.port)])
        self.stomp.set_listener("", listener)
        self.stomp.connect()
        self.next_frame()

    def next_frame(self) -> Any:
        try:
            frame = self.frames.get(timeout=TIMEOUT)
        except queue.Empty:
            raise Failure(f"the broker has sent nothing for {TIMEOUT} seconds") from None
        if frame is None or frame.cmd == "ERROR":
            raise Failure(frame.headers["message"] if frame else "the broker has closed the connection")
        return frame

    def publish(self, destination: str, count: int) -> None:
        """Publishes numbered messages until `count` of them are confirmed. Later ones are then still in flight."""
        for number in itertools.count():
            self.stomp.send(destination, body_of(number), headers={"receipt": str(number)})
            if number >= MAX_UNCONFIRMED and int(self.next_frame().headers["receipt-id"]) == count - 1:
                return

    def subscribe(self, destination: str) -> None:
        self.stomp.subscribe(destination, id="0", ack="client-individual", headers={"prefetch-count": PREFETCH})


def body_of(number: int) -> str:
    return f"order {number}".ljust(MESSAGE_BYTES, ".")


def run(executable: str, cleanup: contextlib.ExitStack) -> None:
    data = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="stomp-demo-"))
    megabytes = BACKLOG_MESSAGES * MESSAGE_BYTES // 10**6

    print(f"1. Publishing {megabytes} MB without a consumer, to a broker with {MEMORY_MIB} MiB of memory")
    broker = Broker(executable, data, cleanup)
    producer = Client(broker)
    for destination, number in itertools.product(HUNG_QUEUES, range(HUNG_BACKLOG_MESSAGES)):
        producer.stomp.send(destination, body_of(number))
    producer.publish(ORDERS, BACKLOG_MESSAGES)
    peak_while_publishing = broker.stop(signal.SIGKILL)
    confirmed = BACKLOG_MESSAGES
    while producer.frames.get(timeout=TIMEOUT):  # the receipts that arrived before the kill
        confirmed += 1

    print(f"2. Killed it with SIGKILL while publishing, after {confirmed:,} confirms. Restarting")
    broker = Broker(executable, data, cleanup)

    print(f"3. Attaching {HUNG_CONSUMERS} consumers to other backlogs. Each takes {PREFETCH} messages, and then hangs")
    hung = [Client(broker) for _ in HUNG_QUEUES]
    for client, destination in zip(hung, HUNG_QUEUES):
        client.subscribe(destination)
        for _ in range(PREFETCH):
            client.next_frame()

    print("4. Draining the backlog beside them")
    consumer = Client(broker)
    consumer.subscribe(ORDERS)
    for number in range(confirmed):
        message = consumer.next_frame()
        if message.body != body_of(number):
            raise Failure(f"expected order {number}, but received {message.body.rstrip('.')!r}")
        consumer.stomp.ack(message.headers["ack"])
    consumer.stomp.send_frame("DISCONNECT", {"receipt": "done"})
    while consumer.next_frame().cmd != "RECEIPT":
        pass  # an order that was stored, but not confirmed before the kill
    peak_while_draining = broker.stop(signal.SIGTERM)

    intervals = re.findall(r"(\d+) store reads, ([\d.]+) messages per read", "".join(broker.log))
    reads = sum(int(count) for count, _ in intervals)
    loaded = sum(int(count) * float(size) for count, size in intervals)
    print(f"\nAll {confirmed:,} confirmed messages arrived, in order.")
    print(f"Peak RSS: {peak_while_publishing:.0f} MiB while publishing, {peak_while_draining:.0f} MiB while draining.")
    print(f"Messages per read: {loaded / reads:.0f}, in {reads} store reads, including those for the hung consumers.")


def main() -> int:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    logging.getLogger("stomp.py").setLevel(logging.CRITICAL)  # it would report the kill
    stop_signals = signal.SIGINT, signal.SIGTERM, signal.SIGHUP

    def ignore_signals(*_: object) -> None:
        """A second Ctrl-C must not interrupt the cleanup."""
        for number in stop_signals:
            signal.signal(number, signal.SIG_IGN)

    def interrupt(*_: object) -> None:
        ignore_signals()
        raise KeyboardInterrupt

    for number in stop_signals:
        signal.signal(number, interrupt)
    try:
        with contextlib.ExitStack() as cleanup:
            try:
                run(sys.argv[1], cleanup)
            finally:
                ignore_signals()
    except KeyboardInterrupt:
        print("\nInterrupted. The broker is stopped, and its data removed.")
        return 130
    except (Failure, OSError, stomp.exception.StompException) as error:
        print(f"The demo has failed: {str(error) or type(error).__name__}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
