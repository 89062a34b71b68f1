"""Runs either reference broker for the tests of their stores. run.sh sets the environment."""

import os
import re
import subprocess
from pathlib import Path

from broker import Broker, BrokerTest
from client import MIB, TIMEOUT, in_background

# Each name is also the environment variable with the executable. The C++ broker runs behind stomp_adapter.cpp.
KINDS = ("CPP_BROKER", "STOMP_BROKER")


class StoreBroker(Broker):
    """A broker of either kind. Both keep their messages in `database`."""

    def __init__(self, kind: str, *arguments: str, disk: int = 1024 * MIB) -> None:
        super().__init__(*arguments, disk=disk)
        self.kind = kind
        self.executable = os.environ[kind]
        self.environment = dict(os.environ)

    @property
    def database(self) -> Path:
        return self.data / "queues.db"

    def try_start(self) -> bool:
        """Returns whether the broker accepts connections, or False if it has exited first."""
        command = [*self.launcher, self.executable, "--listen", "127.0.0.1:0", "--data", str(self.data)]
        command += ["--memory-limit", str(self.memory), "--disk-limit", str(self.disk), *self.arguments]
        with self._log.open("ab") as log:
            self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, env=self.environment)
        assert self.process.stdout is not None
        announcement = in_background(self.process.stdout.readline).result(TIMEOUT)
        self.process.stdout.close()
        if not (port := re.match(rb"listening on 127.0.0.1:(\d+)", announcement)):
            self.process.wait(TIMEOUT)
            return False
        self.port = int(port[1])
        return True

    def start(self) -> None:
        if not self.try_start():
            raise AssertionError(f"the broker exited with status {self.process.returncode} before listening")


class StoreTest(BrokerTest):
    def new_store_broker(self, kind: str, *arguments: str, disk: int = 1024 * MIB) -> StoreBroker:
        """Returns a broker that has not been started, and that is closed when the test ends."""
        broker = StoreBroker(kind, *arguments, disk=disk)
        self._brokers.append(broker)
        self.addCleanup(broker.close)
        return broker
