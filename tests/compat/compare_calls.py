#!/usr/bin/env python3
"""compare_calls.py ACCEPTED TODAY RELEASE...: checks that a recompiled program cannot die of a missing C function.

With lazy binding, a program starts on a library that lacks a function, and exits when it first calls that. So a method
that a release already had may only call the functions of that release, unless its class refuses older libraries when
it is constructed. A class must not refuse more libraries than such methods require.

Each other argument is a directory with wrappers.o, compiled from wrappers.cpp with one section per function, and the
queuecore.h that it was compiled with. The directories of the releases are named after them, and come oldest first.
ACCEPTED is the output of wrappers.cpp.
"""

import re
import subprocess
import sys
from pathlib import Path

Version = tuple[int, ...]
CallGraph = dict[str, set[str]]

WRAPPER = re.compile(r"queuecore::(?!detail::)|BloombergLP::bmqc::")


def parse(version: str) -> Version:
    return tuple(int(part) for part in version.split("."))


def text_of(version: Version) -> str:
    return ".".join(map(str, version))


def call_graph(directory: Path) -> CallGraph:
    """Maps each function and virtual table to those that it refers to, by their demangled names."""
    relocations = subprocess.check_output(["readelf", "--relocs", "--wide", directory / "wrappers.o"], text=True)
    lines = []
    for line in relocations.splitlines():
        symbol = re.search(r"\b(?:_Z|qc_)\w+", line)
        if line.startswith("Relocation section"):
            lines.append("from " + (symbol[0] if symbol else "elsewhere"))
        elif symbol:
            lines.append("to " + symbol[0])
    demangled = subprocess.check_output(["c++filt"], input="\n".join(lines), text=True)
    graph: CallGraph = {}
    callees: set[str] = set()
    for line in re.sub(r"\[abi:\w+\]|read_pool_v\d+::", "", demangled).splitlines():
        kind, name = line.split(" ", 1)
        if kind == "from":
            callees = graph.setdefault(name, set())
        else:
            callees.add(name)
    return graph


def qualified_name(function: str) -> str:
    """Strips the return type, the template arguments and the parameters."""
    while (shorter := re.sub(r"<[^<>]*>", "", function)) != function:
        function = shorter
    return function.split("(")[0].replace("operator ", "operator_").split(" ")[-1]


def c_functions_called_by(method: str, graph: CallGraph) -> set[str]:
    reached, pending = {method}, [method]
    while pending:
        new = graph.get(pending.pop(), set()) - reached
        reached |= new
        pending += new
    return {name for name in reached if re.fullmatch(r"qc_\w+", name)}


def successors_of(method: str, today: CallGraph) -> list[str]:
    """A method whose parameters have changed is represented by all of its overloads."""
    return [method] if method in today else [name for name in today if name.startswith(method.split("(")[0] + "(")]


def main() -> None:
    accepted_file, today_directory, *release_directories = map(Path, sys.argv[1:])
    accepted = {name: parse(version) for name, version in map(str.split, accepted_file.read_text().splitlines())}
    releases = {parse(directory.name): directory for directory in release_directories}
    unreleased = (*max(releases)[:2], max(releases)[2] + 1)
    added_in: dict[str, Version] = {}
    for version, directory in [*releases.items(), (unreleased, today_directory)]:
        for function in re.findall(r"^[^/*]*\*? ?\b(qc_\w+)\(", (directory / "queuecore.h").read_text(), re.MULTILINE):
            added_in.setdefault(function, version)

    today = call_graph(today_directory)
    required = dict.fromkeys(accepted, min(releases))
    faults: dict[str, str] = {}
    for release, directory in releases.items():
        methods = [name for name in call_graph(directory) if WRAPPER.match(qualified_name(name))]
        assert methods, f"{directory} has no methods"
        for method in methods:
            # A SharedGroup constructs an owning group, so it accepts the same versions.
            checked = qualified_name(method).replace("::SharedGroup::", "::Group::")
            owner = next((name for name in accepted if checked.startswith(f"{name}::")), method)
            for successor in successors_of(method, today):
                for function in c_functions_called_by(successor, today):
                    if added_in[function] <= release:
                        continue
                    required[owner] = max(required.get(owner, release), added_in[function])
                    if added_in[function] > accepted.get(owner, release):
                        faults[successor] = (
                            f"{successor} existed in {text_of(release)}, but now calls {function} of {text_of(added_in[function])}."
                        )
    for name, version in accepted.items():
        if version > required[name]:
            faults[name] = f"{name} requires {text_of(version)}, although its existing methods do not."
    if faults:
        sys.exit("\n".join(faults.values()))


if __name__ == "__main__":
    main()
