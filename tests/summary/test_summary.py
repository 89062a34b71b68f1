"""The last lines of `make test` must not hide a failure. These tests give scripts/run_suites.py a Makefile of their own."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

RUNNER = Path(__file__).resolve().parents[2] / "scripts/run_suites.py"
MAKEFILE = """
cargo: ; @echo 'test result: FAILED. 5 passed; 2 failed; 1 ignored; 0 measured'; false
crash: ; @echo 'test result: ok. 3 passed; 0 failed; 0 ignored; 0 measured'; false
ctest: ; @echo ' 1/10 Test  #2: a.c ....   Passed    0.01 sec'; echo '10/10 Test #10: b.c ....***Timeout 120.00 sec'; false
script: ; @echo 'ok  one'; echo 'SKIPPED: another'
word := default
overridden: ; @test $(word) = other && echo 'ok  one'
nothing: ; @true
maven: ; @mkdir -p java/a/target/failsafe-reports && cp report.xml java/a/target/failsafe-reports/TEST-A.xml; false
"""
REPORT = """<testsuite><testcase/><testcase><system-out/></testcase><testcase><skipped/></testcase>
<testcase><failure/></testcase><testcase><error/></testcase></testsuite>"""


class SummaryTest(unittest.TestCase):
    def check(self, targets: str, status: int, last_lines: list[str]) -> None:
        with tempfile.TemporaryDirectory() as folder:
            Path(folder, "Makefile").write_text(MAKEFILE)
            Path(folder, "report.xml").write_text(REPORT)
            run = subprocess.run([str(RUNNER), *targets.split()], cwd=folder, capture_output=True, text=True, check=False)
        self.assertEqual([" ".join(line.split()) for line in run.stdout.splitlines()[-len(last_lines):]], last_lines)
        self.assertEqual(run.returncode, status)

    def test_a_skipped_test_is_shown_and_is_no_failure(self) -> None:
        self.check("script", 0, ["script 1 passed, 0 failed, 1 skipped", "1 passed, 0 failed"])

    def test_later_suites_run_after_a_failure(self) -> None:
        self.check("cargo ctest", 1, ["cargo 5 passed, 2 failed, 1 skipped", "ctest 1 passed, 1 failed", "6 passed, 3 failed"])

    def test_variables_from_the_command_line_reach_each_suite(self) -> None:
        with mock.patch.dict(os.environ, MAKEFLAGS="k -j2 --jobserver-auth=3,4 -- word=other"):
            self.check("overridden", 0, ["1 passed, 0 failed"])

    def test_a_crash_is_a_failure(self) -> None:
        self.check("crash", 1, ["crash 3 passed, 1 failed: it ended with an error", "3 passed, 1 failed"])

    def test_earlier_reports_do_not_count(self) -> None:
        self.check("maven nothing", 1,
                   ["maven 2 passed, 2 failed, 1 skipped", "nothing 0 passed, 1 failed: it ran no test", "2 passed, 3 failed"])


if __name__ == "__main__":
    unittest.main()
