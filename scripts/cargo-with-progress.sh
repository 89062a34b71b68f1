#!/usr/bin/env bash
# cargo-with-progress.sh ARGUMENT...: runs Cargo, which then names each crate that it downloads or compiles, but prints
# nothing if the build is up to date. Cargo's --quiet would hide both its progress and its closing "Finished" line.
set -euo pipefail
cargo "$@" 2>&1 | sed --unbuffered '/Finished.* target(s) in /d' >&2
