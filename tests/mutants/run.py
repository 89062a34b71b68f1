#!/usr/bin/env python3
"""run.py [NUMBER...|engine]: makes each change of mutants.txt in a copy of the sources, and says which test notices it.
The changes of the other files follow, which loads or specific tests must notice: a digest would not show that anybody
is worse off. `engine` selects the changes of engine.txt.
"""
import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

TOP = Path(__file__).resolve().parents[2]
TARGET = (TOP / os.environ.get("CARGO_TARGET_DIR", "target")).resolve()
COPY = TARGET / "mutants"
SIMULATIONS = "../test-build/simulations"  # from COPY
FAILURE = re.compile(rb"--- FAILED$|: ERROR: ")  # as printed by `cargo test --quiet` and by doctest


class Test(NamedTuple):
    """Building is a step of its own, so that a change that does not compile never counts as noticed."""

    build: str
    run: str


def with_library(command: str) -> Test:
    return Test("cargo build --profile test --locked --quiet && scripts/link-soname.sh target/debug", command)


def with_cargo(arguments: str) -> Test:
    command = f"cargo test --locked --quiet {arguments}"
    return Test(f"{command} --no-run", f"timeout 600 {command}")


def unoptimized(arguments: str) -> Test:
    """For short tests, where optimizing each change would take much longer than running them."""
    return with_cargo(f"--profile dev --config profile.dev.debug=false --target-dir target/unoptimized {arguments}")


def group_tests(pattern: str) -> Test:
    return unoptimized(f"--test group {pattern}")


def c_test(name: str) -> Test:
    return with_library(f"gcc -Iinclude tests/c/{name} target/debug/libqueuecore.so -pthread -o target/c-test"
                        " && LD_LIBRARY_PATH=target/debug timeout 60 target/c-test")


def loads(selection: str, variables: str = "", features: str = "") -> Test:
    """The library does not check its invariants after each call here, because that takes most of a workload's time."""
    profile = " ".join(f"--config 'profile.dev.{setting}'" for setting in ("opt-level=1", "debug-assertions=false", "debug=false"))
    return Test(f"cargo rustc --lib --crate-type cdylib {profile} --features '{features}' --locked --quiet"
                " --target-dir target/unchecked && scripts/link-soname.sh target/unchecked/debug",
                f"LD_LIBRARY_PATH=target/unchecked/debug {variables} {SIMULATIONS}/loads --timeout=60 {selection}")


def engine_workload(line: str) -> dict[str, Test]:
    """A line of engine.txt ends with the workload that must break a promise, or with a module of tests/group."""
    name = line.split("##")[3].strip()
    if "::" in name:
        build, run = unoptimized(f"--features engine --test group {name}")
        return {f"{name} with the engine": Test(build, f"{run} -- --skip rule_")}
    return {f"{name} with the engine": loads(f"--test-case={name}", "FEATURES=engine PROMISES_ONLY=1", "engine")}


REPLAY = f"LD_LIBRARY_PATH=target/debug TEST_SCALE=full timeout 600 {SIMULATIONS}/model rule_paging_decisions"
LOOM = """--config 'build.rustflags=["--cfg=loom"]' --target-dir target/loom"""
TESTS_OF_FILE = {
    "mutants.txt": {
        "the digests": with_library(REPLAY),
        "tests/group": with_cargo("--test group"),
        "unit tests": with_cargo("--lib group"),
    },
    "rules.txt": {
        "producers": loads("'--source-file=*/producers.cpp,*/footprint.cpp'"),
        "seeded producers": loads("seeded_stalls seeded_large_messages seeded_reservations seeded_admissions", "SEEDS=300"),
    },
    "read_ahead.txt": {"read-ahead": loads("'--source-file=*/read_ahead.cpp'")},
    "weights.txt": {"weights": loads("'--source-file=*/sharing.cpp'", "SEEDS=5")},
    "reclaim.txt": {"reclaim.rs": group_tests("reclaim::"), "tests/c": c_test("reclaim_test.c")},
    "read_causes.txt": {"read_causes.rs": group_tests("read_causes::")},
    "missing.txt": {"missing.rs": group_tests("missing::"), "missing_random.rs": with_cargo("--test group missing_random::")},
    "no_settings.txt": {"no_settings.rs": group_tests("no_settings::")},
    "read_pool.txt": {
        "loom": with_cargo(f"{LOOM} --lib read_pool::raw_group"),
        **{name: c_test(name) for name in ("read_pool_random_test.c", "read_pool_test.c")},
        "the pool's unit tests": unoptimized("--lib read_pool::"),
        "read_pool.rs": unoptimized("--features async --test owning read_pool::"),
    },
    "requeues.txt": {"requeues.rs": group_tests("requeues::")},
}


