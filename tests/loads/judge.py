#!/usr/bin/env python3
"""judge.py SUITE RELEASE TODAY: judges two outputs of main.cpp, from the library of 0.2.4 and from today's."""
import sys
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "harness"))
from runs import Run, read_runs

# Some loads of these suites miss the standard, for the reasons in docs/benchmarks.md. None may be worse than with the release.
MAY_MISS = ("reserved", "all_wake")


def misses_standard(run: Run) -> bool:
    """The standard: at most one read for 8 messages, and 80 % of the throughput with unlimited memory."""
    return run["reads"] * 8 > run["delivered"] or run["delivered"] < 0.8 * run["alone"]


def is_worse(old: Run, new: Run) -> bool:
    """By a tenth, in the reads for each message or in throughput. What exceeds the throughput with unlimited memory is luck."""
    has_more_reads = new["reads"] * old["delivered"] > 1.1 * old["reads"] * new["delivered"]
    return has_more_reads or new["delivered"] < 0.9 * min(old["delivered"], old.get("alone", old["delivered"]))


def fails(suite: str, old: Run, new: Run) -> bool:
    if suite == "batches":
        return not new["ended"] and (bool(old["ended"]) or new["awaited"] < 5)
    if suite == "slow_consumers":
        return is_worse(old, new)
    is_excused = suite in MAY_MISS and misses_standard(old) and not is_worse(old, new)
    return misses_standard(new) and not is_excused


def summary(suite: str, runs: list[Run]) -> str:
    if suite == "batches":
        return f"{sum(not run['ended'] for run in runs)} of {len(runs)} brokers hang"
    if suite == "slow_consumers":
        return f"reads {[run['reads'] for run in runs]}"
    single = sum(run["reads"] * 2 > run["delivered"] for run in runs)
    reads = sum(run["reads"] for run in runs)
    return f"{sum(map(misses_standard, runs))} of {len(runs)} loads miss, {single} with under two messages a read; {reads} reads"


def main() -> int:
    suite, release, today = sys.argv[1], read_runs(sys.argv[2]), read_runs(sys.argv[3])
    pairs = list(zip(release, today, strict=True))
    print(f"0.2.4: {summary(suite, release)}\ntoday: {summary(suite, today)}")
    if suite != "batches":
        print(f"seeds that are a tenth worse: {[new['seed'] for old, new in pairs if is_worse(old, new)]}")
    failures = [(old, new) for old, new in pairs if fails(suite, old, new)]
    for old, new in failures:
        print(f"FAILED: {new}\n 0.2.4: {old}")
    return int(bool(failures) or not pairs)


if __name__ == "__main__":
    sys.exit(main())
