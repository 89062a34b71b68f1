"""Runs the Makefile in a checkout whose path has a space. A crate of one function stands in for the library."""

import os
import re
import shlex
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
COPIED = ("Makefile", "*/targets.mk", "build.rs", "scripts/*.sh", "tests/harness/run_suites.py",
          "cmake/*", "include/**/*.h*", "bindings/blazingmq/**/*.h")
CRATE = {
    "Cargo.toml": '[package]\nname = "queuecore"\nversion = "0.5.0"\nedition = "2024"\n'
                  '[lib]\ncrate-type = ["cdylib", "staticlib"]\n[features]\nheader = []\n',
    "Cargo.lock": 'version = 4\n[[package]]\nname = "queuecore"\nversion = "0.5.0"\n',
    "src/lib.rs": '#[unsafe(no_mangle)] extern "C" fn qc_version() {}\n',
}
# The make that runs these tests must not direct the one under test, least of all its `clean`.
INHERITED = re.compile("CARGO_(TARGET_DIR|BUILD_|TERM_)|MAKE|LIBRARY_BUILT_IN|DESTDIR|PREFIX|LIBDIR|BUILT|SUITE_RESULTS|TEST_SCALE")


class MakeTest(unittest.TestCase):
    def setUp(self) -> None:
        self.scratch = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.checkout = self.scratch / "my projects/queuecore"
        for source in (source for pattern in COPIED for source in TOP.glob(pattern)):
            copy = self.checkout / source.relative_to(TOP)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, copy)
        (self.checkout / "src").mkdir()
        for name, text in CRATE.items():
            (self.checkout / name).write_text(text)
        self.environment = {name: value for name, value in os.environ.items() if not INHERITED.match(name)}

    def run_command(self, *command: str, status: int = 0) -> str:
        run = subprocess.run(command, cwd=self.checkout, env=self.environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                             text=True, check=False, timeout=300)
        self.assertEqual(run.returncode, status, run.stdout)
        return run.stdout

    def build_with_stub_ldconfig(self) -> None:
        """Makes the user look like root, and replaces ldconfig with a program that only reports its call."""
        self.run_command("make", "build")
        stubs = self.scratch / "stubs"
        stubs.mkdir()
        for name, body in {"id": "echo 0", "ldconfig": "echo ldconfig ran"}.items():
            (stubs / name).write_text(f"#!/bin/sh\n{body}\n")
            (stubs / name).chmod(0o755)
        self.environment["PATH"] = f"{stubs}:{os.environ['PATH']}"

    def test_clean_spares_the_directory_that_the_first_word_of_the_path_names(self) -> None:
        neighbour = self.scratch / "my"
        neighbour.mkdir()
        for chosen in ("", "build output", f"{self.scratch}/my output", f"{self.scratch}/my $x 'output'"):
            with self.subTest(CARGO_TARGET_DIR=chosen):
                output = self.checkout / (chosen or "target")
                output.mkdir()
                self.run_command("make", "clean", *([f"CARGO_TARGET_DIR={chosen}"] if chosen else []))
                self.assertTrue(neighbour.exists())
                self.assertFalse(output.exists())

    def test_no_recipe_splits_the_path(self) -> None:
        targets = re.findall(r"(?m)^  make (\S+)", self.run_command("make", "help-all"))
        self.assertIn("test-all", targets)
        words = shlex.split(self.run_command("make", "--dry-run", *targets))
        self.assertEqual([word for word in words if word.endswith(f"{self.scratch}/my")], [])

    def test_build_and_install_write_only_where_they_are_told_to(self) -> None:
        self.run_command("make", "build", "install", f"DESTDIR={self.scratch}/staged files", "PREFIX=/opt/my prefix")
        self.assertTrue((self.scratch / "staged files/opt/my prefix/lib/libqueuecore.so").exists())
        self.assertEqual(sorted(os.listdir(self.scratch)), ["my projects", "staged files"])

    def test_build_is_silent_only_if_there_is_nothing_to_do(self) -> None:
        self.assertIn("Compiling queuecore", self.run_command("make", "build"))
        self.assertEqual(self.run_command("make", "build"), "")

    def test_build_does_not_hide_an_error(self) -> None:
        (self.checkout / "src/lib.rs").write_text('compile_error!("Finished in error");\n')
        self.assertIn("error: Finished in error", self.run_command("make", "build", status=2))

    def test_progress_stays_out_of_the_test_log(self) -> None:
        self.assertNotIn("Compiling", self.run_command("tests/harness/run_suites.py", "build"))
        self.assertTrue((self.checkout / "target/release/libqueuecore.so").exists())

    def test_a_private_installation_leaves_the_linker_cache_alone(self) -> None:
        self.build_with_stub_ldconfig()
        for place in ("PREFIX", "DESTDIR"):
            with self.subTest(place):
                self.assertNotIn("ldconfig ran", self.run_command("make", "install", f"{place}={self.scratch}/{place}"))

    def test_an_unexpanded_tilde_does_not_become_a_directory(self) -> None:
        self.run_command("make", "build")
        self.assertIn("$HOME", self.run_command("make", "install", "PREFIX=~/queuecore-test", status=2))
        self.assertFalse((self.checkout / "~").exists())

    def test_a_system_installation_updates_the_linker_cache(self) -> None:
        # Only the installation's own mount namespace sees the files, in empty file systems that vanish with it.
        isolated = ["unshare", "--map-root-user", "--mount", "sh", "-ec",
                    'for part in lib include; do mount -t tmpfs none /usr/local/$part; done; exec "$@"', "sh"]
        if subprocess.run([*isolated, "true"], capture_output=True, check=False).returncode != 0:
            self.skipTest("this machine forbids user namespaces")
        self.build_with_stub_ldconfig()
        for arguments in ([], ["PREFIX=/usr/local/"]):
            with self.subTest(arguments):
                self.assertIn("ldconfig ran", self.run_command(*isolated, "make", "install", *arguments))
