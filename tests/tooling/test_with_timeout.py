"""tests/harness/with-timeout.sh must turn a hang into a failure, and leave no process behind that keeps the suite's output open."""

import os
import signal
import subprocess
import unittest
from pathlib import Path

SCRIPT = Path(__file__).resolve().parents[2] / "tests/harness/with-timeout.sh"
HANGS_IN_A_CHILD = "sleep 600 & echo started; wait"


class WithTimeoutTest(unittest.TestCase):
    def start(self, command: str, seconds: int) -> "subprocess.Popen[str]":
        # The shell may have started the tests with Ctrl-C ignored.
        return subprocess.Popen([SCRIPT, "sh", "-c", command], env={**os.environ, "TEST_TIMEOUT": str(seconds)}, text=True,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL))

    def test_the_output_and_the_exit_status_pass_through(self) -> None:
        program = self.start("echo result; exit 3", 600)
        self.assertEqual(program.communicate(timeout=60)[0], "result\n")
        self.assertEqual(program.returncode, 3)

    def test_a_hang_fails(self) -> None:
        program = self.start(HANGS_IN_A_CHILD, 1)
        self.assertIn("sh timed out", program.communicate(timeout=60)[0])
        self.assertEqual(program.returncode, 124)

    def test_ctrl_c_stops_the_program(self) -> None:
        program = self.start(HANGS_IN_A_CHILD, 600)
        assert program.stdout
        self.assertEqual(program.stdout.readline(), "started\n")
        program.send_signal(signal.SIGINT)
        program.communicate(timeout=60)
        self.assertNotEqual(program.returncode, 0)
