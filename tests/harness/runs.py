"""Reads the lines that runs.hpp prints: one for each seed, with fields of the form name=number."""
from pathlib import Path

Run = dict[str, int]


def parse_run(line: str) -> Run:
    fields = (field.split("=") for field in line.split())
    return {name: int(value) for name, value in fields}


def read_runs(*paths: str) -> list[Run]:
    return [parse_run(line) for path in paths for line in Path(path).read_text().splitlines()]
