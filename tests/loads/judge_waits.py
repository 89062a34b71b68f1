#!/usr/bin/env python3
"""judge_waits.py SUITE OUTPUT: judges the waits and costs in an output of main.cpp against an absolute standard."""
import math
import sys
from collections.abc import Callable
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "harness"))
from runs import Run, read_runs


def waits_too_long(run: Run) -> bool:
    return bool(run["fits"]) and run["wait_ms"] > run["max_wait_ms"]


def gets_no_grant(run: Run) -> bool:
    return bool(run["fits"]) and run["grants"] == 0


def delays_small_producer(run: Run) -> bool:
    return run["small_wait_ms"] > run["max_wait_ms"]


def batch_hangs(run: Run) -> bool:
    return bool(run["batch_hangs"])


def has_short_pages(run: Run) -> bool:
    return run["reads"] * 8 > run["delivered"]


def exceeds_memory_plan(run: Run) -> bool:
    return run["bookkeeping_kib"] > run["planned_kib"]


# The faults of each suite, with the percentage of its loads that may have them. docs/at-the-limit.md and
# src/cursor/policy/window_shrinking.rs have the reasons.
STANDARDS: dict[str, dict[Callable[[Run], bool], float]] = {
    "reservations": {waits_too_long: 0.4, gets_no_grant: 0, delays_small_producer: 0, batch_hangs: 0},
    "admissions": {waits_too_long: 0, delays_small_producer: 0, batch_hangs: 0},
    "beside_caches": {waits_too_long: 0},
    "standing_notices": {waits_too_long: 1, has_short_pages: 2},
    "stalls": {batch_hangs: 10},
    "slow_disk": {has_short_pages: 12},
    "idle_queues": {exceeds_memory_plan: 0},
}
# Fewer loads get the allowance of this many, since their share of faults is mostly chance.
MIN_SAMPLE = 300


def has_any_wait(runs: list[Run]) -> bool:
    fitting = [run for run in runs if run["fits"]]
    waiting = sum(run["wait_ms"] > 0 for run in fitting)
    print(f"{len(runs)} loads with {sum(run['reads'] for run in runs)} reads; the request fits in {len(fitting)}, and waits in {waiting}")
    return waiting > 0


def main() -> int:
    standard, runs = STANDARDS[sys.argv[1]], read_runs(sys.argv[2])
    has_failed = waits_too_long in standard and not has_any_wait(runs)
    if has_failed:
        print("FAILED: no producer has waited, so these loads show nothing")
    for fault, percent in standard.items():
        faulty, allowed = list(filter(fault, runs)), math.ceil(max(len(runs), MIN_SAMPLE) * percent / 100)
        print(f"{fault.__name__}: {len(faulty)}, at most {allowed}")
        if len(faulty) > allowed:
            has_failed = True
            print(f"FAILED, first in {faulty[0]}")
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
