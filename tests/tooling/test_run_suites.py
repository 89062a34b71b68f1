"""The table at the end of `make test` and of CI must not hide a failure. These tests give tests/harness/run_suites.py their own Makefile."""

import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
MAKEFILE = f"""
cargo: ; @echo 'test result: FAILED. 5 passed; 2 failed; 1 ignored; 0 measured'; false
crash: ; @echo 'test result: ok. 3 passed; 0 failed; 0 ignored; 0 measured'; false
ctest: ; @echo ' 1/10 Test  #2: a.c ....   Passed    0.01 sec'; echo '10/10 Test #10: b.c ....***Timeout 120.00 sec'; false
unittest: ; @echo 'Ran 7 tests in 0.1s' >&2; echo 'FAILED (failures=2, errors=1)' >&2; false
skips: ; @echo 'Ran 3 tests in 0.1s'; echo 'OK (skipped=2)'
mixed: ; @echo 'Ran 9 tests in 0.1s'; echo 'FAILED (errors=1, skipped=2, expected failures=1, unexpected successes=1)'; false
subtests: ; @echo 'Ran 1 test in 0.1s'; echo 'OK (skipped=3)'
maven: ; @'{TOP}/java/count_tests.py' report.xml truncated.xml; false
script: ; @echo 'ok  one'; echo 'SKIPPED: another'
reports: ; @echo 'ok  one'; echo "$$OUTPUT"; exit $$STATUS
word := default
overridden: ; @test $(word) = other && echo 'ok  one'
test-nothing lint: ; @true
sender: ; @timeout 60 sh -c 'echo "ok  one" >pipe'
receiver: ; @timeout 60 cat pipe
"""
REPORT = """<testsuite><testcase/><testcase><system-out/></testcase><testcase><skipped/></testcase>
<testcase><failure/></testcase><testcase><error/></testcase></testsuite>"""


class RunSuitesTest(unittest.TestCase):
    def setUp(self) -> None:
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.directory = Path(scratch.name)
        (self.directory / "Makefile").write_text(MAKEFILE)
        (self.directory / "report.xml").write_text(REPORT)
        (self.directory / "truncated.xml").write_text(REPORT[:20])

    def run_suites(self, targets: str, **variables: str) -> "subprocess.CompletedProcess[str]":
        return subprocess.run([TOP / "tests/harness/run_suites.py", *targets.split()], cwd=self.directory, env={**os.environ, **variables},
                              capture_output=True, text=True, check=False)

    def check(self, targets: str, status: int, table: list[str], **variables: str) -> None:
        """Every row of the table must have two durations, which the expected rows leave out."""
        run = self.run_suites(targets, **variables)
        _header, *rows, last_line = run.stdout.rpartition("\n\n")[2].splitlines()
        rows = [row for row in rows if not row.startswith(("First failure in ", "    "))]
        durations = r" +\d+ s +\d+ s *"
        for row in rows:
            self.assertRegex(row, durations)
        self.assertEqual([*(re.sub(durations, " ", row).strip() for row in rows), last_line], table)
        self.assertEqual(run.returncode, status)

    def test_a_skipped_test_is_shown_and_is_no_failure(self) -> None:
        self.check("script", 0, ["script 1 passed, 0 failed, 1 skipped", "total", "1 passed, 0 failed"])

    def test_a_case_that_unittest_skips_has_not_passed(self) -> None:
        self.check("skips mixed subtests", 1, ["skips 1 passed, 0 failed, 2 skipped", "mixed 4 passed, 2 failed, 3 skipped",
                                               "subtests 0 passed, 0 failed, 3 skipped", "total", "5 passed, 2 failed"])

    def test_later_suites_run_after_a_failure(self) -> None:
        self.check("cargo ctest unittest", 1, ["cargo 5 passed, 2 failed, 1 skipped", "ctest 1 passed, 1 failed",
                                               "unittest 4 passed, 3 failed", "total", "10 passed, 6 failed"])

    def test_variables_from_the_command_line_reach_each_suite(self) -> None:
        self.check("overridden", 0, ["overridden 1 passed, 0 failed", "total", "1 passed, 0 failed"],
                   MAKEFLAGS="k -j2 --jobserver-auth=3,4 -- word=other")

    def test_a_crash_is_a_failure(self) -> None:
        self.check("crash", 1, ["crash 3 passed, 1 failed: it ended with an error", "total", "3 passed, 1 failed"])

    def test_a_truncated_java_report_is_a_failure(self) -> None:
        self.check("maven", 1, ["maven 2 passed, 3 failed, 1 skipped", "total", "2 passed, 3 failed"])

    def test_only_a_test_suite_has_to_run_tests(self) -> None:
        self.check("lint test-nothing", 1, ["lint", "test-nothing 0 passed, 1 failed: it ran no test", "total", "0 passed, 1 failed"])

    def test_the_end_of_the_output_repeats_the_first_failure(self) -> None:
        for line in ["FAIL: test_a (test_b.B.test_a)", "ERROR: test_a (test_b.B.test_a)", "usage::threads::a --- FAILED",
                     "error: test failed, to rerun pass `--lib`", "error[E0425]: cannot find value", "a.c:1:9: error: unused variable",
                     "10/10 Test #10: b.c ....***Timeout 120.00 sec", "a_test.cpp:7: ERROR: CHECK( false ) is NOT correct!",
                     "[ERROR] org.queuecore.ATest.b <<< FAILURE!", "FAILED after 3 tests", "3 FAILED: hangs (first: seed 12)"]:
            with self.subTest(line):
                output = self.run_suites("reports lint", OUTPUT=f"1\n2\n3\n4\n{line}\nFAILED: a later test", STATUS="1").stdout
                self.assertEqual(output.splitlines()[-6:-1], ["First failure in reports:", "    2", "    3", "    4", f"    {line}"])

    def test_a_failure_in_an_unknown_format_is_repeated_by_a_later_run(self) -> None:
        file = str(self.directory / "results")
        self.run_suites("reports", OUTPUT="seed 2 differs", STATUS="1", SUITE_RESULTS=file)
        self.assertIn("    seed 2 differs\n", self.run_suites("lint", SUITE_RESULTS=file).stdout)

    def test_a_suite_that_passes_may_print_the_failures_that_it_expects(self) -> None:
        run = self.run_suites("reports", OUTPUT="ERROR: expected", STATUS="0")
        self.assertEqual(run.returncode, 0)
        self.assertNotIn("First failure", run.stdout)

    def test_lanes_run_in_parallel(self) -> None:
        os.mkfifo(self.directory / "pipe")
        self.check("sender + receiver", 0, ["sender", "receiver 1 passed, 0 failed", "total", "1 passed, 0 failed"])

    def test_a_failure_in_any_lane_fails_the_run(self) -> None:
        failure = "ctest 1 passed, 1 failed"
        self.check("ctest + lint", 1, [failure, "lint", "total", "1 passed, 1 failed"])
        self.check("lint + ctest", 1, ["lint", failure, "total", "1 passed, 1 failed"])

    def test_the_last_table_includes_the_failure_of_an_earlier_run(self) -> None:
        file, failure = str(self.directory / "results"), "ctest 1 passed, 1 failed"
        self.check("ctest", 1, [failure, "total", "1 passed, 1 failed"], SUITE_RESULTS=file)
        self.check("lint", 1, [failure, "lint", "total", "1 passed, 1 failed"], SUITE_RESULTS=file)
