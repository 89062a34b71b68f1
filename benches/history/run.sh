#!/usr/bin/env bash
# Builds and runs the benchmark of history. Writes target/bench/history.json. --quick: small sizes only, below a minute.
# --alone: only the time, the pauses and the memory of the largest history, without other maps.
set -euo pipefail
cd "$(dirname "$0")/../.."
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
scripts/install-deps.sh cpp bench
make build
mkdir -p "$target/bench"
cargo build --release --locked --quiet --lib --example hashbrown_history
cmake -S benches -B "$target/benches" -DCMAKE_BUILD_TYPE=Release -Dqueuecore_DIR="$PWD/cmake" \
    -DQUEUECORE_TARGET_DIR="$target" >/dev/null
cmake --build "$target/benches" --target bench-history -- --quiet
exec "$target/benches/bench-history" "$target/bench/history.json" "$@"
