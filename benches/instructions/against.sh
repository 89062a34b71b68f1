#!/usr/bin/env bash
# against.sh [COMMIT]: the instructions of the cursor's and the tracker's steps, with the library of a commit (0.2.3) and
# with today's. Counts show differences of a few percent, which times on shared processors cannot. Needs valgrind.
set -euo pipefail
cd "$(dirname "$0")/../.."
target=${CARGO_TARGET_DIR:-$PWD/target}
commit=$(git rev-parse --short "${1:-9180b0a}")
old=$target/bench-build/release-$commit
mkdir -p "$old"
git archive "$commit" | tar -x -C "$old"
cargo build --release --locked --quiet --manifest-path "$old/Cargo.toml" --target-dir "$old/target"
cargo build --release --locked --quiet
g++ -std=c++17 -O2 -Iinclude benches/instructions/rows.cpp -L"$old/target/release" -lqueuecore -o "$old/rows"

# count TARGET NAME: writes each row and the instructions of its 10,000 steps to a file.
count() {
    LD_LIBRARY_PATH=$1/release valgrind --quiet --tool=callgrind --combine-dumps=yes --callgrind-out-file="$old/$2.out" "$old/rows"
    awk -F ': ' '/Client Request/ { row = $NF } /^summary/ && row { print row "\t" $2; row = "" }' "$old/$2.out" >"$old/$2.txt"
}
count "$old/target" before
count "$target" today
printf '%-30s %8s %8s %6s\n' "instructions per step" "$commit" today ratio
paste "$old"/{before,today}.txt | awk -F '\t' '{ printf "%-30s %8.0f %8.0f %6.3f\n", $1, $2 / 1e4, $4 / 1e4, $4 / $2 }'
