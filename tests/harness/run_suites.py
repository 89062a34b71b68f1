#!/usr/bin/env python3
"""run_suites.py TARGET... [+ TARGET...]: runs make targets in the current directory, and prints a table of results.

Each `+` starts a new list of targets, called a lane. Lanes run in parallel, and the targets of one lane run in order,
so targets that write to the same build directory belong in the same lane. A failure does not stop the other targets.

The test counts are parsed from the output of cargo, ctest, unittest, java/count_tests.py and `pass` in scripts/common.sh.
Because a long log is often cut to its last lines, the table is followed by an excerpt from each failed target's output,
which ends at the first line that looks like a failure.
If SUITE_RESULTS names a file, the results accumulate there, and the table includes those of earlier runs.
"""

import json
import os
import re
import subprocess
import sys
import threading
import time
from collections import deque
from concurrent.futures import ThreadPoolExecutor
from dataclasses import astuple, dataclass, replace
from itertools import groupby
from pathlib import Path

OUTPUT_LOCK = threading.Lock()
INTERRUPTED = threading.Event()
# Matches failures in the output of the test frameworks, the compilers and our scripts. The asterisks are those of ctest
# and of make, so every failed target has a match. Maven's two headings are left out because the details follow them.
FAILURE = re.compile(r"\bFAILED\b|\b(FAIL|ERROR|error)(\[\w+\])?: |^\[ERROR\] (?!Tests run|COMPILATION)|\*\*\*")
# A C++ test that aborts prints its name and its failed check a few lines before a shell runner reports the failure.
# ctest prints a program's output afterwards, so its excerpt names only the program.
EXCERPT_LINES = 4


@dataclass(frozen=True)
class Counts:
    passed: int = 0
    failed: int = 0
    skipped: int = 0

    def __add__(self, other: "Counts") -> "Counts":
        return Counts(self.passed + other.passed, self.failed + other.failed, self.skipped + other.skipped)


@dataclass(frozen=True)
class Result:
    target: str
    start: float
    end: float
    cpu_seconds: float
    remark: str
    first_failure: str
    counts: Counts


def count_line(line: str) -> Counts:
    if cargo := re.match(r"test result: .* (\d+) passed; (\d+) failed; (\d+) ignored", line):
        return Counts(*map(int, cargo.groups()))
    if junit := re.match(r"JUnit: (\d+) passed, (\d+) failed, (\d+) skipped", line):
        return Counts(*map(int, junit.groups()))
    if re.match(r" *\d+/\d+ Test +#\d+: ", line):
        return Counts(passed=1) if " Passed " in line else Counts(failed=1)
    if unittest := re.match(r"Ran (\d+) tests? in ", line):
        return Counts(passed=int(unittest[1]))
    if re.match(r"(OK|FAILED) \(", line):
        # Correct the count: unittest's earlier line "Ran N tests" made these tests count as passed.
        failed = sum(map(int, re.findall(r"(?:\(failures|errors|unexpected successes)=(\d+)", line)))
        skipped = sum(map(int, re.findall(r"(?:skipped|expected failures)=(\d+)", line)))
        return Counts(-failed - skipped, failed, skipped)
    if line.startswith("ok  "):
        return Counts(passed=1)
    if line.startswith("SKIPPED: "):
        return Counts(skipped=1)
    return Counts()


def show(target: str, line: str) -> None:
    with OUTPUT_LOCK:
        print(f"[{target}] {line}", flush=True)


