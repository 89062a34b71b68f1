"""A client whose machine vanishes loses its messages, and a live one that stops reading keeps them.

The broker runs in a private network namespace. Its clients are in a second one, and vanish when they lose their address.
"""

import os
import socket
import subprocess
import sys
import time

from broker import BrokerTest
from client import TIMEOUT, Client, number_of

UNREACHABLE_TIMEOUT = 4
BROKER_ADDRESS, LOST_ADDRESS, LIVE_ADDRESS = "192.0.2.1", "192.0.2.2", "192.0.2.3"

# Connects within a namespace, and passes the socket to the test.
CONNECT = """
import socket, sys
connection = socket.create_connection((sys.argv[1], int(sys.argv[2])), source_address=(sys.argv[3], 0))
socket.send_fds(socket.socket(fileno=0), [b"."], [connection.fileno()])
"""


class VanishedClients(BrokerTest):
    def new_namespace(self, *command: str) -> tuple[int, list[str]]:
        """Returns the process that keeps the namespace alive, and a prefix for the commands that should run in it."""
        pipe = subprocess.PIPE
        holder = subprocess.Popen([*command, "sh", "-c", "echo && exec cat"], stdin=pipe, stdout=pipe)
        self.addCleanup(holder.communicate)
        if not (holder.stdout and holder.stdout.readline()):
            self.skipTest("this machine does not allow user namespaces")
        return holder.pid, ["nsenter", "--target", str(holder.pid), "--user", "--net", "--preserve-credentials"]

    @staticmethod
    def configure(namespace: list[str], *commands: str) -> bool:
        environment = {"PATH": os.environ["PATH"] + ":/usr/sbin:/sbin"}
        batch = [*namespace, "ip", "-batch", "-"]
        return subprocess.run(batch, input="\n".join(commands) + "\n", text=True, env=environment).returncode == 0

    def setUp(self) -> None:
        _, server = self.new_namespace("unshare", "--map-root-user", "--net")
        pid, self.clients = self.new_namespace(*server, "unshare", "--net")
        if not self.configure(server, f"link add name server type veth peer name clients netns {pid}"):
            self.skipTest("this machine has no virtual Ethernet devices")
        self.assertTrue(self.configure(server, f"address add {BROKER_ADDRESS}/24 dev server", "link set server up"))
        addresses = [f"address add {address}/24 dev clients" for address in (LIVE_ADDRESS, LOST_ADDRESS)]
        self.assertTrue(self.configure(self.clients, *addresses, "link set clients up"))
        self.broker = self.new_broker("--unreachable-timeout", str(UNREACHABLE_TIMEOUT))
        self.broker.launcher, self.broker.address = server, BROKER_ADDRESS
        self.broker.start()

    def connect(self, source: str) -> Client:
        ours, theirs = socket.socketpair()
        with ours, theirs:
            command = [*self.clients, sys.executable, "-c", CONNECT, BROKER_ADDRESS, str(self.broker.port), source]
            subprocess.run(command, stdin=theirs.fileno(), check=True, timeout=TIMEOUT)
            client = Client(socket.socket(fileno=socket.recv_fds(ours, 1, 1)[1][0]))
        self.addCleanup(client.close)
        client.handshake()
        return client

    def test_only_the_messages_of_unreachable_clients_return(self) -> None:
        """Keepalive finds the idle one. The others have a message in transit, or a full window."""
        producer, queues = self.connect(LIVE_ADDRESS), ["/queue/idle", "/queue/in-transit", "/queue/full"]
        live_idle, live_full = [self.connect(LIVE_ADDRESS).subscribe(f"/queue/live{index}") for index in (0, 1)]
        for queue in queues:
            self.connect(LOST_ADDRESS).subscribe(queue)
        for queue in "/queue/full", "/queue/live1":
            producer.publish(queue, range(100), 100_000)
        for queue in "/queue/idle", "/queue/live0":
            producer.publish(queue, [0])
        time.sleep(0.3)
        self.assertTrue(self.configure(self.clients, f"address del {LOST_ADDRESS}/24 dev clients"))
        producer.publish("/queue/in-transit", [0])
        for queue in queues:
            heir = self.connect(LIVE_ADDRESS).subscribe(queue)
            while "redelivered" not in (message := heir.receive()).headers:
                heir.ack(message)
            self.assertEqual(number_of(message), 0, queue)

        time.sleep(UNREACHABLE_TIMEOUT)
        self.assert_numbers(live_full.consume(100), range(100))
        self.assertEqual(live_idle.consume(1), [0])
        live_idle.disconnect()
