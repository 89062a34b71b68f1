#!/usr/bin/env bash
# group.sh: the instructions of a cached message with a bare cursor and with a group, through the C++ classes. Needs valgrind.
set -euo pipefail
cd "$(dirname "$0")/../.."
target=${CARGO_TARGET_DIR:-$PWD/target}
rows=$target/bench-build/group-rows
mkdir -p "$target/bench-build"
cargo build --release --locked --quiet
g++ -std=c++17 -O2 -Iinclude benches/instructions/group_rows.cpp -L"$target/release" -lqueuecore -o "$rows"
LD_LIBRARY_PATH=$target/release valgrind --quiet --tool=callgrind --combine-dumps=yes --callgrind-out-file="$rows.out" "$rows"
printf '%-34s %8s %8s %6s\n' "instructions per step" bare group ratio
awk -F ': ' '/Client Request/ { row = $NF } /^summary/ && row { print row "\t" $2; row = "" }' "$rows.out" | paste - - |
    awk -F '\t' '{ printf "%-34s %8.0f %8.0f %6.3f\n", $1, $2 / 1e4, $4 / 1e4, $4 / $2 }'
