"""Edits the C header in a small repository whose only commit is the release 0.5.0, and runs scripts/check-abi.sh there."""

import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
FILES = ("scripts/check-abi.sh", "scripts/common.sh", "scripts/compare_abi.py", "scripts/has-commit.sh", "tests/abi.txt")
HEADERS = ("include/queuecore.h", "include/queuecore/read_pool_scheduler.hpp")
FUNCTION = "qc_status qc_history_clear(qc_history *history);"
CONSTANT = "#define QC_NO_TIME INT64_MIN"
BREAKS = {"a removed function": (FUNCTION, ""), "a changed constant": (CONSTANT, "#define QC_NO_TIME 0")}


class CheckAbiTest(unittest.TestCase):
    def setUp(self) -> None:
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.repository = Path(directory.name)
        for name in FILES + HEADERS:
            (self.repository / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(TOP / name, self.repository / name)
        release = """git init --quiet; git add .; git -c user.name=test -c user.email= -c commit.gpgsign=false commit --quiet -m release
            mkdir tests/upgrade; echo "0.5.0 $(git rev-parse HEAD)" >tests/upgrade/releases.txt"""
        subprocess.run(["bash", "-ec", release], cwd=self.repository, check=True, timeout=60)

    def edit(self, version: str, old: str, new: str) -> None:
        header = (TOP / "include/queuecore.h").read_text()
        self.assertEqual(header.count(old), 1, old)
        (self.repository / "include/queuecore.h").write_text(header.replace(old, new))
        (self.repository / "Cargo.toml").write_text(f'version = "{version}"\n')

    def complaint(self, *arguments: str) -> str:
        """Returns the error message, which is empty if the check passes."""
        run = subprocess.run([self.repository / "scripts/check-abi.sh", *arguments], capture_output=True, text=True, check=False, timeout=60)
        self.assertEqual(run.returncode, 1 if run.stderr else 0)
        return run.stderr

    def test_a_break_cannot_be_recorded_under_the_released_soname(self) -> None:
        for name, change in BREAKS.items():
            with self.subTest(name):
                self.edit("0.5.1", *change)
                self.assertIn("would break the binaries of 0.5.0", self.complaint("--update"))

    def test_a_break_under_a_new_soname_passes_only_once_it_is_recorded(self) -> None:
        for name, change in BREAKS.items():
            with self.subTest(name):
                self.edit("0.6.0", *change)
                self.assertIn("tests/abi.txt does not match", self.complaint())
                self.assertEqual(self.complaint("--update"), "")
                self.assertEqual(self.complaint(), "")

    def test_a_new_function_keeps_the_soname(self) -> None:
        self.edit("0.5.1", FUNCTION, FUNCTION + "\nvoid qc_new(void);")
        self.assertEqual(self.complaint("--update"), "")
