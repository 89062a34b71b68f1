"""The broker honours the common extension headers of other brokers, or refuses them with an ERROR."""

import contextlib
import sqlite3

from broker import ProtocolTest
from client import Closed, number_of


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


class Unsupported(ProtocolTest):
    def request(self, command: str, name: str, value: object) -> None:
        client = self.broker.connect()
        client.call(command, {"destination": self.queue, "id": 0, "ack": "client", name: value}, b"0 ")
        client.disconnect()

    def test_a_request_that_would_not_be_honoured_gets_an_error_that_names_the_feature(self) -> None:
        for command, name, value, feature in (
            ("SEND", "expires", 1, "expiry"),
            ("SEND", "expiration", 0, "expiry"),
            ("SEND", "AMQ_SCHEDULED_DELAY", 9, "scheduled delivery"),
            ("SEND", "AMQ_SCHEDULED_CRON", "0 * * * *", "scheduled delivery"),
            ("SEND", "x-delay", 0.5, "scheduled delivery"),
            ("SEND", "priority", 9, "priorities"),
            ("SEND", "reply-to", "/temp-queue/a", "temporary destination"),
            ("SEND", "JMSXGroupID", 0, "message groups"),
            ("SEND", "destination", "/queue/a,/queue/b", "composite"),
            ("SEND", "destination", "/queue/orders.*", "wildcard"),
            ("SUBSCRIBE", "destination", "/queue/orders.>", "wildcard"),
            ("SUBSCRIBE", "destination", "/queue/#", "wildcard"),
            ("SUBSCRIBE", "selector", "false", "selectors"),
            ("SUBSCRIBE", "browser", "True", "browsing"),
            ("SUBSCRIBE", "activemq.exclusive", "true", "exclusive consumer"),
            ("SUBSCRIBE", "x-priority", -5, "consumer priorities"),
            ("SEND", "auto-delete", "true", "temporary destination"),
            ("SEND", "priority", 300, "priorities"),
            ("SUBSCRIBE", "destination", "/topic/news", "topics"),
            ("SUBSCRIBE", "x-delivery-limit", 3, "delivery limit"),
            ("SUBSCRIBE", "exclusive", 1, "exclusive consumer"),
            ("SUBSCRIBE", "x-message-ttl", 0, "expiry"),
            ("SUBSCRIBE", "x-dead-letter-routing-key", "dead", "dead-letter queue"),
        ):
            with self.subTest(command, name=name, value=value), self.assertRaisesRegex(Closed, feature):
                self.request(command, name, value)
        self.assertEqual(self.broker.drain(self.queue), [])

    def test_headers_and_names_that_ask_for_nothing_pass(self) -> None:
        headers = {
            "expires": 0,
            "expiration": "",
            "x-delay": -5000,  # RabbitMQ negates it once the delay has passed
            "AMQ_SCHEDULED_DELAY": "0\nAMQ_SCHEDULED_DELAY:9",
            "priority": 4,
            "reply-to": "/queue/a.b",
            "browser": "Firefox",
            "transaction": "",
        }
        for name, value in *headers.items(), ("priority", "high"):
            self.request("SEND", name, value)
        for name, value in ("selector", ""), ("browser", "false"), ("exclusive", "False"), ("x-priority", "false"):
            self.request("SUBSCRIBE", name, value)
        for destination in "/queue/order#12", "/queue/a->b":
            self.request("SEND", "destination", destination)
        self.assertEqual(len(self.broker.drain(self.queue)), len(headers) + 1)

    def test_a_stored_queue_with_a_refused_name_can_be_drained_but_takes_no_new_messages(self) -> None:
        name = "/queue/a,b.*"
        self.broker.connect().publish(self.queue, range(2))
        self.broker.stop()
        with contextlib.closing(sqlite3.connect(self.broker.data / "queues.db", isolation_level=None)) as database:
            database.execute("UPDATE queues SET name = ?", [name])
        self.broker.start()
        with self.assertRaisesRegex(Closed, "composite"):
            self.broker.connect().publish(name, [2])
        worker = self.broker.connect().subscribe(name)
        job = worker.receive()
        worker.call("SEND", job.headers, job.body)
        worker.ack(job)
        self.assertEqual(worker.consume(2), [1, 0])
        worker.disconnect()
        with self.assertRaisesRegex(Closed, "composite"):
            self.broker.connect().subscribe(name)
