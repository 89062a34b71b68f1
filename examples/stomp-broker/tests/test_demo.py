"""The demo runs to its end, and cleans up when it is interrupted."""

import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from broker import BrokerTest


class Demo(BrokerTest):
    def setUp(self) -> None:
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.temporary_files = Path(directory.name)
        command = [sys.executable, "-u", str(Path(__file__).parent.parent / "demo.py"), os.environ["STOMP_BROKER"]]
        environment = {**os.environ, "TMPDIR": directory.name}
        self.demo = subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment, start_new_session=True)
        self.addCleanup(self.demo.wait)
        self.addCleanup(self.demo.terminate)

    def finish(self, expected_status: int) -> str:
        """Returns the remaining output."""
        output = self.demo.communicate()[0]
        self.assertEqual(self.demo.returncode, expected_status, output)
        self.assertEqual(list(self.temporary_files.iterdir()), [])
        with self.assertRaises(ProcessLookupError, msg="a broker is still running"):
            os.killpg(self.demo.pid, 0)
        return output

    def test_the_demo_receives_every_confirmed_message_and_reports_its_figures(self) -> None:
        self.assertRegex(self.finish(0), r"arrived, in order.\nPeak RSS: \d+ MiB.*\nMessages per read: \d+")

    def test_an_interrupted_demo_leaves_neither_a_broker_nor_files(self) -> None:
        assert self.demo.stdout
        self.assertTrue(any("listening" in line for line in self.demo.stdout), "the broker did not start")
        self.demo.send_signal(signal.SIGINT)
        self.finish(130)
