"""A job that a consumer republishes with its headers is a new message, and a resend of that copy is a duplicate."""

import contextlib
import sqlite3
import time

from broker import ProtocolTest
from client import Frame, new_queue


class JobTest(ProtocolTest):
    def send(self, queue: str, number: int, message_id: object = None) -> None:
        """Every message has the same deduplication ID."""
        headers = {"destination": queue, "deduplication-id": "x"}
        more = {} if message_id is None else {"message-id": message_id}
        self.broker.connect().call("SEND", {**headers, **more}, b"%d " % number)

    def take(self, queue: str) -> Frame:
        """Consumes one message, and leaves, so that the broker removes the queue."""
        client = self.broker.connect().subscribe(queue, prefetch=1)
        client.ack(message := client.receive())
        client.disconnect()
        return message

    def republish(self, message: Frame, queue: str) -> None:
        self.broker.connect().call("SEND", {**message.headers, "destination": queue}, message.body)

    def crash(self) -> None:
        self.broker.kill()
        self.broker.start()


class MovedJobs(JobTest):
    def test_each_retry_is_a_new_message_and_its_resend_is_not_even_after_a_removal_or_a_crash(self) -> None:
        self.send(self.queue, 0)
        for is_crashing in False, True, False:
            job = self.take(self.queue)
            for _ in range(2):
                self.broker.connect().subscribe(new_queue()).publish(new_queue(), [0])
                if is_crashing:
                    self.crash()
                self.republish(job, self.queue)
        self.assertEqual(self.broker.drain(self.queue), [0])
        self.republish(job, self.queue)
        self.assertEqual(self.broker.drain(self.queue), [])

    def test_a_job_that_returns_from_a_retry_queue_is_not_lost(self) -> None:
        for is_crashing in False, True:
            work, retry = new_queue(), new_queue()
            self.send(work, 0)
            self.republish(self.take(work), retry)
            if is_crashing:
                self.crash()
            self.republish(self.take(retry), work)
            self.assertEqual(self.broker.drain(work), [0])

    def test_a_shared_dead_letter_queue_gets_each_job_once(self) -> None:
        self.send(self.queue, 0)
        for number in 1, 2:
            self.send(source := new_queue(), number)
            job = self.take(source)
            for _ in range(2):
                self.republish(job, self.queue)
        self.assertEqual(self.broker.drain(self.queue), [0, 1, 2])

    def test_two_new_brokers_do_not_issue_the_same_message_ids(self) -> None:
        """Otherwise, moving a job from one to the other could make its next move look like a resend."""
        brokers = self.broker, self.start_broker(), self.start_broker()
        messages = [broker.connect().publish(self.queue, [0]).subscribe(self.queue).receive() for broker in brokers]
        self.assertGreater(len({message.headers["message-id"] for message in messages}), 1)

    def test_a_producer_that_sets_its_own_message_id_is_still_deduplicated(self) -> None:
        for number, ids in enumerate([("uuid-1", "uuid-2", "", None), (7, 7)]):
            queue = new_queue()
            for id in ids:
                self.send(queue, number, id)
            self.assertEqual(self.broker.drain(queue), [number])


class OldKeys(JobTest):
    """The old derivation gave a job from another queue the key that it has without its message-id."""

    def upgrade(self) -> None:
        """Restarts the broker with key rows that end with their last key."""
        self.broker.stop()
        with contextlib.closing(sqlite3.connect(self.broker.data / "queues.db", isolation_level=None)) as database:
            database.execute("UPDATE keys SET keys = substr(keys, 1, length(keys) / 16 * 16)")
        self.broker.start()

    def test_a_resend_across_the_upgrade_is_a_duplicate(self) -> None:
        self.send(source := new_queue(), 0)
        job = self.take(source)
        message_ids = {new_queue(): id for id in (job.headers["message-id"], 7, 10**18 + 1, "uuid", None)}
        for queue in message_ids:
            self.send(queue, 0)
        self.upgrade()
        for _ in range(2):
            self.broker.connect().publish(new_queue(), range(10), with_id=True)
            for queue, id in message_ids.items():
                self.send(queue, 0, id)
            self.crash()
        self.assertEqual([self.broker.drain(queue) for queue in message_ids], [[0]] * len(message_ids))

    def test_an_old_key_does_not_drop_a_job_that_returns_to_its_queue(self) -> None:
        waiting, moved, retry = new_queue(), new_queue(), new_queue()
        for queue in self.queue, waiting, moved:
            self.send(queue, 0)
        self.take(moved)
        self.send(retry, 0)
        self.upgrade()
        self.republish(self.take(self.queue), self.queue)
        self.republish(self.take(retry), moved)
        self.republish(self.take(waiting), retry := new_queue())
        self.republish(self.take(retry), waiting)
        self.assertEqual([self.broker.drain(queue) for queue in (self.queue, waiting, moved)], [[0]] * 3)

    def test_an_old_key_does_not_drop_a_newer_job_after_further_restarts(self) -> None:
        self.send(self.queue, 0)
        self.upgrade()
        self.broker.connect().publish(new_queue(), range(10))
        for number in 1, 2:
            self.send(source := new_queue(), number)
            self.crash()
            self.republish(self.take(source), self.queue)
        self.assertEqual(self.broker.drain(self.queue), [0, 1, 2])

    def test_an_old_key_expires_with_its_window(self) -> None:
        self.send(self.queue, 0)
        self.broker.arguments = ["--id-window", "2"]
        self.upgrade()
        time.sleep(2.1)
        for number in 1, 2:
            self.send(self.queue, number, 1000 + number)
        self.assertEqual(self.broker.drain(self.queue), [0, 1, 2])
