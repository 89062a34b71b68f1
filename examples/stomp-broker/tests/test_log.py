"""The log shows what the broker is doing, and can never stop it."""

import fcntl
import os
import re
import time

from broker import BrokerTest
from client import MIB, escape, new_queue


class Log(BrokerTest):
    def test_the_status_lines_add_up_and_stop_while_the_broker_is_idle(self) -> None:
        broker, queue = self.start_broker("--status-interval", "1", memory=MIB), new_queue()
        broker.connect().publish(queue, range(3000), 1000, window=1000)
        broker.wait_for_log("backlog 3000 (3.0 MiB)")
        broker.kill()
        broker.start()
        broker.connect().subscribe(queue).consume(3000)
        broker.wait_for_log("backlog 0 (0.0 MiB), memory 0.0 of 1.0 MiB")
        log = broker.stderr
        lines = re.findall(r"(\d+) messages in, (\d+) out, .* (\d+) store reads, ([\d.]+) messages per read, (\d+) e", log)
        self.assertEqual([sum(int(line[column]) for line in lines) for column in (0, 1)], [3000, 3000])
        kept = sum(int(reads) * float(size) - int(evicted) for *_, reads, size, evicted in lines)
        self.assertAlmostEqual(kept, 3000, delta=30)
        time.sleep(2.2)
        self.assertEqual(broker.stderr, log)

    def test_the_status_line_names_a_cause_only_if_pages_are_short(self) -> None:
        for memory, size, backlogs, cause in [
            (MIB, 20_000, [200, *[1] * 6], "memory"),  # although more reads reach the end of a backlog
            (MIB, 20_000, [60, *[1] * 6], "end_of_backlog"),
            (MIB, 4000, [600], None),  # the pages are not full, but long
            (64 * MIB, 20_000, [200], None),
        ]:
            broker = self.start_broker("--status-interval", "3600", memory=memory)
            queues = {new_queue(): count for count in backlogs}
            for queue, count in queues.items():
                broker.connect().publish(queue, range(count), size, window=10)
            broker.kill()
            broker.start()
            for queue, count in queues.items():
                broker.connect().subscribe(queue, prefetch=2).consume(count)
            broker.stop()
            broker.wait_for_log(f" evicted, main cause of short pages: {cause}\n" if cause else " evicted\n")

    def test_discarded_messages_are_logged_without_flooding_the_log(self) -> None:
        broker, queue = self.start_broker(), new_queue()
        client = broker.connect().publish(queue, range(20)).subscribe(queue, "client")
        for message in [client.receive() for _ in range(20)][4:]:
            client.call("NACK", {"id": message.headers["ack"], "requeue": "false"})
        self.assertIn(f'requeue:false has discarded 5 message(s), the last from "{queue}"', broker.stderr)
        broker.wait_for_log("discarded 15 message(s)")
        broker.connect().publish(queue, [20])
        client.call("NACK", {"id": client.receive().headers["ack"], "requeue": "false"})
        broker.stop()
        broker.wait_for_log("discarded 1 message(s)")

    def test_a_full_store_names_its_largest_queues_on_one_line_even_after_a_restart(self) -> None:
        broker, producer_queue = self.start_broker(disk=8 * MIB), new_queue()
        broker.connect().publish(escape("/queue/odrers\nerror: \x1b[2J"), range(9000), 256, window=1000)
        for _ in range(5):
            broker.connect().publish(new_queue(), range(10))
        broker.kill()
        broker.start()
        broker.connect().publish_until_stopped(producer_queue, size=1000, is_paused=broker.has_been_full)
        broker.wait_for_log(rf'the largest queues are "/queue/odrers\nerror: \u{{1b}}[2J" (2.7 MiB), "{producer_queue}"')

    def test_a_pipe_that_nobody_reads_does_not_block_the_broker(self) -> None:
        broker, (reader, writer) = self.new_broker(), os.pipe()
        self.addCleanup(os.close, reader)
        self.addCleanup(os.close, writer)
        os.write(writer, bytes(fcntl.fcntl(writer, fcntl.F_GETPIPE_SZ)))
        broker.launcher = ["sh", "-c", f'exec "$@" 2>/proc/{os.getpid()}/fd/{writer}', "sh"]
        broker.start()
        client = broker.connect().publish(queue := new_queue(), [0]).subscribe(queue)
        client.call("NACK", {"id": client.receive().headers["ack"], "requeue": "false"})  # which is logged
        broker.stop()
