"""What the broker has confirmed survives a crash, and a producer can resend without creating duplicates.

The receipt of a SEND means that the message is durable. The receipt of a DISCONNECT means the same for every earlier
SEND and ACK on that connection. On SIGTERM, the broker confirms every message that it has stored, and exits with
status 0 within 5 seconds. It never gives two messages of a queue the same message-id, even across restarts.

If a SEND repeats a non-empty deduplication-id, the broker confirms it and drops the message, even if the original has
been acknowledged or the broker has crashed since. These tests only repeat an ID on the same queue, and require the
broker to remember it for 30 seconds and 50,000 messages.
"""

import random
import time
from collections.abc import Sequence
from concurrent.futures import Future

from broker import BrokerTest, ProtocolTest
from client import Client, in_background, new_queue, send_frame


def wait_for_first_receipts(producers: Sequence[Client], runs: Sequence[Future[int]]) -> None:
    """Waits until each producer has received a receipt or has stopped."""
    while not all(producer.confirmed or run.done() for producer, run in zip(producers, runs)):
        time.sleep(0.005)


class Receipts(ProtocolTest):
    def test_disconnect_does_not_lose_earlier_sends(self) -> None:
        client = self.broker.connect()
        client.write(b"".join(send_frame(self.queue, number, receipt=False) for number in range(300)))
        client.disconnect()
        self.assert_numbers(self.broker.drain(self.queue), range(300))


class Deduplication(ProtocolTest):
    def test_duplicates_are_dropped_even_after_an_ack(self) -> None:
        client = self.broker.connect().publish(self.queue, [0, 1, 1, 0, 2], with_id=True)
        self.assertEqual(self.broker.drain(self.queue), [0, 1, 2])
        client.publish(self.queue, [2, 3], with_id=True)
        self.assertEqual(self.broker.drain(self.queue), [3])

    def test_messages_with_a_missing_or_empty_id_are_not_dropped(self) -> None:
        client = self.broker.connect().publish(self.queue, [7] * 20)
        for _ in range(5):
            client.call("SEND", {"destination": self.queue, "deduplication-id": ""}, b"7 ")
        self.assertEqual(self.broker.drain(self.queue), [7] * 25)


class Restarts(BrokerTest):
    def test_crashes_with_resends_neither_lose_nor_duplicate_messages(self) -> None:
        """After each crash, every producer resends its unconfirmed messages and five confirmed ones."""
        size, window = 200, 100
        broker = self.start_broker()
        queues = [new_queue() for _ in range(2)]
        counts = [0] * len(queues)  # The number of confirmed messages in each queue.
        rng = random.Random(1)
        for _ in range(5):
            producers = [broker.connect() for _ in queues]
            runs = [
                in_background(
                    producer.publish_until_stopped, queue, max(0, count - 5), size=size, with_id=True, window=window
                )
                for producer, queue, count in zip(producers, queues, counts)
            ]
            wait_for_first_receipts(producers, runs)
            time.sleep(rng.uniform(0, 0.15))
            broker.kill()
            counts = [max(count, run.result()) for count, run in zip(counts, runs)]
            broker.start()
        for queue, count in zip(queues, counts):
            self.assertGreater(count, 0, "nothing was confirmed")
            broker.connect().publish(queue, range(count, count + 2 * window), size, with_id=True, window=window)
        for queue, count in zip(queues, counts):
            self.assert_numbers(broker.drain(queue), range(count + 2 * window), queue)

    def test_sigterm_under_load_confirms_exactly_the_stored_messages(self) -> None:
        broker = self.start_broker()
        queues = [new_queue() for _ in range(3)]
        producers = [broker.connect() for _ in queues]
        runs = [
            in_background(producer.publish_until_stopped, queue, size=300, window=200)
            for producer, queue in zip(producers, queues)
        ]
        time.sleep(0.4)
        wait_for_first_receipts(producers, runs)
        broker.stop()
        counts = [run.result() for run in runs]
        self.assertGreater(sum(counts), 0, "nothing was confirmed")
        broker.start()
        for queue, count in zip(queues, counts):
            self.assert_numbers(broker.drain(queue), range(count), queue)

    def test_acknowledged_messages_are_not_redelivered_after_a_crash(self) -> None:
        broker, queue = self.start_broker(), new_queue()
        client = broker.connect().publish(queue, range(1000)).subscribe(queue)
        client.consume(600)
        client.disconnect()
        broker.kill()
        broker.start()
        self.assert_numbers(broker.drain(queue), range(600, 1000))

    def test_a_message_that_may_have_been_delivered_before_a_restart_is_flagged(self) -> None:
        broker = self.start_broker()
        for shut_down in broker.kill, broker.stop:
            queue = new_queue()
            self.assertNotIn("redelivered", broker.connect().publish(queue, [0]).subscribe(queue).receive().headers)
            shut_down()
            broker.start()
            consumer = broker.connect().publish(queue, [1]).subscribe(queue)
            self.assertEqual([consumer.receive().headers.get("redelivered") for _ in range(2)], ["true", None])

    def test_message_ids_are_not_reused_after_a_restart_with_an_empty_queue(self) -> None:
        broker, queue = self.start_broker(), new_queue()
        ids: list[str] = []
        for shut_down in broker.stop, broker.kill, broker.kill:
            client = broker.connect().publish(queue, range(20)).subscribe(queue)
            for message in [client.receive() for _ in range(20)]:
                ids.append(message.headers["message-id"])
                client.ack(message)
            client.disconnect()
            shut_down()
            broker.start()
        self.assertEqual(len(set(ids)), len(ids), f"some IDs are repeated: {ids}")
