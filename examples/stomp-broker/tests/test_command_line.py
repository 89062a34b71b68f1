"""The broker says where it keeps its data, and explains why it cannot start."""

import contextlib
import sqlite3
import subprocess
import tempfile
from pathlib import Path

from broker import BrokerTest
from client import TIMEOUT


class CommandLine(BrokerTest):
    def setUp(self) -> None:
        self.broker = self.start_broker()
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = Path(directory.name).resolve()

    def assert_fails(self, message: str, *arguments: str, listen: str = "127.0.0.1:0") -> None:
        command = [self.broker.executable, "--listen", listen, *arguments]
        result = subprocess.run(command, cwd=self.directory, capture_output=True, text=True, timeout=TIMEOUT)
        self.assertIn(result.returncode, (1, 2))
        self.assertIn(message, result.stderr)

    def start_and_stop(self, address: str) -> tuple[str, str]:
        """Returns the first line of standard output, and standard error."""
        command, pipe = [self.broker.executable, "--listen", address], subprocess.PIPE
        with subprocess.Popen(command, cwd=self.directory, stdout=pipe, stderr=pipe, text=True) as process:
            assert process.stdout
            line = process.stdout.readline()
            process.terminate()
            return line, process.communicate()[1]

    def test_the_default_data_directory_is_announced(self) -> None:
        line, errors = self.start_and_stop("127.0.0.1:0")
        self.assertIn(f"with data in {self.directory / 'stomp-broker-data'}", line)
        self.assertEqual(errors, "")

    def test_another_address_gets_a_warning(self) -> None:
        self.assertIn("an example without authentication", self.start_and_stop("127.0.0.2:0")[1])

    def test_a_second_instance_cannot_use_the_same_directory(self) -> None:
        self.assert_fails("another broker is using this directory", "--data", str(self.broker.data))

    def test_a_port_in_use_is_reported_before_any_file_is_created(self) -> None:
        address = f"127.0.0.1:{self.broker.port}"
        self.assert_fails(f"cannot listen on {address}: Address already in use", listen=address)
        self.assertEqual(list(self.directory.iterdir()), [])

    def test_bad_options_are_explained(self) -> None:
        self.assert_fails("expected a size such as", "--memory-limit", "lots")
        self.assert_fails("must be from 1MiB", "--disk-limit", "0")
        self.assert_fails("must be from 256 to 1MiB", "--max-header-bytes", "2MiB")
        self.assert_fails("--max-ids", "--max-ids", "0")
        self.assert_fails("unexpected argument", "--colour")
        self.assert_fails("cannot listen on nonsense", listen="nonsense")

    def test_a_database_of_another_format_is_refused(self) -> None:
        with contextlib.closing(sqlite3.connect(self.directory / "queues.db")) as database:
            database.execute("PRAGMA user_version = 2")
        self.assert_fails("a format that this broker cannot read", "--data", ".")
