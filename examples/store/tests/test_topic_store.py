"""Damages the store of examples/fan_out, and follows the advice that the broker and salvage.py give."""

import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from client import TIMEOUT
from test_corrupt_log import erase, flip
from test_orphaned_log import REFUSAL, REMAINS
from test_salvage import PAGE, TOOL, query, snapshot

ADVICE = '"A corrupt store" in examples/fan_out/README.md'


def run(*command: object, directory: Path | None = None) -> subprocess.CompletedProcess[str]:
    return subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=TIMEOUT, cwd=directory)


class TopicStore(unittest.TestCase):
    def crash(self) -> None:
        """Leaves a new store with 200 confirmed messages, which are only in the log."""
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = Path(directory.name)
        self.database, self.log = self.directory / "topics.db", self.directory / "topics.db-wal"
        self.assertEqual(self.stored(self.database, 200), 200)

    def stored(self, database: Path, publishes: int = 0) -> int:
        result = run(os.environ["TOPIC_BROKER"], database, publishes)
        self.assertEqual(result.returncode, 0, result.stderr)
        return int(result.stdout)

    def assert_start_fails(self, reason: str) -> None:
        error = run(os.environ["TOPIC_BROKER"], self.database, 0).stderr
        self.assertRegex(error, f"{reason}.*{ADVICE}")
        self.assertNotIn("salvage.py", error)

    def assert_salvage_is_refused(self, reason: str, *options: str) -> None:
        files = set(self.directory.iterdir())
        result = run(sys.executable, TOOL, *options, self.database, self.directory / "new")
        self.assertEqual((result.returncode, result.stdout), (1, ""))
        self.assertIn(reason, result.stderr)
        self.assertEqual(set(self.directory.iterdir()), files)

    def follow_the_readme(self) -> str:
        readme = (TOOL.parent.parent / "fan_out/README.md").read_text()
        commands = re.findall(r"## A corrupt store.*?```sh\n(.*?)```", readme, re.DOTALL)[0]
        return run("sh", "-e", "-c", commands, directory=self.directory).stdout

    def test_an_orphaned_log_is_kept_and_can_be_saved_or_deleted(self) -> None:
        for remains in REMAINS:
            self.crash()
            self.database.unlink()
            if remains is not None:
                self.database.write_bytes(remains)
            before = snapshot(self.directory)
            self.assert_start_fails(REFUSAL)
            self.assertEqual(snapshot(self.directory), before)
            self.assert_salvage_is_refused(ADVICE)
            self.assertEqual(self.follow_the_readme().split(), ["wal", "ok", "200"])
            self.assertEqual(self.stored(self.directory / "saved/topics.db"), 200)
            self.log.unlink()
            self.assertEqual(self.stored(self.database, 1), 1)

    def test_the_readme_does_not_accept_a_log_that_lacks_older_pages(self) -> None:
        self.crash()
        query(self.database, "PRAGMA wal_checkpoint(TRUNCATE)")
        self.assertEqual(self.stored(self.database, 50), 250)
        self.database.unlink()
        self.assertNotRegex(self.follow_the_readme(), r"ok\n\d")

    def test_a_corrupt_log_does_not_lead_to_salvage(self) -> None:
        self.crash()
        self.log.write_bytes(flip(self.log.read_bytes(), self.log.stat().st_size // 2))
        self.assert_start_fails("-wal is corrupt")
        for options in (), ("--store", "cpp"), ("--store", "stomp"):
            self.assert_salvage_is_refused(ADVICE, *options)

    def test_salvage_does_not_report_success_for_a_store_that_it_cannot_recognize(self) -> None:
        self.crash()
        query(self.database, "PRAGMA wal_checkpoint(TRUNCATE)")
        self.database.write_bytes(erase(self.database.read_bytes(), 0, PAGE))
        self.assert_start_fails("not a database")
        for store in "cpp", "stomp":
            self.assert_salvage_is_refused(f"found no message of a {store} store", "--store", store)
