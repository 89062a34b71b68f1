#!/usr/bin/env bash
# against_release.sh [COMMIT]: the rows "half full" with today's tracker and with that of a release (0.2.0), in turns.
set -euo pipefail
cd "$(dirname "$0")/../.."
target=${CARGO_TARGET_DIR:-$PWD/target}
old=$target/bench-build/release-${1:-9f67689}
mkdir -p "$old"
git archive "${1:-9f67689}" | tar -x -C "$old"
cp -p benches/usage/*.rs "$old/benches/usage"

# Prints the threads and the rate of each row.
rates() (
    cd "$1"
    CARGO_TARGET_DIR=$2 cargo bench --locked --quiet --bench usage -- --tracker-only
)
echo "half full: today's rate divided by the release's; median and range of 31 rounds"
for _ in {1..31}; do
    today=$(rates . "$target")
    rates "$old" "$old/target" | join --nocheck-order <(echo "$today") - | awk '{ print $1, $2 / $3, $2 }'
done | sort -k1,1n -k2,2g | awk '
    NR % 31 == 1 { least = $2 }
    NR % 31 == 16 { median = $2; rate = $3 }
    NR % 31 == 0 { printf "%d threads: %.2f (%.2f to %.2f), %.0f million a second\n", $1, median, least, $2, rate }'
