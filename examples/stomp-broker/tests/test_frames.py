"""The broker parses and encodes frames as STOMP 1.2 specifies, and rejects those that it cannot process.

It accepts a body of 256 KiB. It answers a malformed frame, a frame of 128 MiB or any use of transactions with an ERROR,
and then closes the connection.
"""

import random
import time

from broker import ProtocolTest
from client import KIB, MIB, Closed, Frame, encode, new_queue, send_frame


class ValidFrames(ProtocolTest):
    def test_headers_reach_the_consumer_unchanged(self) -> None:
        client = self.broker.connect()
        headers = {"destination": self.queue, "content-type": "text/plain", "city": "Köln", "empty": ""}
        client.call("SEND", headers, b"hello")
        message = client.subscribe(self.queue, id="mine").receive()
        self.assertEqual({name: message.headers.get(name) for name in headers}, headers)
        self.assertEqual(message.body, b"hello")
        self.assertEqual(message.headers["subscription"], "mine")
        self.assertNotEqual(message.headers.get("message-id", ""), "", "message-id is missing")
        self.assertNotEqual(message.headers.get("ack", ""), "", "ack is missing")

    def test_crlf_line_endings_and_heart_beats_are_accepted(self) -> None:
        client = self.broker.connect(handshake=False)
        client.write(b"STOMP\r\naccept-version:1.0,1.1,1.2\r\nhost:/\r\nheart-beat:1000,0\r\n\r\n\0\r\n")
        self.assertEqual(client.expect("CONNECTED").headers.get("version"), "1.2")
        client.write(f"\n\r\n\nSEND\r\ndestination:{self.queue}\r\nkey:value\r\n\r\na\r\n\r\nb\0\n\n".encode())
        message = client.subscribe(self.queue).receive()
        self.assertEqual(message.headers.get("key"), "value")
        self.assertEqual(message.body, b"a\r\n\r\nb")

    def test_frames_split_at_every_byte_are_reassembled(self) -> None:
        client = self.broker.connect()
        with_length = send_frame(self.queue, 0, receipt=False)
        without_length = f"\r\nSEND\r\ndestination:{self.queue}\r\n\r\n1 \0".encode()
        for byte in with_length + without_length:
            client.socket.sendall(bytes([byte]))
            time.sleep(0.001)
        self.assertEqual(client.subscribe(self.queue).consume(2), [0, 1])

    def test_escaped_headers_survive_the_round_trip(self) -> None:
        client = self.broker.connect()
        client.write(encode("SEND", {"destination": self.queue, r"a\cb": r"1\n2\r3\c4\\n", "receipt": r"r\c1"}))
        self.assertEqual(client.expect("RECEIPT").headers["receipt-id"], "r:1")
        headers = client.subscribe(self.queue, id=r"s\\1").receive().headers
        self.assertEqual(headers.get("a:b"), "1\n2\r3:4\\n")
        self.assertEqual(headers["subscription"], "s\\1")

    def test_header_values_are_not_trimmed(self) -> None:
        client = self.broker.connect()
        client.call("SEND", {"destination": self.queue, "key": " a "})
        self.assertEqual(client.subscribe(self.queue).receive().headers.get("key"), " a ")

    def test_binary_bodies_are_not_altered(self) -> None:
        client = self.broker.connect()
        bodies = [b"", b"\0", b"\n\n\0SEND\n\n\0", random.Random(1).randbytes(256 * KIB)]
        for body in bodies:
            client.call("SEND", {"destination": self.queue, "content-length": len(body)}, body)
        client.subscribe(self.queue)
        for body in bodies:
            self.assertEqual(client.receive().body, body)

    def test_the_first_value_of_a_repeated_header_wins(self) -> None:
        client = self.broker.connect()
        destinations = f"destination:{self.queue}\ndestination:{new_queue()}"
        client.write(f"SEND\n{destinations}\nkey:1\nkey:2\ncontent-length:2\ncontent-length:1\n\nab\0".encode())
        message = client.subscribe(self.queue).receive()
        self.assertEqual(message.headers.get("key"), "1")
        self.assertEqual(message.body, b"ab")


class RejectedFrames(ProtocolTest):
    def assert_error(self, reply: Frame | None, request: bytes) -> None:
        self.assertEqual(reply.command if reply else None, "ERROR", f"the reply to {request!r}")

    def assert_rejected(self, request: bytes, *, handshake: bool = True) -> None:
        client = self.broker.connect(handshake=handshake)
        client.write(request)
        self.assert_error(client.read(), request)
        with self.assertRaises(Closed, msg=f"the connection stayed open after {request!r}"):
            client.read()

    def test_transactions_are_rejected_instead_of_ignored(self) -> None:
        for command in "BEGIN", "COMMIT", "ABORT", "SEND":
            self.assert_rejected(encode(command, {"transaction": "t", "destination": self.queue}))
        self.assertEqual(self.broker.drain(self.queue), [])

    def test_malformed_frames_close_the_connection_and_store_nothing(self) -> None:
        self.assert_rejected(send_frame(self.queue, 0), handshake=False)
        send = f"SEND\ndestination:{self.queue}\n"
        frames = ["HELLO\n\n", "SEND\n\n", "SUBSCRIBE\nid:0\n\n", "ACK\n\n", f"{send}no colon\n\n"]
        frames += [f"{send}content-length:{length}\n\n1 " for length in ("x", "-1", "1")]
        for frame in frames:
            self.assert_rejected(frame.encode() + b"\0")
        self.assertEqual(self.broker.drain(self.queue), [])

    def test_an_undefined_escape_sequence_is_rejected(self) -> None:
        self.assert_rejected(encode("SEND", {"destination": self.queue, "key": r"a\tb"}))

    def test_oversized_frames_are_rejected_before_they_end(self) -> None:
        send = f"SEND\ndestination:{self.queue}\n".encode()
        # The excess is in a body of declared length, in a body without a length, and in a header.
        for start in send + b"content-length:%d\n\n" % (128 * MIB), send + b"\n", send + b"key:":
            client = self.broker.connect()
            client.write(start)
            reply: Frame | None = None
            for _ in range(128):
                client.write(b"x" * MIB)
                while client.output and not reply:
                    reply = client.read(0.01)
                if reply:
                    break
            self.assert_error(reply or client.read(), start)
            client.close()
        self.assertEqual(self.broker.drain(self.queue), [])
