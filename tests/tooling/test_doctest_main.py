"""A C++ test must not be left out or fail without notice. These tests link tests/harness/doctest_main.cpp with their own program."""

import os
import re
import resource
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
PROGRAM = """
#include "tests/harness/test_case.hpp"
TEST_CASE("passes_first") { puts("first"); }
TEST_CASE("fails") { try { CHECK(false); } catch (...) {} puts("continued"); }
TEST_CASE("throws") { throw 1; }
TEST_CASE("hangs") { pause(); }
TEST_CASE("exceeds_its_bound") { DOCTEST_CHECK_LE(2, 1); }
TEST_CASE("passes_never" * doctest::skip()) {}
TEST_CASE("passes_last") { puts("last"); }
"""


def shell(command: str, text: str = "") -> str:
    return subprocess.run(["bash", "-ec", command], cwd=TOP, input=text, text=True, check=True, stdout=subprocess.PIPE).stdout


class DoctestMainTest(unittest.TestCase):
    program: str

    @classmethod
    def setUpClass(cls) -> None:
        directory = tempfile.TemporaryDirectory()
        cls.addClassCleanup(directory.cleanup)
        cls.program = f"{directory.name}/program"
        shell(f'source scripts/common.sh; g++ -std=c++23 -I. -x c++ - -x none "$(doctest_main)" -o "{cls.program}"', PROGRAM)

    def run_program(self, *arguments: str) -> "subprocess.CompletedProcess[str]":
        return subprocess.run([self.program, *arguments], text=True, capture_output=True, timeout=60,
                              preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_CORE, (0, 0)))

    def test_a_filter_runs_only_its_tests(self) -> None:
        for arguments in (["passes"], ["passes_f", "passes_l"], ["-tc=*first,*last"], ["--test-case=PASSES*"]):
            result = self.run_program(*arguments)
            self.assertEqual((result.returncode, result.stdout), (0, "first\nlast\n"), arguments)

    def test_a_mistyped_filter_fails(self) -> None:
        for arguments in (["typo"], ["passes", "typo"], ["-tc=typo"], ["-tc=passes*,typo"], ["--source-file=typo"], ["-tce=*"],
                          ["typo", "--exit"]):
            result = self.run_program(*arguments)
            self.assertEqual(result.returncode, 2, arguments)
            self.assertIn("No test", result.stderr)

    def test_listing_the_tests_succeeds_without_running_them(self) -> None:
        result = self.run_program("--list-test-cases")
        self.assertEqual(result.returncode, 0)
        self.assertIn("hangs", result.stdout)

    def test_nothing_runs_after_a_failed_assertion_or_an_exception(self) -> None:
        for name in ("fails", "throws"):
            result = self.run_program(name, "passes")
            self.assertEqual((result.returncode, result.stdout), (-signal.SIGABRT, "first\n"))
            self.assertIn(f"  {name}\n", result.stderr)

    def test_a_later_success_does_not_hide_an_exceeded_bound(self) -> None:
        self.assertEqual(self.run_program("exceeds", "passes").returncode, 1)

    def test_a_test_that_skips_itself_is_reported(self) -> None:
        self.assertEqual(re.findall("SKIPPED: (.*)", self.run_program("passes").stderr), ["passes_never"])

    def test_a_workload_whose_result_is_not_judged_does_not_compile(self) -> None:
        code = '#include "tests/loads/case.hpp"\nResult measure();\nvoid test() { measure(); }\n'
        self.assertIn("nodiscard", shell("g++ -std=c++23 -fsyntax-only -I. -Iinclude -x c++ - 2>&1", code))

    def test_a_hang_fails(self) -> None:
        self.assertEqual(self.run_program("hangs", "--timeout=1").returncode, -signal.SIGALRM)

    def test_every_file_with_tests_is_part_of_a_program_that_runs(self) -> None:
        # The runners and CMake find the programs with these patterns by themselves.
        programs = ("examples/{.,*}/tests/*_test.cpp tests/cpp_threads/*.cpp tests/{loads,model}/*.cpp"
                    " examples/prometheus/tests/brokers.cpp")
        compiled = {os.path.normpath(path) for path in shell(f"gcc -MM -MG -nostdinc -I. {programs}").split()}
        with_tests = set(shell(r"grep -rlE --include='*.[ch]pp' '^\s*(DOCTEST_)?TEST_CASE' tests examples bindings cpp-example").split())
        self.assertEqual(with_tests - compiled, set())

    def test_no_test_is_written_as_a_function_that_nobody_calls(self) -> None:
        # The compiler reports only those that are static or in an anonymous namespace, and not inline.
        code = shell("cat tests/{loads,loads/advice,model,cpp_threads}/*.[ch]pp examples/{.,*}/tests/*.[ch]pp")
        functions = re.findall(r"^(?:inline )?(?:void|Result) (\w+)\(\) \{", code, re.MULTILINE)
        self.assertNotEqual(functions, [])
        self.assertEqual([name for name in functions if len(re.findall(rf"\b{name}\b", code)) == 1], [])
