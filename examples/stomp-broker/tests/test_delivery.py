"""The broker delivers each message to one consumer at a time, until it is acknowledged.

The prefetch-count header limits how many unacknowledged messages a subscription holds. Those messages return to their
queue on a NACK, on an UNSUBSCRIBE and when the connection closes.
"""

import itertools

from broker import ProtocolTest
from client import number_of


class AckModes(ProtocolTest):
    def remaining_after_acks(self, mode: str, acked: list[int]) -> list[int]:
        """Receives the messages 0 to 4, acknowledges some, disconnects, and returns what is left in the queue."""
        client = self.broker.connect().publish(self.queue, range(5)).subscribe(self.queue, mode)
        messages = [client.receive() for _ in range(5)]
        self.assertEqual([number_of(message) for message in messages], [0, 1, 2, 3, 4])
        for number in acked:
            client.ack(messages[number])
        client.disconnect()
        return self.broker.drain(self.queue)

    def test_auto_mode_does_not_redeliver(self) -> None:
        self.assertEqual(self.remaining_after_acks("auto", []), [])

    def test_a_cumulative_ack_covers_earlier_messages(self) -> None:
        self.assertEqual(self.remaining_after_acks("client", [2]), [3, 4])

    def test_an_individual_ack_does_not_remove_other_messages(self) -> None:
        self.assertEqual(self.remaining_after_acks("client-individual", [3, 1]), [0, 2, 4])


class Subscriptions(ProtocolTest):
    def test_prefetch_count_limits_unacknowledged_messages(self) -> None:
        client = self.broker.connect().publish(self.queue, range(10)).subscribe(self.queue, prefetch=3)
        messages = [client.receive() for _ in range(3)]
        self.assertIsNone(client.unexpected_frame(), "a fourth message arrived before any ACK")
        client.ack(messages[0])
        self.assertEqual(number_of(client.receive()), 3)
        self.assertIsNone(client.unexpected_frame(), "one ACK released two messages")

    def test_competing_consumers_neither_duplicate_nor_lose_messages(self) -> None:
        consumers = [self.broker.connect().subscribe(self.queue, prefetch=10) for _ in range(3)]
        self.broker.connect().publish(self.queue, range(30))
        shares = [[number_of(consumer.receive()) for _ in range(10)] for consumer in consumers]
        self.assertEqual(sorted(itertools.chain(*shares)), list(range(30)))
        consumers[0].close()
        replacement = self.broker.connect().subscribe(self.queue)
        self.assertEqual(sorted(replacement.consume(10)), shares[0], "the messages of the closed consumer")

    def test_unsubscribe_requeues_messages_and_stops_delivery(self) -> None:
        client = self.broker.connect().publish(self.queue, [0]).subscribe(self.queue)
        client.receive()
        client.call("UNSUBSCRIBE", {"id": "0"})
        self.assertEqual(self.broker.drain(self.queue, 1), [0])
        self.assertIsNone(client.unexpected_frame(), "a message arrived after UNSUBSCRIBE")

    def test_a_nacked_message_is_redelivered(self) -> None:
        client = self.broker.connect().publish(self.queue, range(3)).subscribe(self.queue, prefetch=1)
        client.ack(client.receive(), "NACK")
        self.assertEqual(sorted(client.consume(3)), [0, 1, 2])
