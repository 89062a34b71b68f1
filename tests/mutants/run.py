#!/usr/bin/env python3
"""run.py [NUMBER...]: makes each change of mutants.txt in a copy of the sources, and says which test notices it.
The changes of the other files follow, which loads or specific tests must notice: a digest would not show that anybody
is worse off.
"""
import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
TARGET = (TOP / os.environ.get("CARGO_TARGET_DIR", "target")).resolve()
COPY = TARGET / "mutants"
DIGESTS = "tests/trace/group_digests.txt"
FAILURE = re.compile(rb"--- FAILED$|: ERROR: ")  # as printed by `cargo test --quiet` and by doctest

BUILD = "cargo build --profile test --locked --quiet && scripts/link-soname.sh target/debug"
QUICK_TESTS = {
    "the digests": f'LD_LIBRARY_PATH=target/debug timeout 300 ../trace/groups digests 0 "$(wc -l <{DIGESTS})" | cmp - {DIGESTS}',
    "tests/group": "timeout 600 cargo test --locked --quiet --test group",
    "unit tests": "timeout 600 cargo test --locked --quiet --lib group::",
}
LOADS = {"tests/loads": "LIBRARY=target/debug/libqueuecore.so LOADS=50 tests/loads/run.sh producers"}
READ_AHEAD_LOADS = {"read-ahead": "LIBRARY=target/debug/libqueuecore.so tests/loads/run.sh read_ahead"}
WEIGHTED_LOADS = {"weights": "LIBRARY=target/debug/libqueuecore.so LOADS=5 tests/loads/run.sh weighted_quotas"}
RECLAIM_TESTS = {
    "tests/c": "gcc -Iinclude tests/c/reclaim_test.c target/debug/libqueuecore.so -o target/reclaim"
    " && LD_LIBRARY_PATH=target/debug timeout 60 target/reclaim",
    "reclaim.rs": "timeout 600 cargo test --locked --quiet --test group reclaim::",
}
READ_POOL_TESTS = {
    "loom": "RUSTFLAGS='--cfg loom' timeout 600 cargo test --locked --quiet --target-dir target/loom --lib read_pool::raw_group",
    **{
        name: f"gcc -Iinclude tests/c/{name} target/debug/libqueuecore.so -pthread -o target/read-pool"
        " && LD_LIBRARY_PATH=target/debug timeout 60 target/read-pool"
        for name in ("read_pool_random_test.c", "read_pool_test.c")
    },
}
TESTS_OF_FILE = {
    "mutants.txt": QUICK_TESTS,
    "rules.txt": LOADS,
    "read_ahead.txt": READ_AHEAD_LOADS,
    "weights.txt": WEIGHTED_LOADS,
    "reclaim.txt": RECLAIM_TESTS,
    "read_causes.txt": {"read_causes.rs": "timeout 600 cargo test --locked --quiet --test group read_causes::"},
    "missing.txt": {"missing.rs": "timeout 600 cargo test --locked --quiet --test group missing"},
    "no_settings.txt": {"no_settings.rs": "timeout 600 cargo test --locked --quiet --test group no_settings::"},
    "read_pool.txt": READ_POOL_TESTS,
    "requeues.txt": {"requeues.rs": "timeout 600 cargo test --locked --quiet --test group requeues::"},
}


def passes(command: str) -> bool:
    """Stops at the first failed test, because the remaining ones often hang until their timeout."""
    environment = {**os.environ, "CARGO_TARGET_DIR": str(COPY / "target")}
    with subprocess.Popen(command, shell=True, cwd=COPY, env=environment, start_new_session=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        assert process.stdout
        try:
            return not any(map(FAILURE.search, process.stdout)) and process.wait() == 0
        finally:  # `timeout` starts a process group of its own, so end the whole session
            subprocess.run(["pkill", "-KILL", "--session", str(process.pid)])


def first_failing_test(tests: dict[str, str]) -> str | None:
    if not passes(BUILD):
        sys.exit(f"The sources in {COPY} do not compile.")
    return next((name for name, command in tests.items() if not passes(command)), None)


def try_mutant(line: str, tests: dict[str, str]) -> str | None:
    """Returns the test that notices it."""
    name, old, new = (part.strip() for part in line.split("##"))
    file = COPY / "src" / name
    original = file.read_text()
    if original.count(old) != 1:
        sys.exit(f"{name} must have this text once: {old}")
    file.write_text(original.replace(old, new))
    test = first_failing_test(tests)
    file.write_text(original)
    return test


def main() -> int:
    for stop in (signal.SIGTERM, signal.SIGHUP):  # exit through the cleanup in passes(), which stops the running test
        if signal.getsignal(stop) != signal.SIG_IGN:  # as under nohup
            signal.signal(stop, signal.default_int_handler)
    mutants = [
        (line, tests)
        for name, tests in TESTS_OF_FILE.items()
        for line in (TOP / "tests/mutants" / name).read_text().splitlines()
        if not line.startswith("#")
    ]
    numbers = [int(word) for word in sys.argv[1:]] or list(range(1, len(mutants) + 1))
    subprocess.run([TOP / "scripts/install-deps.sh", "doctest", "mutants"], check=True)
    # This builds the program that replays the digests.
    subprocess.run([TOP / "tests/trace/run.sh", "check"], env={**os.environ, "PARTS": "groups"}, check=True)
    # With new times, or Cargo would keep the last mutant's library.
    ignored = shutil.ignore_patterns(".git", "target", "dist", TARGET.name)
    shutil.copytree(TOP, COPY, ignore=ignored, copy_function=shutil.copy, dirs_exist_ok=True)
    needed_tests = {name: command for number in numbers for name, command in mutants[number - 1][1].items()}
    if test := first_failing_test(needed_tests):
        sys.exit(f"The unchanged sources fail {test}.")
    noticed = 0
    for number in numbers:
        line, tests = mutants[number - 1]
        test = try_mutant(line, tests)
        noticed += test is not None
        print(f"{number:2} {test or 'SURVIVES':12} {line}", flush=True)
    print(f"The tests notice {noticed} of {len(numbers)} changes.")
    return int(noticed < len(numbers))


if __name__ == "__main__":
    sys.exit(main())