def passes(command: str) -> bool:
    """Stops at the first failed test, because the remaining ones often hang until their timeout."""
    environment = {**os.environ, "CARGO_TARGET_DIR": str(COPY / "target"), "TEST_SCALE": "sample"}
    environment.pop("PROMISES_ONLY", None)
    with subprocess.Popen(command, shell=True, cwd=COPY, env=environment, start_new_session=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        assert process.stdout
        try:
            return not any(map(FAILURE.search, process.stdout)) and process.wait() == 0
        finally:  # `timeout` starts a process group of its own, so end the whole session
            subprocess.run(["pkill", "-KILL", "--session", str(process.pid)])


def first_failing_test(tests: dict[str, Test]) -> str | None:
    for name, test in tests.items():
        if not passes(test.build):
            sys.exit(f"The sources in {COPY} do not compile.")
        if not passes(test.run):
            return name
    return None


def try_mutant(line: str, tests: dict[str, Test]) -> str | None:
    """Returns the test that notices it."""
    name, old, new = (part.strip() for part in line.split("##")[:3])
    file = COPY / "src" / name
    original = file.read_text()
    if original.count(old) != 1:
        sys.exit(f"{name} must have this text once: {old}")
    file.write_text(original.replace(old, new))
    test = first_failing_test(tests)
    file.write_text(original)
    return test


def changes_in(name: str) -> list[str]:
    return [line for line in (TOP / "tests/mutants" / name).read_text().splitlines() if not line.startswith("#")]


def main() -> int:
    for stop in (signal.SIGTERM, signal.SIGHUP):  # exit through the cleanup in passes(), which stops the running test
        if signal.getsignal(stop) != signal.SIG_IGN:  # as under nohup
            signal.signal(stop, signal.default_int_handler)
    mutants = [(line, tests) for name, tests in TESTS_OF_FILE.items() for line in changes_in(name)]
    mutants += [(line, engine_workload(line)) for line in changes_in("engine.txt")]
    numbers = list(range(1, len(mutants) + 1))
    if sys.argv[1:] == ["engine"]:
        numbers = numbers[-len(changes_in("engine.txt")):]
    elif sys.argv[1:]:
        numbers = [int(word) for word in sys.argv[1:]]
    subprocess.run([TOP / "scripts/install-deps.sh", "doctest", "mutants"], check=True)
    subprocess.run(["make", "build"], cwd=TOP, check=True)
    subprocess.run([TOP / "scripts/build-cmake.sh", "tests", "test-build", "-DSIMULATIONS=ON", "--", "loads", "model"], check=True)
    # With new times, or Cargo would keep the last mutant's library.
    ignored = shutil.ignore_patterns(".git", "target", "dist", TARGET.name)
    shutil.copytree(TOP, COPY, ignore=ignored, copy_function=shutil.copy, dirs_exist_ok=True)
    needed_tests = {name: test for number in numbers for name, test in mutants[number - 1][1].items()}
    if name := first_failing_test(needed_tests):
        sys.exit(f"The unchanged sources fail {name}.")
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
