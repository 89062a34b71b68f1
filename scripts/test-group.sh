#!/usr/bin/env bash
# test-group.sh [VARIANT...]: runs randomly generated broker simulations with groups and with cursors alone, and
# compares the results. tests/loads/groups_plan.hpp defines the variants. BROKERS sets the number of simulations per
# variant (default: 1,000 for `plain`, 200 for the others). Run `make build` first.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/common.sh
(($#)) || set -- plain asynchronous reserved_writes hard_limit changed_limit two_threads
folder=$target/seeded-groups
mkdir -p "$folder"
g++ -std=c++17 -O2 -Wall -Wextra -Werror -pthread -Iinclude tests/loads/groups.cpp -L"$target/release" -lqueuecore -o "$folder/play"
export LD_LIBRARY_PATH=$target/release

for variant in "$@"; do
    if [[ $variant == plain ]]; then seeds=${BROKERS:-1000}; else seeds=${BROKERS:-200}; fi
    play_seeds "$folder/$variant.txt" "$seeds" "$folder/play" "$variant"
    tests/loads/judge_groups.py "$variant" "$folder/$variant.txt"
    pass "seeded brokers with groups: $variant"
done
