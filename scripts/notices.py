#!/usr/bin/env python3
"""Prints the licences of all crates that are linked into a package of this workspace. Usage: notices.py PACKAGE"""
import json
import pathlib
import subprocess
import sys

platforms = ["x86_64-unknown-linux-gnu"]
if sys.argv[1] == "queuecore-jni":
    platforms += ["aarch64-apple-darwin", "x86_64-pc-windows-gnu"]
metadata = json.loads(subprocess.check_output(
    ["cargo", "metadata", "--format-version", "1", "--locked", *(f"--filter-platform={name}" for name in platforms)]))
packages = {package["id"]: package for package in metadata["packages"]}
dependencies = {
    node["id"]: [dep["pkg"] for dep in node["deps"] if any(kind["kind"] is None for kind in dep["dep_kinds"])]
    for node in metadata["resolve"]["nodes"]
}

linked: set[str] = set()
pending = [package["id"] for package in packages.values() if package["name"] == sys.argv[1]]
while pending:
    package = pending.pop()
    if package not in linked:
        linked.add(package)
        pending += dependencies[package]

print("This library contains the Rust standard library (MIT or Apache-2.0) and the following crates.")
for package in sorted((packages[id] for id in sorted(linked) if packages[id]["source"]), key=lambda package: package["name"]):
    print(f"\n{'=' * 80}\n{package['name']} {package['version']}: {package['license']}\n{'=' * 80}")
    directory = pathlib.Path(package["manifest_path"]).parent
    for file in sorted(file for file in directory.iterdir() if file.name.upper().startswith(("LICENSE", "COPYING"))):
        # The text of the Apache licence comes with the package already.
        if "apache" not in file.name.lower():
            print(file.read_text())
