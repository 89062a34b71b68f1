#!/usr/bin/env python3
"""run.py HOSTS_PROGRAM THREADS_PROGRAM: the cost of the owning group, against a broker that allocates and frees each body by hand,
and that of a shared group, against a loop on one thread."""

import re
import statistics
import subprocess
import sys

ENGINES = ("by-hand", "owning")
SIZES = (100_000, 1_000_000)
ROUNDS = 7
LOADS = {
    "single": "push, pull, ack",
    "reserved": "reserve, push, commit, pull, ack",
    "cache": "cache all, then deliver",
    "backlog": "read and deliver a backlog",
}
SHARED_LOADS = {
    "single": "a push, then an ack and a pull",
    "batches": "32 messages in each call",
    "backlog": "an ack and a pull, in a backlog",
    "bursts": "32 calls for each turn of the loop",
}


def instructions(program: str, engine: str, load: str, messages: int) -> int:
    valgrind = ["valgrind", "--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=/dev/null"]
    log = subprocess.run([*valgrind, program, engine, load, str(messages)], capture_output=True, text=True, check=True).stderr
    return int(re.findall(r"I +refs: +([\d,]+)", log)[0].replace(",", ""))


def print_instructions(program: str, engines: tuple[str, str], loads: dict[str, str], messages: int) -> None:
    for load, name in loads.items():
        base, ours = ((instructions(program, engine, load, messages) - instructions(program, engine, load, 0)) / messages for engine in engines)
        print(f"  {name:34} instructions: {base:5.0f} {engines[0]}, {ours:5.0f} {engines[1]}: {ours / base:.2f}", flush=True)


def print_pauses(program: str, messages: int) -> None:
    """A step is a push, or a pull with its acknowledgements. A pause of the program is in the same step of each round; one of the machine is not."""
    longest: dict[str, list[float]] = {engine: [] for engine in ENGINES}
    fastest: dict[str, list[float]] = {}
    for _ in range(ROUNDS):
        for engine in ENGINES:
            steps = [int(line) / 1000 for line in subprocess.check_output([program, engine, "cache", str(messages), "times"]).split()]
            longest[engine].append(max(steps))
            fastest[engine] = [min(pair) for pair in zip(steps, fastest.get(engine, steps))]
    for engine, rounds in longest.items():
        spread = f"{statistics.median(rounds):.0f} ({min(rounds):.0f} to {max(rounds):.0f})"
        print(f"  longest step in microseconds, {engine}: {spread}; with each step's fastest round: {max(fastest[engine]):.0f}", flush=True)


def main() -> None:
    hosts, threads = sys.argv[1:]
    for messages in SIZES:
        print(f"An owning group, {messages:,} messages")
        print_instructions(hosts, ENGINES, LOADS, messages)
        print_pauses(hosts, messages)
    for messages in SIZES:
        print(f"A shared group, {messages:,} messages")
        print_instructions(threads, ("loop", "shared"), SHARED_LOADS, messages)
    subprocess.run([threads], check=True)


if __name__ == "__main__":
    main()
