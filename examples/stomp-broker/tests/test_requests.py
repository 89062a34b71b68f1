"""The broker honours the common extension headers of other brokers, or says in its log that it ignores them."""

from broker import ProtocolTest
from client import Frame, new_queue, number_of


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


class RepublishedCopies(ProtocolTest):
    def take(self, queue: str) -> Frame:
        """Consumes one message, and leaves, so that the broker removes the queue."""
        client = self.broker.connect().subscribe(queue, prefetch=1)
        client.ack(message := client.receive())
        client.disconnect()
        return message

    def republish(self, message: Frame, queue: str) -> None:
        self.broker.connect().call("SEND", {**message.headers, "destination": queue}, message.body)

    def test_each_retry_is_a_new_message_and_its_resend_is_not_even_after_a_removal_or_a_crash(self) -> None:
        self.broker.connect().publish(self.queue, [0], with_id=True)
        for is_crashing in False, True, False:
            job = self.take(self.queue)
            for _ in range(2):
                self.broker.connect().subscribe(new_queue()).publish(new_queue(), [0])
                if is_crashing:
                    self.broker.kill()
                    self.broker.start()
                self.republish(job, self.queue)
        self.assertEqual(self.broker.drain(self.queue), [0])
        self.republish(job, self.queue)
        self.assertEqual(self.broker.drain(self.queue), [])

    def test_copies_from_another_queue_are_still_duplicates_of_each_other(self) -> None:
        sources, client = [new_queue(), new_queue()], self.broker.connect()
        for source in sources:
            client.call("SEND", {"destination": source, "deduplication-id": "x"}, b"0 ")
        for message in [self.take(source) for source in sources]:
            self.republish(message, self.queue)
        self.assertEqual(self.broker.drain(self.queue), [0])

    def test_a_resend_is_a_duplicate_even_if_the_queue_has_meanwhile_issued_its_message_id(self) -> None:
        client = self.broker.connect().publish(self.queue, [0]).subscribe(self.queue)
        next_id = int(client.receive().headers["message-id"]) + 1
        for _ in range(2):
            client.call("SEND", {"destination": self.queue, "deduplication-id": "x", "message-id": next_id}, b"1 ")
        client.disconnect()
        self.assertEqual(self.broker.drain(self.queue), [0, 1])

    def test_a_producer_that_sets_its_own_message_id_is_still_deduplicated(self) -> None:
        self.broker.connect().publish(self.queue, range(3))
        future_id = int(self.take(self.queue).headers["message-id"]) + 1000
        for id in future_id, 1, 2, "uuid", future_id + 1:
            headers = {"destination": self.queue, "deduplication-id": "x", "message-id": id}
            self.broker.connect().call("SEND", headers, b"3 ")
        self.assertEqual(self.broker.drain(self.queue), [1, 2, 3])
