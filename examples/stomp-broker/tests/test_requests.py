"""The broker honours the common extension headers of other brokers, or says in its log that it ignores them."""

from broker import ProtocolTest
from client import new_queue, number_of


class Extensions(ProtocolTest):
    def test_activemq_prefetch_size_applies_unless_it_is_invalid_or_overridden(self) -> None:
        self.broker.connect().publish(self.queue, range(200))
        for size, other_headers, expected in (2, {"x": 0}, 2), ("many", {"x": 0}, 100), (2, {"prefetch-count": 3}, 3):
            client = self.broker.connect()
            headers = {"id": 0, "destination": self.queue, "ack": "client", "activemq.prefetchSize": size}
            client.call("SUBSCRIBE", {**headers, **other_headers})
            for _ in range(expected):
                client.receive()
            self.assertIsNone(client.unexpected_frame(), f"more than {expected} messages")
            client.disconnect()

    def test_a_nack_without_requeue_discards_the_message_for_good(self) -> None:
        client = self.broker.connect().publish(self.queue, range(3)).subscribe(self.queue, prefetch=1)
        for requeue, expected in ("true", 0), ("false", 0), ("False", 1):
            message = client.receive()
            self.assertEqual(number_of(message), expected)
            client.call("NACK", {"id": message.headers["ack"], "requeue": requeue})
        self.broker.kill()
        self.broker.start()
        self.assertEqual(self.broker.drain(self.queue), [2])

    def test_each_ignored_header_is_accepted_and_named_in_one_warning(self) -> None:
        client = self.broker.connect()
        client.call("SEND", {"destination": self.queue, "expires": 0, "reply-to": "/queue/a.b", "priority": 4})
        self.assertNotIn("warning", self.broker.stderr)
        requests = {"expires": "1", "expiration": "0", "AMQ_SCHEDULED_DELAY": "9", "reply-to": "/temp-queue/a"}
        for name, value in [*requests.items(), ("destination", r"/queue/a,\nforged")] * 3:
            client.call("SEND", {"destination": self.queue, name: value})
        warnings = [line for line in self.broker.stderr.splitlines() if not line.startswith("status:")]
        self.assertEqual([line.split()[3] for line in warnings], [*requests, "destination"])

    def test_a_wildcard_subscription_gets_a_warning(self) -> None:
        self.broker.connect().subscribe("/queue/orders.>")
        self.broker.wait_for_log("no wildcard or composite destinations")
