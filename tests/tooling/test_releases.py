"""Users pin the commits in tests/upgrade/releases.txt, and the ABI check and the upgrade tests compare with the last one."""

import re
import unittest
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]


class ReleasesTest(unittest.TestCase):
    def test_no_earlier_release_lacks_its_commit(self) -> None:
        # A commit cannot contain its own hash, so the newest version may still be missing.
        _newest, *earlier = re.findall(r"(?m)^## (\d\S+)", (TOP / "CHANGELOG.md").read_text())
        listed = re.findall(r"(?m)^(\S+) [0-9a-f]{7,}$", (TOP / "tests/upgrade/releases.txt").read_text())
        self.assertEqual(listed[: len(earlier)], earlier[::-1])
