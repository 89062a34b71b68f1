#!/usr/bin/env bash
# run.sh: plays seeded restarts through the C read pool and the owning groups of C++ and Rust, which must make the same
# number of reads. tests/paging.sh calls it after building the C and C++ programs, and passes on FEATURES.
#
# Each program takes QUEUES LIMIT_MIB BACKLOG TURNS, and drains that many backlogs of 1 KiB messages. Its store finishes
# the oldest read once per TURNS turns of the loop, and its consumers acknowledge after every 64 turns.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/common.sh
trap - ERR

status=0
queues=(100 400 1000) limits=(1 4 16) backlogs=(60 300) turns=(1 3 20)
for ((seed = ${FIRST_SEED:-0}; seed < ${FIRST_SEED:-0} + ${SEEDS:-6}; ++seed)); do
    RANDOM=$seed
    load=("${queues[RANDOM % 3]}" "${limits[RANDOM % 3]}" "${backlogs[RANDOM % 2]}" "${turns[RANDOM % 3]}")
    in_c=$("$target/test-build/same_reads_c" "${load[@]}")
    in_cpp=$("$target/test-build/same_reads_cpp" "${load[@]}")
    in_rust=$(cargo run --locked --quiet --profile test --features "async ${FEATURES:-}" --example same_reads -- "${load[@]}")
    echo "seed $seed (${load[*]}): $in_c reads in C, $in_cpp in C++, and $in_rust in Rust"
    [[ $in_c == "$in_cpp" && $in_c == "$in_rust" ]] || { echo "FAILED: the reads differ" && status=1; }
done
exit $status
