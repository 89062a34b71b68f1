"""Clients of STOMP 1.0, 1.1 and 1.2 can exchange messages, and no header can break the frame of another version."""

from broker import ProtocolTest
from client import Closed, encode, new_queue, number_of


class Negotiation(ProtocolTest):
    def test_each_connection_gets_the_highest_common_version_and_its_own_session(self) -> None:
        sessions = set()
        for accepted, expected in ("1.0", "1.0"), ("1.1,1.0", "1.1"), ("1.0, 1.2,2.0", "1.2"):
            client = self.broker.connect(handshake=False)
            client.write(encode("CONNECT", {"accept-version": accepted}))
            headers = client.expect("CONNECTED").headers
            self.assertEqual(headers["version"], expected)
            sessions.add(headers["session"])
        self.assertEqual(len(sessions - {"", "0"}), 3, "PHP takes both of these for a missing session")

    def test_an_unknown_version_is_refused_with_the_supported_ones(self) -> None:
        client = self.broker.connect(handshake=False)
        client.write(encode("CONNECT", {"accept-version": "2.0"}))
        self.assertEqual(client.expect("ERROR").headers["version"], "1.0,1.1,1.2")

    def test_the_version_applies_to_frames_that_arrive_together_with_connect(self) -> None:
        client = self.broker.connect(handshake=False)
        client.write(encode("CONNECT", {}) + encode("SEND", {"destination": self.queue, "path": r"C:\tmp"}))
        client.expect("CONNECTED")
        self.assertEqual(self.broker.connect().subscribe(self.queue).receive().headers["path"], r"C:\tmp")


class Stomp10(ProtocolTest):
    def test_a_subscription_needs_no_id_and_acknowledges_by_message_id(self) -> None:
        client = self.broker.connect(version="1.0").publish(self.queue, range(2))
        client.call("SUBSCRIBE", {"destination": self.queue, "ack": "client"})
        first, _ = client.receive(), client.receive()
        self.assertNotIn("subscription", first.headers)
        client.call("ACK", {"message-id": first.headers["message-id"], "id": "other"})
        client.call("UNSUBSCRIBE", {"destination": self.queue})
        self.assertEqual(self.broker.drain(self.queue), [1])

    def test_unsubscribing_from_a_destination_ends_exactly_its_subscriptions(self) -> None:
        client, other = self.broker.connect(version="1.0"), new_queue()
        client.subscribe(self.queue, id="a").subscribe(other, id=self.queue)
        client.call("SUBSCRIBE", {"destination": self.queue})
        client.call("UNSUBSCRIBE", {"destination": self.queue})
        client.publish(self.queue, [0]).publish(other, [1])
        self.assertEqual(number_of(client.receive()), 1)
        self.assertEqual(self.broker.drain(self.queue), [0])

    def test_later_versions_still_require_an_id(self) -> None:
        with self.assertRaisesRegex(Closed, "requires the header id"):
            self.broker.connect(version="1.1").call("SUBSCRIBE", {"destination": self.queue})

    def test_the_padded_values_of_the_specification_are_understood(self) -> None:
        client = self.broker.connect(version="1.0")
        client.call("SEND", {"destination": f" {self.queue}", "content-length": " 2"}, b"0 ")
        client.call("SUBSCRIBE", {"destination": f" {self.queue}", "ack": " client"})
        client.call("ACK", {"message-id": " " + client.receive().headers["message-id"]})
        client.disconnect()
        self.assertEqual(self.broker.drain(self.queue), [])

    def test_receipts_and_errors_are_not_escaped(self) -> None:
        client = self.broker.connect(version="1.0")
        client.write(encode("SEND", {"destination": self.queue, "receipt": r"a:\b"}))
        self.assertEqual(client.expect("RECEIPT").headers["receipt-id"], r"a:\b")
        client.write(encode("SEND", {"receipt": r"a:\b"}))
        self.assertEqual(client.expect("ERROR").headers["receipt-id"], r"a:\b")


class Headers(ProtocolTest):
    def forward(self, sender: str, headers: dict[str, str], receiver: str) -> dict[str, str]:
        """Sends the headers as they are, and returns the custom ones that arrive after a restart."""
        queue = new_queue()
        self.broker.connect(version=sender).call("SEND", {"destination": queue, **headers}, b"body")
        self.broker.stop()
        self.broker.start()
        message = self.broker.connect(version=receiver).subscribe(queue).receive()
        self.assertEqual(message.body, b"body")
        ours = "destination", "subscription", "message-id", "ack", "content-length", "redelivered"
        return {name: value for name, value in message.headers.items() if name not in ours}

    def test_colons_backslashes_and_spaces_survive_between_all_versions(self) -> None:
        plain, escaped = {r"a\b": r" C:\new\c "}, {r"a\\b": r" C\c\\new\\c "}
        for sender, headers in ("1.0", plain), ("1.1", escaped), ("1.2", escaped):
            for receiver in "1.0", "1.1", "1.2":
                self.assertEqual(self.forward(sender, headers, receiver), plain, f"from {sender} to {receiver}")

    def test_what_stomp_1_0_cannot_represent_forges_no_header_and_no_body(self) -> None:
        headers = {"a": r"1\rforged\c2\n\nbody", r"b\cc": "3", "empty": "", "blank": " ", "ack ": "4"}
        self.assertEqual(self.forward("1.2", headers, "1.0"), {"a": r"1\rforged:2\n\nbody", r"b\cc": "3"})
