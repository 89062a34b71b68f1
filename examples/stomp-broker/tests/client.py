"""A raw STOMP client, which can also pipeline frames, send malformed ones and stop reading.

Test messages are numbered: a body consists of a decimal number, a space and padding. The same number identifies the
receipt of the SEND, so a test can compare what the broker confirmed with what it delivered.
"""

import collections
import contextlib
import itertools
import re
import select
import socket
import threading
import time
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import Future
from typing import NamedTuple, ParamSpec, TypeVar

KIB = 1 << 10
MIB = 1 << 20
# Seconds to wait for something that must happen. This only turns a hang into a failure.
TIMEOUT = 60.0
# Seconds without a receipt after which publish() checks whether the producer is paused.
_PAUSE = 0.7

_ESCAPES = {"\\": "\\\\", "\n": "\\n", "\r": "\\r", ":": "\\c"}
_UNESCAPES = {escaped: plain for plain, escaped in _ESCAPES.items()}
_END_OF_HEADERS = re.compile(rb"\r?\n\r?\n")
_queue_numbers = itertools.count()

_P = ParamSpec("_P")
_T = TypeVar("_T")


class Frame(NamedTuple):
    command: str
    headers: dict[str, str]
    body: bytes


class Closed(Exception):
    """The broker has sent an ERROR or closed the connection."""


def new_queue() -> str:
    """Returns a destination that this process has not used before."""
    return f"/queue/q{next(_queue_numbers)}"


def escape(text: str) -> str:
    return "".join(_ESCAPES.get(character, character) for character in text)


def unescape(text: str) -> str:
    """Decodes a header name or value. An undefined escape sequence becomes U+FFFD, so that comparisons fail."""
    return re.sub(r"\\.", lambda match: _UNESCAPES.get(match[0], "\ufffd"), text) if "\\" in text else text


def encode(command: str, headers: Mapping[str, object], body: bytes = b"") -> bytes:
    """Encodes a frame exactly as given, without escaping its headers or adding a content-length."""
    lines = "".join(f"{name}:{value}\n" for name, value in headers.items())
    return f"{command}\n{lines}\n".encode() + body + b"\0"


def send_frame(queue: str, number: int, size: int = 16, *, with_id: bool = False, receipt: bool = True) -> bytes:
    """Encodes the SEND of a numbered message with a body of `size` bytes. `with_id` adds a deduplication-id."""
    headers: dict[str, object] = {"destination": queue, "persistent": "true"}
    if receipt:
        headers["receipt"] = number
    if with_id:
        headers["deduplication-id"] = f"{queue}-{number}"
    body = (b"%d " % number).ljust(size, b"x")
    return encode("SEND", {**headers, "content-length": len(body)}, body)


def number_of(message: Frame) -> int:
    return int(message.body[: message.body.index(b" ")])


def in_background(function: Callable[_P, _T], /, *arguments: _P.args, **options: _P.kwargs) -> Future[_T]:
    """Calls the function on a daemon thread, so that a call that hangs cannot keep the test process alive."""
    future: Future[_T] = Future()

    def run() -> None:
        try:
            future.set_result(function(*arguments, **options))
        except Exception as error:
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future


