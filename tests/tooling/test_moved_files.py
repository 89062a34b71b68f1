"""The linters skip files that have only moved, so a real change must never look like a move."""

import subprocess
import tempfile
import unittest
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]


def output_of(commands: str, *arguments: str) -> str:
    """Runs the commands in an empty directory, with the functions of scripts/common.sh."""
    with tempfile.TemporaryDirectory() as directory:
        script = f'source scripts/common.sh; cd "$0"; {commands}'
        return subprocess.check_output(["bash", "-ec", script, directory, *arguments], cwd=TOP, text=True, timeout=60)


class MovedFilesTest(unittest.TestCase):
    def test_a_file_is_followed_through_moves_and_rewrites(self) -> None:
        self.assertEqual(output_of("""
            commit() { git add . && git -c user.name=test -c user.email= -c commit.gpgsign=false commit --quiet -m step; }
            git init --quiet; echo old >a; echo other >stays; commit
            git mv a b; commit; echo rewritten >b; commit; git mv b c
            moves_since HEAD~2"""), "a c\n")

    def test_only_paths_and_comments_may_differ(self) -> None:
        for old, new, expected in [
            ('#include "../a.h"', '#include "../harness/a.h"', "same"),
            ("// see a.h", "// see harness/a.h", "same"),
            ('#include "../a.h"', '#include "../b.h"', "changed"),
            ("int a; // one", "int b; // one", "changed"),
            ("// NOLINTNEXTLINE", "// checked", "changed"),
            ("// one line", "// continued \\", "changed"),
        ]:
            with self.subTest(new):
                command = 'is_same_code <(echo "$1") <(echo "$2") && printf same || printf changed'
                self.assertEqual(output_of(command, old, new), expected)
