"""scripts/check_docs.py, on pages in a temporary directory."""

import subprocess
import tempfile
import unittest
from pathlib import Path

SCRIPT = Path(__file__).resolve().parents[2] / "scripts/check_docs.py"
SOURCE = "int main() {\n    // [a]\n    one();\n    // [a]\n    two();\n    // [a]\n    three();\n    // [a]\n    // [open]\n}\n"


class CheckDocsTest(unittest.TestCase):
    def setUp(self) -> None:
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.root = Path(scratch.name)
        (self.root / "Cargo.toml").touch()
        (self.root / "main.c").write_text(SOURCE)
        (self.root / "other.md").write_text("# C++\n## C\n## A queue's `on_ready`\n```sh\n# comment\n```\n")

    def errors(self, page: str, *arguments: str) -> str:
        (self.root / "page.md").write_text(page)
        result = subprocess.run([SCRIPT, *arguments], cwd=self.root, capture_output=True, text=True, timeout=60)
        self.assertEqual(result.stderr, "")
        self.assertEqual(result.returncode, 1 if result.stdout else 0)
        return result.stdout

    def test_valid_links_pass(self) -> None:
        page = "# Top\n[a](#top) [b](other.md#c-1) [c](other.md#a-queues-on_ready) [d](https://example.invalid) `[](x)`"
        self.assertEqual(self.errors(page), "")

    def test_missing_files_are_found_in_every_link_syntax(self) -> None:
        for page in ["[wrapped\ntext](gone.md)", '![a](gone.svg "title")', "[a]: gone.md", '<img src="gone.svg">', "[a](..)"]:
            with self.subTest(page):
                self.assertIn("no such file", self.errors(page))

    def test_missing_anchors_are_found(self) -> None:
        for link in ["#c", "other.md#c-2", "other.md#comment"]:
            with self.subTest(link):
                self.assertIn("no such heading", self.errors(f"[a]({link})"))

    def test_untested_code_cannot_enter_the_manual(self) -> None:
        for marker, error in [("", "names no source"), ("<!-- main.c#a -->", "out of date"), ("<!-- gone.c -->", "gone.c"),
                              ("<!-- main.c#b -->", "must have"), ("<!-- main.c#open -->", "must have")]:
            with self.subTest(marker):
                self.assertIn(error, self.errors(f"{marker}\n```c\nold();\n```\n"))

    def test_unusual_fences_and_detached_markers_are_not_skipped(self) -> None:
        for page, error in [("```rust,no_run\n```\n", "names no source"), ("```C++\n```\n", "names no source"),
                            ("<!-- main.c -->\n\n```yaml\n```\n", "no code block")]:
            with self.subTest(page):
                self.assertIn(error, self.errors(page))

    def test_it_cannot_pass_in_the_wrong_directory(self) -> None:
        (self.root / "Cargo.toml").unlink()
        self.assertIn("root of the repository", self.errors(""))

    def test_build_directories_are_ignored(self) -> None:
        (self.root / "out").mkdir()
        (self.root / "out/CACHEDIR.TAG").touch()
        (self.root / "out/old.md").write_text("[a](gone.md)")
        self.assertEqual(self.errors(""), "")

    def test_update_changes_only_the_code(self) -> None:
        page = "Before\n<!-- main.c#a -->\n```c\n{}```\nBetween\n<!-- main.c -->\n```c\n{}```\nAfter\n"
        self.assertEqual(self.errors(page.format("", "old();\n"), "--update"), "")
        self.assertEqual((self.root / "page.md").read_text(), page.format("one();\n\nthree();\n", SOURCE))
