#!/usr/bin/env python3
"""run.py CPP_PROGRAM RUST_PROGRAM JAR: times single calls in each language that has them, at two sizes.

At the usual size, a deduplicator has a million IDs with 100-byte bodies, and 1,000 connections have 4,000 publishes
open at once. `skip_missing` resumes 1,000 stopped queues, `remove_through` then halves a backlog of a million messages
in each, and `admitAsync` has 1,000 requests at 100 trackers. The larger size has ten times as many of each. The
languages take turns, and ROUNDS sets how many times. C and C++ call a raw group, and Rust an owning group, which only
forwards those calls.
"""

import os
import statistics
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

SCALES = (1, 10)


def summary(nanoseconds: list[float]) -> str:
    return f"{statistics.median(nanoseconds):,.0f} ({min(nanoseconds):,.0f}–{max(nanoseconds):,.0f})" if nanoseconds else ""


def main() -> None:
    cpp, rust, jar = sys.argv[1:]
    java = ["java", "--enable-native-access=ALL-UNNAMED", "-cp", jar, str(Path(__file__).with_name("PerCall.java"))]
    commands = {"C": [cpp, "c"], "C++": [cpp, "cpp"], "Rust": [rust], "Java": java}
    rounds = int(os.environ.get("ROUNDS", "7"))
    results: defaultdict[str, defaultdict[tuple[str, int], list[float]]] = defaultdict(lambda: defaultdict(list))
    for _ in range(rounds):
        for scale in SCALES:
            for language, command in commands.items():
                for line in subprocess.check_output([*command, str(scale)], text=True).splitlines():
                    row, nanoseconds = line.split("\t")
                    results[row][language, scale].append(float(nanoseconds))

    columns = [(language, scale) for scale in SCALES for language in commands]
    print(f"Nanoseconds per call, ID or publish: medians (ranges) of {rounds} rounds.\n")
    print("| Call |", " | ".join(f"{language}, {scale}x" for language, scale in columns), "|")
    print("|---|" + "---:|" * len(columns))
    for row, cells in results.items():
        print(f"| {row} |", " | ".join(summary(cells[column]) for column in columns), "|")


if __name__ == "__main__":
    main()
