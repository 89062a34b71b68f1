"""Modules that were built with the C++ headers of different releases must not share code or objects silently."""

import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
VERSION = re.findall(r'(?m)^version = "(.*)"', (TOP / "Cargo.toml").read_text())[0]
NAMESPACE = "v" + VERSION.replace(".", "_")

INTERFACE = """#include <queuecore/usage.hpp>
void use_tracker(const queuecore::Usage* tracker);
const queuecore::Usage* find_tracker();
"""
PROGRAM = INTERFACE + "void use_tracker(const queuecore::Usage*) {} const queuecore::Usage* find_tracker() { return nullptr; }"
PLUGIN = INTERFACE + "int main() { use_tracker(find_tracker()); }"


class CppNamespaceTest(unittest.TestCase):
    def setUp(self) -> None:
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = Path(directory.name)

    def compile(self, source: str, headers: Path, name: str, *flags: str) -> Path:
        output = self.directory / name
        command = ["g++", "-std=c++23", f"-I{headers}", *flags, "-x", "c++", "-c", "-", "-o", str(output)]
        subprocess.run(command, input=source, text=True, check=True, cwd=TOP, timeout=300)
        return output

    def missing_functions(self, plugin_headers: Path) -> set[str]:
        objects = [self.compile(PROGRAM, TOP / "include", "program.o"), self.compile(PLUGIN, plugin_headers, "plugin.o")]
        run = subprocess.run(["g++", *objects, "-o", self.directory / "linked"], capture_output=True, text=True, check=False, timeout=60)
        missing = set(re.findall(r"\w+_tracker", run.stderr))
        self.assertEqual(run.returncode != 0, bool(missing), run.stderr)
        return missing

    def test_every_inline_function_has_the_release_in_its_name(self) -> None:
        flags = ("-fkeep-inline-functions", "-Ibindings/blazingmq", "-Ibindings/blazingmq/tests/bde")
        wrappers = self.compile('#include "tests/platforms/wrappers.cpp"', TOP / "include", "wrappers.o", *flags)
        symbols = subprocess.check_output(["nm", "--demangle", wrappers], text=True, timeout=60)
        # The headers for BlazingMQ replace its own classes, whose names they must keep.
        self.assertEqual(set(re.findall(r"\bqueuecore::(\w+)", symbols)), {NAMESPACE, "blazingmq"})

    def test_a_module_of_another_release_cannot_link_to_functions_that_pass_an_object(self) -> None:
        self.assertEqual(self.missing_functions(TOP / "include"), set())
        other_release = Path(shutil.copytree(TOP / "include", self.directory / "include"))
        header = other_release / "queuecore.h"
        header.write_text(header.read_text().replace(NAMESPACE, "v9_9_9"))
        self.assertEqual(self.missing_functions(other_release), {"use_tracker", "find_tracker"})
