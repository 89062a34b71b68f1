"""Asks find_package for versions of a package that consists of our version file and a one-line header."""

import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]


class PackageVersionTest(unittest.TestCase):
    def check(self, installed: str, accepted: list[str], refused: list[str]) -> None:
        prefix = Path(self.enterContext(tempfile.TemporaryDirectory()))
        package = shutil.copytree(TOP / "cmake", prefix / "lib/cmake/queuecore")
        (package / "queuecoreConfig.cmake").write_text("")
        (prefix / "include").mkdir()
        (prefix / "include/queuecore.h").write_text("#define QC_VERSION ({} << 16 | {} << 8 | {})\n".format(*installed.split(".")))
        script = prefix / "find.cmake"
        script.write_text("".join(f"""
            find_package(queuecore {request} QUIET NO_DEFAULT_PATH PATHS "{prefix}")
            if(queuecore_FOUND)
              message(STATUS "{request}")
            endif()""" for request in accepted + refused))
        output = subprocess.check_output(["cmake", "-P", script], text=True, timeout=60)
        self.assertEqual([line.removeprefix("-- ") for line in output.splitlines()], accepted)

    def test_a_plain_version_gets_neither_an_older_library_nor_another_soname(self) -> None:
        self.check("0.5.2", accepted=["", "0.5", "0.5.1", "0.5.2"], refused=["0.5.3", "0.4.12", "0.6", "1"])
        self.check("1.5.2", accepted=["1", "1.4"], refused=["1.6", "0.5", "2"])

    def test_an_exact_version_gets_no_other(self) -> None:
        self.check("0.5.2", accepted=["0.5.2 EXACT"], refused=["0.5.1 EXACT", "0.5.3 EXACT", "0.5 EXACT"])

    def test_the_upper_end_of_a_range_is_not_ignored(self) -> None:
        self.check("0.5.2", accepted=["0.5...0.5.2", "0.5...<0.5.3", "0.5.2...0.5.2"], refused=["0.5...0.5.1", "0.5...<0.5.2", "0.4...0.5"])

    def test_a_range_may_start_at_an_earlier_soname(self) -> None:
        self.check("0.5.2", accepted=["0.4...<0.6", "0.4.12...1", "0.5.2...<0.7"], refused=["0.5.3...<0.7", "0.3...<0.5"])
