"""Whatever exceeds a limit gets an ERROR that names it, except prefetch-count, which is clamped."""

import resource
import time

from broker import BrokerTest
from client import MIB, Closed, encode, in_background, new_queue, number_of, send_frame


class Limits(BrokerTest):
    def test_a_connection_beyond_the_limit_is_refused_until_another_closes(self) -> None:
        broker = self.start_broker("--max-connections", "2")
        first, _ = broker.connect(), broker.connect()
        with self.assertRaisesRegex(Closed, "--max-connections"):
            broker.connect()
        first.disconnect()
        while True:  # until the broker has noticed the close
            try:
                broker.connect().publish(new_queue(), [0])
                return
            except Closed:
                time.sleep(0.01)

    def test_a_subscription_beyond_the_limit_is_refused_until_another_ends(self) -> None:
        broker, queue = self.start_broker("--max-subscriptions", "2"), new_queue()
        client = broker.connect().subscribe(queue, id="a").subscribe(queue, id="b")
        with self.assertRaisesRegex(Closed, "--max-subscriptions"):
            broker.connect().subscribe(queue)
        client.call("UNSUBSCRIBE", {"id": "a"})
        broker.connect().subscribe(queue)

    def test_a_queue_beyond_the_limit_is_refused_until_another_is_empty_and_unused(self) -> None:
        broker, (kept, emptied, third) = self.start_broker("--max-queues", "2"), [new_queue() for _ in range(3)]
        client = broker.connect().publish(kept, [1]).publish(emptied, [2], with_id=True).subscribe(emptied)
        self.assertEqual(client.consume(1), [2])
        with self.assertRaisesRegex(Closed, "--max-queues"):
            broker.connect().subscribe(third)
        client.disconnect()
        broker.connect().publish(third, [3])
        broker.kill()
        broker.arguments = []
        broker.start()
        broker.connect().publish(emptied, [2, 4], with_id=True)
        broker.kill()
        broker.start()
        self.assertEqual([broker.drain(queue) for queue in (kept, emptied, third)], [[1], [4], [3]])

    def test_a_reply_queue_per_request_exhausts_neither_the_queues_nor_their_numbers(self) -> None:
        """There are only as many numbers as --max-queues, so later queues take those of removed ones."""
        broker, ids, oldest = self.start_broker("--max-queues", "501"), set[str](), new_queue()
        client = broker.connect().publish(oldest, [0], with_id=True)
        self.assertEqual(broker.drain(oldest), [0])
        for _ in range(4):
            queues = [new_queue() for _ in range(500)]
            for queue in queues:
                client.write(encode("SUBSCRIBE", {"id": queue, "destination": queue}))
                client.write(send_frame(queue, 0, receipt=False))
            ids.update(client.receive().headers["message-id"] for _ in queues)
            client.write(b"".join(encode("UNSUBSCRIBE", {"id": queue}) for queue in queues))
            client.call("ACK", {"id": 0})  # its receipt waits for the deletes
        self.assertEqual(len(ids), 2000, "the number of different IDs")
        client.publish(oldest, [0, 1], with_id=True).publish(queues[0], [2])
        broker.kill()
        broker.start()
        self.assertEqual([broker.drain(queue) for queue in (oldest, *queues[:2])], [[1], [2], []])

    def test_a_refused_or_duplicate_request_leaves_no_queue_behind(self) -> None:
        broker, queue = self.start_broker("--max-queues", "2", "--max-subscriptions", "1", disk=MIB), new_queue()
        broker.connect().publish(queue, [0], with_id=True)
        self.assertEqual(broker.drain(queue), [0])
        client = broker.connect().publish(queue, [0], with_id=True).subscribe(new_queue())
        with self.assertRaisesRegex(Closed, "--max-subscriptions"):
            broker.connect().subscribe(new_queue())
        with self.assertRaisesRegex(Closed, "--disk-limit"):
            broker.connect().publish(new_queue(), [0], MIB // 2)
        client.publish(new_queue(), [0])

    def test_oversized_and_unsupported_requests_are_refused(self) -> None:
        broker, queue = self.start_broker("--max-header-bytes", "1000", disk=MIB), new_queue()
        requests = {
            "--max-header-bytes": encode("SEND", {"destination": queue, "key": "x" * 1000}),
            "destination, with 1 to 255 bytes": encode("SEND", {"destination": queue + "x" * 255}),
            "id, with 1 to 255 bytes": encode("SUBSCRIBE", {"destination": queue, "id": "x" * 256}),
            "/queue/NAME": encode("SEND", {"destination": "/topic/news"}),
            "45 % of --disk-limit": encode("SEND", {"destination": queue}, b"x" * (MIB // 2)),
        }
        for reason, request in requests.items():
            client = broker.connect()
            client.write(request)
            self.assertIn(reason, client.expect("ERROR").headers["message"])

    def test_the_error_for_an_oversized_body_identifies_its_frame(self) -> None:
        client = self.start_broker().connect()
        client.write(encode("SEND", {"destination": new_queue(), "receipt": "7", "content-length": 2 * MIB}))
        self.assertEqual(client.expect("ERROR").headers.get("receipt-id"), "7")

    def test_a_window_shrinks_only_while_others_hold_messages(self) -> None:
        broker, idle, hung, queue = self.start_broker(memory=MIB), new_queue(), new_queue(), new_queue()
        broker.connect().publish(hung, range(5000), window=1000).publish(queue, range(200))
        others = broker.connect()
        for number in range(50):
            others.subscribe(idle, prefetch=10_000, id=f"idle{number}")
        first = broker.connect().subscribe(queue)
        self.assert_numbers([number_of(first.receive()) for _ in range(100)], range(100))

        for number in range(400):  # each gets at least 10, so the budget of 4,096 messages runs out
            others.subscribe(hung, prefetch=10_000, id=f"hung{number}")
        for _ in range(4000):
            others.receive()
        second = broker.connect().subscribe(queue)
        self.assert_numbers([number_of(second.receive()) for _ in range(10)], range(100, 110))
        self.assertIsNone(second.unexpected_frame())
        others.close()
        self.assert_numbers([number_of(second.receive()) for _ in range(90)], range(110, 200))

    def test_running_out_of_file_descriptors_does_not_stop_the_writer(self) -> None:
        broker = self.start_broker()
        producer = broker.connect()
        resource.prlimit(broker.process.pid, resource.RLIMIT_NOFILE, (50, 50))
        for _ in range(50):
            broker.connect(handshake=False)
        broker.wait_for_log("cannot accept a connection")
        for _ in range(3000):
            producer.write(send_frame(new_queue() + "x" * 200, 0, receipt=False))
        producer.disconnect()
        self.assertNotIn("a write has failed", broker.stderr)

    def test_prefetch_count_is_finite_and_never_refused(self) -> None:
        broker, queue = self.start_broker(memory=64 * MIB), new_queue()
        broker.connect().publish(queue, range(10_500), window=1000)
        for requested, granted in (None, 100), (0, 100), (-1, 100), (70_000, 10_000), (10**30, 10_000):
            with self.subTest(requested=requested):
                client = broker.connect()
                headers: dict[str, object] = {"id": "0", "destination": queue, "ack": "client"}
                client.call("SUBSCRIBE", headers if requested is None else {**headers, "prefetch-count": requested})
                for _ in range(granted):
                    client.receive()
                self.assertIsNone(client.unexpected_frame())
                client.disconnect()

    def test_max_ids_pauses_new_ids_and_keeps_the_window_even_across_a_restart_with_a_lower_limit(self) -> None:
        broker, queue = self.start_broker("--max-ids", "100", "--status-interval", "0"), new_queue()
        broker.connect().publish(queue, range(100), with_id=True, window=10).publish(queue, [0], with_id=True)
        self.assertEqual(broker.stderr, "")
        for number in 100, 101:
            paused = broker.connect()
            paused.write(send_frame(queue, 999, with_id=True))
            self.assertIsNone(paused.unexpected_frame())
            broker.wait_for_log("producers of new IDs are paused until old IDs expire; see --max-ids")
            broker.connect().publish(queue, range(100), with_id=True).publish(queue, [number])
            broker.kill()
            broker.arguments = ["--max-ids", "10"]
            broker.start()
        self.assert_numbers(broker.drain(queue), range(102))

    def test_producers_at_max_ids_resume_when_old_ids_expire(self) -> None:
        broker, queue = self.start_broker("--max-ids", "10", "--id-window", "1"), new_queue()
        broker.connect().publish(queue, range(25), with_id=True)
        self.assert_numbers(broker.drain(queue), range(25))

    def test_ids_that_outgrow_a_small_disk_limit_do_not_stop_producers(self) -> None:
        broker, queue, count = self.start_broker(disk=MIB), new_queue(), 70_000
        consuming = in_background(broker.connect().subscribe(queue, prefetch=1000).consume, count)
        broker.connect().publish(queue, range(count), with_id=True, window=1000)
        self.assert_numbers(consuming.result(), range(count))
        self.assert_disk_bounded(broker, ids=count)
        self.assert_memory_bounded(broker, allowance=32 * count)

    def test_an_id_can_be_used_again_after_its_window_and_at_another_queue(self) -> None:
        broker, queues = self.start_broker("--id-window", "1"), [new_queue(), new_queue()]
        client = broker.connect()
        for queue in queues:
            client.call("SEND", {"destination": queue, "deduplication-id": "x"}, b"1 ")
        time.sleep(1.1)
        client.call("SEND", {"destination": queues[0], "deduplication-id": "x"}, b"2 ")
        self.assertEqual([broker.drain(queue) for queue in queues], [[1, 2], [1]])