def make(target: str) -> tuple[bool, Counts, str, float]:
    """Runs a make target and streams its output. Returns whether it succeeded, its test counts, its first failure and its CPU time."""
    # Inherit the parent make's variables but not its flags, which can hide errors or name an unreachable job server.
    variables = os.environ.get("MAKEFLAGS", "").partition(" -- ")[2]
    environment = {**os.environ, "MAKEFLAGS": f"--no-print-directory -- {variables}"}
    environment.pop("SUITE_RESULTS", None)
    # Keep Cargo's progress out of the log. Cargo refuses to be quiet if the user has configured it to be verbose.
    environment |= {"CARGO_TERM_QUIET": "true", "CARGO_TERM_VERBOSE": "false"}
    counts, first_failure, recent = Counts(), "", deque[str](maxlen=EXCERPT_LINES)
    with subprocess.Popen(["make", target], env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace") as process:
        assert process.stdout
        for line in process.stdout:
            show(target, line.rstrip())
            counts += count_line(line)
            recent.append(f"    {line.strip()[:200]}")
            if not first_failure and FAILURE.search(line):
                first_failure = "\n".join(recent)
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    # unittest counts each subtest that fails or is skipped, so its corrections can exceed the number of tests.
    counts = replace(counts, passed=max(counts.passed, 0))
    return process.returncode == 0, counts, first_failure, usage.ru_utime + usage.ru_stime


def run_suite(target: str) -> Result:
    """Runs one make target. A build error, a crash or a `test-` target that runs no test counts as one failure."""
    show(target, f"make {target}")
    start = time.monotonic()
    has_succeeded, counts, first_failure, cpu_seconds = make(target)
    remark = f", {counts.skipped} skipped" if counts.skipped else ""
    if not has_succeeded and counts.failed == 0:
        counts, remark = counts + Counts(failed=1), ": it ended with an error"
    elif counts == Counts() and target.startswith("test-"):
        counts, remark = Counts(failed=1), ": it ran no test"
    return Result(target, start, time.monotonic(), cpu_seconds, remark, first_failure, counts)


def run_lane(targets: list[str]) -> list[Result]:
    return [run_suite(target) for target in targets if not INTERRUPTED.is_set()]


def run_lanes(lanes: list[list[str]]) -> list[Result]:
    with ThreadPoolExecutor(len(lanes)) as pool:
        try:
            return [result for lane in pool.map(run_lane, lanes) for result in lane]
        except KeyboardInterrupt:
            # Ctrl-C also reaches the running make processes, so it is enough to keep further targets from starting.
            INTERRUPTED.set()
            raise


def accumulate(file: Path, results: list[Result]) -> list[Result]:
    """Appends `results` to `file`, and returns all results in the file, including those of earlier runs."""
    with file.open("a") as output:
        output.writelines(json.dumps(astuple(result)) + "\n" for result in results)
    rows = map(json.loads, file.read_text().splitlines())
    return [Result(target, start, end, cpu, remark, failure, Counts(*counts)) for target, start, end, cpu, remark, failure, counts in rows]


def print_table(results: list[Result]) -> None:
    print(f"\n{'suite':<20}{'elapsed':>9}{'CPU':>9}")
    for result in results:
        counts = result.counts
        outcome = f"{counts.passed:>6} passed, {counts.failed} failed{result.remark}" if counts != Counts() else ""
        print(f"{result.target:<20}{result.end - result.start:>7.0f} s{result.cpu_seconds:>7.0f} s{outcome}")
    elapsed = max(result.end for result in results) - min(result.start for result in results)
    print(f"{'total':<20}{elapsed:>7.0f} s{sum(result.cpu_seconds for result in results):>7.0f} s")
    for result in results:
        if result.counts.failed and result.first_failure:
            print(f"First failure in {result.target}:\n{result.first_failure}")
    total = sum((result.counts for result in results), Counts())
    print(f"{total.passed} passed, {total.failed} failed")


def main(arguments: list[str]) -> int | str | None:
    lanes = [list(targets) for is_separator, targets in groupby(arguments, lambda word: word == "+") if not is_separator]
    if not lanes:
        return __doc__
    results = run_lanes(lanes)
    if file := os.environ.get("SUITE_RESULTS"):
        results = accumulate(Path(file), results)
    print_table(results)
    return int(any(result.counts.failed for result in results))


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
