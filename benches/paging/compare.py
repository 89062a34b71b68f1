#!/usr/bin/env python3
"""compare.py PROGRAM BASELINE BUILD [WORKLOAD...]: prints the table of `benches/compare.sh paging`.

PROGRAM is costs.cpp, and BASELINE and BUILD are the directories from which it loads each library. The results are cached
beside PROGRAM, so a second comparison runs only the library that has changed.
"""
import hashlib
import os
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import mean
from typing import NamedTuple

SETTINGS = "TEST_SCALE", "SEEDS", "FIRST_SEED", "READ_AHEAD"
HEADINGS = "seeds", "reads", "worst seed", "rows", "messages/s", "wait in ms", "hangs", "peak in %", "instructions"
WIDTHS = 5, 16, 14, 17, 15, 15, 11, 11, 14


class Run(NamedTuple):
    seed: int
    reads: int
    rows: int
    delivered: int
    nanoseconds: int
    longest_wait: int
    hangs: int
    peak_percent: int
    all_deliveries: int


class Costs(NamedTuple):
    runs: list[Run]
    instructions: float  # per delivery, in the first seed


def instructions_in_library(command: list[str], environment: dict[str, str]) -> int:
    with tempfile.NamedTemporaryFile("r") as profile:
        valgrind = ["valgrind", "--tool=cachegrind", "--cache-sim=no", f"--cachegrind-out-file={profile.name}"]
        subprocess.run([*valgrind, *command], env=environment, check=True, capture_output=True)
        total, is_rust = 0, False
        for line in profile:
            if line.startswith("fl="):
                is_rust = line.endswith(".rs\n")
            elif is_rust and line[0].isdigit():
                total += int(line.split()[1])
        return total


def measure(program: Path, library: Path, workload: str) -> Costs | str:
    """Returns the reason instead if the workload fails, as it does at a wrong delivery or at the memory cap."""
    inputs = [program.read_bytes(), (library / "libqueuecore.so").read_bytes(), repr([workload, *map(os.getenv, SETTINGS)]).encode()]
    cache = program.parent / "paging-costs" / hashlib.sha256(b"".join(inputs)).hexdigest()
    if not cache.exists():
        environment = {**os.environ, "LD_LIBRARY_PATH": str(library)}
        result = subprocess.run([program, workload], env=environment, capture_output=True, text=True, check=False)
        if result.returncode != 0:
            return f"after {len(result.stdout.splitlines())} seeds, with status {result.returncode}: {' '.join(result.stderr.split())}"
        first_seed = result.stdout.split()[0]
        cache.parent.mkdir(exist_ok=True)
        cache.write_text(f"{instructions_in_library([str(program), workload, first_seed], environment)}\n{result.stdout}")
    instructions, *lines = cache.read_text().splitlines()
    runs = [Run(*map(int, line.split())) for line in lines]
    return Costs(runs, int(instructions) / max(runs[0].all_deliveries, 1))


def ratio(new: float, old: float) -> float:
    return max(new, 1) / max(old, 1)


def cells(old: Costs, new: Costs) -> list[str]:
    def figures(costs: Costs) -> list[float]:
        runs = costs.runs
        rate = 1e9 * sum(run.delivered for run in runs) / max(sum(run.nanoseconds for run in runs), 1)
        wait = mean(run.longest_wait for run in runs) / 1e6
        return [sum(run.reads for run in runs), sum(run.rows for run in runs), rate, wait, costs.instructions]

    reads, rows, rate, wait, instructions = (
        f"{now:.0f} ({ratio(now, before):.2f})" for before, now in zip(figures(old), figures(new), strict=True))
    worst, seed = max((ratio(now.reads, before.reads), now.seed) for before, now in zip(old.runs, new.runs, strict=True))
    hangs = " -> ".join(str(sum(run.hangs for run in costs.runs)) for costs in (old, new))
    peak = " -> ".join(str(max(run.peak_percent for run in costs.runs)) for costs in (old, new))
    return [str(len(new.runs)), reads, f"{seed} ({worst:.2f})" if len(new.runs) > 1 else "", rows, rate, wait, hangs, peak, instructions]


def print_row(name: str, row: list[str]) -> None:
    print(f"{name:27}" + "".join(f" {cell:>{width}}" for cell, width in zip(row, WIDTHS, strict=True)), flush=True)


def main(program: Path, baseline: Path, build: Path, chosen: list[str]) -> int | str:
    known = subprocess.check_output([program], env={**os.environ, "LD_LIBRARY_PATH": str(baseline)}, text=True).split()
    if unknown := set(chosen) - set(known):
        return f"There is no workload {', '.join(sorted(unknown))}. Choose from: {' '.join(known)}"
    print("The figures are those of the build, with their ratio to the baseline in parentheses. `a -> b` is baseline and build.")
    print_row("workload", list(HEADINGS))
    has_failed = False
    with ThreadPoolExecutor(os.process_cpu_count()) as pool:
        jobs = {name: [pool.submit(measure, program, library, name) for library in (baseline, build)] for name in chosen or known}
        for name, (old, new) in ((name, [job.result() for job in pair]) for name, pair in jobs.items()):
            if isinstance(old, Costs) and isinstance(new, Costs):
                print_row(name, cells(old, new))
            else:
                has_failed = True
                print(f"{name:27} FAILED in the " + (f"baseline {old}" if isinstance(old, str) else f"build {new}"), flush=True)
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), Path(sys.argv[2]), Path(sys.argv[3]), sys.argv[4:]) if len(sys.argv) > 3 else __doc__)