class Client:
    """A connection to a broker on the loopback interface, for use by one thread at a time."""

    def __init__(self, target: int | socket.socket) -> None:
        """Takes the broker's port, or a connected socket."""
        self.socket = socket.create_connection(("127.0.0.1", target), TIMEOUT) if isinstance(target, int) else target
        self.socket.settimeout(TIMEOUT)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.output = bytearray()  # Written, but not yet sent.
        self.confirmed: set[int] = set()  # The message numbers for which publish() has seen a receipt.
        self._has_escapes = True
        self._input = b""
        self._position = 0
        self._messages: collections.deque[Frame] = collections.deque()

    def handshake(self, version: str = "1.2") -> None:
        self.write(encode("CONNECT", {} if version == "1.0" else {"accept-version": version, "host": "/"}))
        chosen = self.expect("CONNECTED").headers.get("version")
        if chosen != version:
            raise AssertionError(f"the broker chose version {chosen!r} instead of {version!r}")
        self._has_escapes = version != "1.0"

    def write(self, data: bytes) -> None:
        """Buffers the bytes. They are sent during the next read() or flush()."""
        self.output += data

    def flush(self) -> None:
        self.socket.sendall(self.output)
        self.output.clear()

    def close(self) -> None:
        """Closes the socket without a DISCONNECT."""
        self.socket.close()

    def disconnect(self) -> None:
        """Sends a DISCONNECT, waits for its receipt and closes the socket."""
        self.call("DISCONNECT", {})
        self.close()

    def read(self, timeout: float = TIMEOUT) -> Frame | None:
        """Returns the next frame, or None after the timeout. Raises Closed at the end of the stream."""
        deadline = time.monotonic() + timeout
        while (frame := self._parse()) is None:
            poll = select.poll()
            poll.register(self.socket, select.POLLIN | (select.POLLOUT if self.output else 0))
            ready = poll.poll(max(0, deadline - time.monotonic()) * 1000)
            if not ready:
                return None
            _, events = ready[0]
            if events & select.POLLOUT:
                try:
                    del self.output[: self.socket.send(self.output)]
                except ConnectionError:
                    # The broker's last frames may still be readable.
                    self.output.clear()
            if events & ~select.POLLOUT:
                try:
                    data = self.socket.recv(256 * KIB)
                except ConnectionError:
                    data = b""
                if not data:
                    raise Closed("the broker has closed the connection")
                self._input, self._position = self._input[self._position :] + data, 0
        return frame

    def _parse(self) -> Frame | None:
        """Removes the next frame from the input buffer, if it is complete."""
        while self._input[self._position : self._position + 1] in (b"\n", b"\r"):
            self._position += 1
        separator = _END_OF_HEADERS.search(self._input, self._position)
        if not separator:
            return None
        command, *lines = self._input[self._position : separator.start()].decode().replace("\r\n", "\n").split("\n")
        headers: dict[str, str] = {}
        for line in lines:
            name, value = line.split(":", 1)
            headers.setdefault(*((unescape(name), unescape(value)) if self._has_escapes else (name, value)))
        length = headers.get("content-length")
        end = separator.end() + int(length) if length else self._input.find(b"\0", separator.end())
        if not 0 <= end < len(self._input):
            return None
        if self._input[end] != 0:
            raise AssertionError(f"a {command} frame does not end after its content-length of {length}")
        self._position = end + 1
        return Frame(command, headers, self._input[separator.end() : end])

    def expect(self, command: str, timeout: float = TIMEOUT) -> Frame:
        """Returns the next frame with this command, and keeps any messages that precede it for receive().

        Raises Closed on an ERROR, and TimeoutError if the broker sends nothing for `timeout` seconds.
        """
        while frame := self.read(timeout):
            if frame.command == command:
                return frame
            if frame.command == "ERROR":
                raise Closed(f"ERROR: {frame.headers.get('message')}")
            if frame.command != "MESSAGE":
                raise AssertionError(f"expected {command}, got {frame.command}")
            self._messages.append(frame)
        raise TimeoutError(f"no {command} within {timeout} s")

    def call(self, command: str, headers: Mapping[str, object], body: bytes = b"") -> None:
        """Sends a frame and waits for its receipt."""
        self.write(encode(command, {**headers, "receipt": "call"}, body))
        receipt = self.expect("RECEIPT").headers.get("receipt-id")
        if receipt != "call":
            raise AssertionError(f"expected the receipt 'call', got {receipt!r}")

    def subscribe(self, queue: str, ack: str = "client-individual", *, prefetch: int = 100, id: str = "0") -> Client:
        limits = {"prefetch-count": prefetch, "activemq.prefetchSize": prefetch}
        self.call("SUBSCRIBE", {"id": id, "destination": queue, "ack": ack, **limits})
        return self

    def receive(self) -> Frame:
        """Returns the next MESSAGE."""
        return self._messages.popleft() if self._messages else self.expect("MESSAGE")

    def unexpected_frame(self) -> Frame | None:
        """Waits briefly for a frame that should not arrive. A slow machine can hide one, but cannot cause one."""
        return self._messages.popleft() if self._messages else self.read(0.2)

    def ack(self, message: Frame, command: str = "ACK") -> None:
        """Buffers an ACK or NACK, like write()."""
        self.write(encode(command, {"id": escape(message.headers["ack"])}))

    def consume(self, count: int) -> list[int]:
        """Receives and acknowledges `count` messages, and returns their numbers."""
        numbers = []
        for _ in range(count):
            message = self.receive()
            self.ack(message)
            numbers.append(number_of(message))
        self.flush()
        return numbers

    def publish(
        self,
        queue: str,
        numbers: Iterable[int],
        size: int = 16,
        *,
        with_id: bool = False,
        window: int = 100,
        is_paused: Callable[[], bool] | None = None,
    ) -> Client:
        """Sends the messages, with at most `window` of them unconfirmed, and waits for all their receipts.

        With `is_paused`, it raises TimeoutError only if the receipts stop and that function confirms the pause.
        """
        remaining, unconfirmed = iter(numbers), 0
        while True:
            for number in itertools.islice(remaining, window - unconfirmed):
                self.write(send_frame(queue, number, size, with_id=with_id))
                unconfirmed += 1
            if unconfirmed == 0:
                return self
            receipt = self._receipt_unless(is_paused) if is_paused else self.expect("RECEIPT")
            self.confirmed.add(int(receipt.headers["receipt-id"]))
            unconfirmed -= 1

    def _receipt_unless(self, is_paused: Callable[[], bool]) -> Frame:
        deadline = time.monotonic() + TIMEOUT
        while time.monotonic() < deadline:
            try:
                return self.expect("RECEIPT", _PAUSE)
            except TimeoutError:
                if is_paused():
                    raise
        raise AssertionError("the receipts have stopped, but the broker has not reported a pause")

    def publish_until_stopped(
        self,
        queue: str,
        first: int = 0,
        end: int | None = None,
        *,
        size: int = 16,
        with_id: bool = False,
        window: int = 100,
        is_paused: Callable[[], bool] | None = None,
    ) -> int:
        """Publishes consecutive numbers until it reaches `end`, the connection closes or a receipt times out.

        Returns the first number that was not confirmed.
        """
        numbers = itertools.count(first) if end is None else range(first, end)
        with contextlib.suppress(Closed, TimeoutError):
            self.publish(queue, numbers, size, with_id=with_id, window=window, is_paused=is_paused)
        return next(number for number in itertools.count(first) if number not in self.confirmed)

    def flood(self, queue: str, size: int) -> None:
        """Publishes as fast as possible, without receipts, until the connection fails."""
        frames = send_frame(queue, 0, size, receipt=False) * max(1, 256 * KIB // size)
        with contextlib.suppress(OSError):
            while True:
                self.socket.sendall(frames)
