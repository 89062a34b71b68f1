#!/usr/bin/env bash
# against.sh COMMIT instructions|times [--quick]: compares today's history with that of a commit.
#   instructions   for each message, counted with Callgrind
#   times          of messages and of the slowest inserts with 20 million keys, in three alternating rounds. --quick: 1 million
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/common.sh
[[ ${2:-} =~ ^(instructions|times)$ ]] || { echo "usage: against.sh COMMIT instructions|times [--quick]" >&2 && exit 2; }
old=$(library_of "$1")
cargo build --release --locked --quiet --lib --example hashbrown_history
program=$target/bench-build/history-$2
mkdir -p "$target/bench-build"
link=(-L"$target/release" -lqueuecore -o "$program")

# Both functions print a name and a figure on each line, with a tab between them.
count_instructions() {
    LD_BIND_NOW=1 valgrind --quiet --tool=callgrind --combine-dumps=yes --callgrind-out-file="$program.out" "$program"
    awk -F ': |\t' '/Client Request/ { row = $(NF - 1); messages = $NF } /^summary/ && row { print row "\t" $2 / messages; row = "" }' "$program.out"
}
measure_times() { "$program" "$program.json" --alone "$@" | awk '$3 == "ns" { print $1 "\t" $2 }'; }

# compare COMMAND...: runs it with each library.
compare() {
    LD_LIBRARY_PATH=${old%/*} "$@" >"$program-before.txt"
    LD_LIBRARY_PATH=$target/release "$@" >"$program-today.txt"
    printf '%-34s %10s %10s %6s\n' "" before today ratio
    paste "$program"-{before,today}.txt | awk -F '\t' '{ printf "%-34s %10.0f %10.0f %6.3f\n", $1, $2, $4, $4 / $2 }'
}

if [[ $2 == instructions ]]; then
    g++ -std=c++17 -O2 -Iinclude benches/history/instructions.cpp "${link[@]}"
    compare count_instructions
else
    g++ -std=c++17 -O3 -DNDEBUG -Iinclude benches/history/main.cpp "$target/release/examples/libhashbrown_history.a" "${link[@]}"
    for _ in 1 2 3; do compare measure_times "${@:3}"; done
fi
