#!/usr/bin/env python3
"""run_suites.py TARGET...: runs make's test targets in the present folder, and ends with a line for each and a total.

It counts what the tests report: the output of cargo, of ctest and of `pass` in common.sh, and the files that Maven writes.
"""

import os
import re
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

MAVEN_REPORTS = "java/*/target/*-reports/TEST-*.xml"


@dataclass(frozen=True)
class Counts:
    passed: int = 0
    failed: int = 0
    skipped: int = 0

    def __add__(self, other: "Counts") -> "Counts":
        return Counts(self.passed + other.passed, self.failed + other.failed, self.skipped + other.skipped)


def count_line(line: str) -> Counts:
    if cargo := re.match(r"test result: .* (\d+) passed; (\d+) failed; (\d+) ignored", line):
        return Counts(*map(int, cargo.groups()))
    if re.match(r" *\d+/\d+ Test +#\d+: ", line):
        return Counts(passed=1) if " Passed " in line else Counts(failed=1)
    if line.startswith("ok  "):
        return Counts(passed=1)
    if line.startswith("SKIPPED: "):
        return Counts(skipped=1)
    return Counts()


def count_java_test(case: ElementTree.Element) -> Counts:
    tags = {child.tag for child in case}
    if tags & {"failure", "error"}:
        return Counts(failed=1)
    return Counts(skipped=1) if "skipped" in tags else Counts(passed=1)


def count_report(report: Path) -> Counts:
    try:
        return sum(map(count_java_test, ElementTree.parse(report).iter("testcase")), Counts())
    except ElementTree.ParseError as error:
        print(f"Cannot read {report}: {error}", flush=True)
        return Counts(failed=1)


def reports_with_times() -> set[tuple[Path, int]]:
    return {(report, report.stat().st_mtime_ns) for report in Path().glob(MAVEN_REPORTS)}


def make(target: str) -> tuple[int, str]:
    """Shows the target's output as it comes. Returns its exit status and that output."""
    # Only the variables of the calling make. Its flags can hide errors, or name a job server that this one cannot reach.
    variables = os.environ.get("MAKEFLAGS", "").partition(" -- ")[2]
    environment = {**os.environ, "MAKEFLAGS": f"--no-print-directory -- {variables}"}
    output = bytearray()
    with subprocess.Popen(["make", target], env=environment, stdout=subprocess.PIPE, bufsize=0) as process:
        assert process.stdout
        while chunk := process.stdout.read(4096):
            sys.stdout.buffer.write(chunk)
            sys.stdout.flush()
            output += chunk
    return process.returncode, output.decode(errors="replace")


def run_suite(target: str) -> tuple[Counts, str]:
    """Returns its counts, and a remark. A build error, a crash and a suite without tests each count as one failure."""
    print(f"==== make {target}", flush=True)
    earlier_reports = reports_with_times()
    status, output = make(target)
    counts = sum(map(count_line, output.splitlines()), Counts())
    for report, _ in reports_with_times() - earlier_reports:
        counts += count_report(report)
    if status != 0 and counts.failed == 0:
        return counts + Counts(failed=1), ": it ended with an error"
    if counts == Counts():
        return Counts(failed=1), ": it ran no test"
    return counts, f", {counts.skipped} skipped" if counts.skipped else ""


def main(targets: list[str]) -> int:
    results = {target: run_suite(target) for target in targets}
    print()
    total = Counts()
    for target, (counts, remark) in results.items():
        print(f"{target:<18}{counts.passed:>4} passed, {counts.failed} failed{remark}")
        total += counts
    print(f"{total.passed} passed, {total.failed} failed")
    return 1 if total.failed else 0


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]) if sys.argv[1:] else __doc__)
    except KeyboardInterrupt:
        sys.exit(130)
