"""Unmodified client libraries for Python, Ruby, Perl and PHP work with their default settings."""

import queue
import select
import subprocess
import sys
import threading
from pathlib import Path
from typing import Any

import stomp  # type: ignore

from broker import BrokerTest, ProtocolTest
from client import MIB, TIMEOUT, new_queue

CLIENTS = Path(__file__).parent / "clients"


class StockClient(ProtocolTest):
    def test_the_program_in_the_readme_runs(self) -> None:
        command = [sys.executable, str(Path(__file__).parent.parent / "hello.py"), str(self.broker.port)]
        output = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout
        self.assertEqual(output, "RECEIPT\nRECEIPT\norder 42\n")
        self.assertEqual(self.broker.drain("/queue/orders"), [])

    def test_the_default_connection_of_stomp_py_can_acknowledge_with_stomp_1_1(self) -> None:
        frames: queue.Queue[Any] = queue.Queue()
        listener = stomp.ConnectionListener()
        listener.on_message = listener.on_error = frames.put
        client = stomp.Connection([("127.0.0.1", self.broker.port)])
        client.set_listener("", listener)
        client.connect(wait=True)
        self.broker.connect().publish(self.queue, [0, 1])
        client.subscribe(self.queue, id="0", ack="client")
        client.ack(frames.get(timeout=TIMEOUT).headers["message-id"], "0")
        client.disconnect(receipt="bye")
        self.assertEqual(self.broker.drain(self.queue, 1), [1])

    def test_stomp_py_can_publish_consume_and_acknowledge(self) -> None:
        frames: queue.Queue[Any] = queue.Queue()
        disconnected = threading.Event()
        listener = stomp.ConnectionListener()
        listener.on_message = listener.on_error = frames.put
        address = ("127.0.0.1", self.broker.port)
        client = stomp.Connection12([address], vhost="/", heartbeats=(1000, 1000), auto_decode=False)
        client.set_listener("", listener)
        client.connect(wait=True)

        bodies = b"one", b"t\0wo"
        for body in bodies:
            client.send(self.queue, body, headers={"colour": "a:b\nc", "persistent": "true"})
        client.subscribe(self.queue, id="s:1", ack="client-individual")
        for body in bodies:
            message = frames.get(timeout=TIMEOUT)
            self.assertEqual(message.cmd, "MESSAGE", message.headers)
            self.assertEqual(message.body, body)
            self.assertEqual(message.headers.get("colour"), "a:b\nc")
            client.ack(message.headers["ack"])

        listener.on_disconnected = disconnected.set
        client.disconnect(receipt="bye")
        self.assertTrue(disconnected.wait(TIMEOUT), "the client did not disconnect")
        self.assertEqual(self.broker.drain(self.queue), [])


class Stomp10Clients(BrokerTest):
    def test_ruby_and_perl_can_work_on_a_job_with_headers_that_their_version_lacks(self) -> None:
        broker = self.start_broker()
        for interpreter, program in ("ruby", "worker.rb"), ("perl", "worker.pl"):
            with self.subTest(interpreter):
                jobs, results, client = new_queue(), new_queue(), broker.connect()
                headers = {"empty": "", "x-content-length": 1, "note": r"a\n\npath\cforged", "path": r"D\c\\tmp"}
                client.call("SEND", {"destination": jobs, **headers, "content-length": 5}, b"a\0b\n\n")
                command = [interpreter, str(CLIENTS / program), str(broker.port), jobs, results]
                subprocess.run(command, check=True, timeout=TIMEOUT)
                result = client.subscribe(results).receive()
                self.assertEqual((result.body, result.headers["path"]), (b"a\0b\n\n", r"D:\tmp"))
                self.assertEqual(broker.drain(jobs), [])

    def test_php_receives_every_message_of_a_backlog(self) -> None:
        """Its cumulative ACK would also delete the messages that its parser has dropped."""
        broker, queue = self.start_broker(), new_queue()
        broker.connect().publish(queue, range(50))
        command = ["php", str(CLIENTS / "consumer.php"), str(broker.port), queue, "50"]
        output = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, timeout=TIMEOUT).stdout
        self.assertEqual(output.split(), [str(number) for number in range(50)])
        self.assertEqual(broker.drain(queue), [])

    def test_a_long_pause_at_the_connection_limit_does_not_break_the_ruby_client(self) -> None:
        broker, jobs = self.start_broker("--max-connections", "3", disk=MIB), new_queue()
        _, count = self.fill(broker, jobs, 1000)
        consumer = broker.connect()
        command = ["ruby", str(CLIENTS / "producer.rb"), str(broker.port), new_queue()]
        producer = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        self.addCleanup(producer.communicate)
        self.addCleanup(producer.kill)
        assert producer.stdout
        self.assertEqual(producer.stdout.readline(), "sent\n")
        self.assertFalse(select.select([producer.stdout], [], [], 0.5)[0], "the producer was not paused")
        consumer.subscribe(jobs).consume(count)
        self.assertEqual(producer.stdout.readline(), "RECEIPT\n")
