#!/usr/bin/env python3
"""judge_groups.py VARIANT FILE...: summarizes the output of groups.cpp, and fails if a group misses its bounds."""
import sys
from pathlib import Path
from statistics import geometric_mean

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "harness"))
from runs import Run, read_runs

CALM = "memory stays below 85 %"
SMALL = "windows take up to 75 %"
LARGE = "windows take up to 100 %"
TOO_LARGE = "windows do not fit"


def kind(run: Run) -> str:
    if run["bare_peak"] < 85:
        return CALM
    return SMALL if run["demand"] <= 75 else LARGE if run["demand"] <= 100 else TOO_LARGE


def rate(run: Run) -> float:
    """Of the group, relative to bare cursors."""
    return (run["group_delivered"] + 1) / (run["bare_delivered"] + 1)


def reads(run: Run) -> float:
    """For each delivered message. Ten more on both sides keep brokers with a handful of reads from deciding the mean."""
    return (run["group_reads"] + 10) / (run["bare_reads"] + 10) / rate(run)


def main() -> int:
    variant, runs = sys.argv[1], read_runs(*sys.argv[2:])
    # The other variants have fewer seeds, and two threads differ from run to run. So their bounds are wider.
    is_plain = variant == "plain"
    rows = {name: [run for run in runs if kind(run) == name] for name in (CALM, SMALL, LARGE, TOO_LARGE)}
    mean_reads = {name: geometric_mean(map(reads, row)) for name, row in rows.items()}
    mean_rate = {name: geometric_mean(map(rate, row)) for name, row in rows.items()}
    throttled = {name: [run["seed"] for run in row if run["group_throttles"]] for name, row in rows.items()}
    print(f"{variant}: bare cursors -> groups; ratios are geometric means")
    for name, row in rows.items():
        before = sum(run["bare_throttles"] for run in row)
        print(f"  {name:25} {len(row):4} brokers: throttled {before:3} -> {len(throttled[name]):3},",
              f"reads x{mean_reads[name]:.2f}, rate x{mean_rate[name]:.2f}")
    twice = [run["seed"] for run in runs if reads(run) > 2]
    slower = [run["seed"] for run in runs if rate(run) < 1 / 1.2]
    print(f"  twice the reads: seeds {twice}; a fifth slower: seeds {slower}")

    needlessly = throttled[CALM] + throttled[SMALL] + throttled[LARGE]
    misses = {
        f"brokers whose windows fit throttle consumers: seeds {needlessly}": len(needlessly) > (0 if is_plain else len(runs) / 100),
        "calm brokers differ": abs(mean_reads[CALM] - 1) > 0.01 or abs(mean_rate[CALM] - 1) > 0.01,
        "too many reads with small windows": mean_reads[SMALL] > (0.5 if is_plain else 0.75),
        "too low a rate with windows that do not fit": mean_rate[TOO_LARGE] < 1.25,
        "too many brokers need twice the reads": len(twice) > (0 if is_plain else len(runs) / 50),
        "too many brokers are a fifth slower": len(slower) >= len(runs) / (200 if is_plain else 50),
    }
    for text, is_missed in misses.items():
        if is_missed:
            print(f"FAILED: {text}")
    return int(any(misses.values()))


if __name__ == "__main__":
    sys.exit(main())
