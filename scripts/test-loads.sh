#!/usr/bin/env bash
# test-loads.sh [SUITE...]: plays the brokers of tests/loads with today's library and with that of 0.2.4, which had no resting queues.
# LOADS is the number of ordinary loads: by default 1,000 plain ones, and 200 of each variant. It needs `make build`.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/common.sh
(($#)) || set -- plain reserved mixed_sizes short_pages two_groups all_wake batches slow_consumers
scripts/has-commit.sh $first_with_groups
release=$(library_of $first_with_groups)
folder=$target/loads
mkdir -p "$folder"
g++ -std=c++17 -O2 -Wall -Wextra -Werror -pthread -Iinclude tests/loads/main.cpp -L"$target/release" -lqueuecore -o "$folder/play"

for suite in "$@"; do
    case $suite in
        plain) seeds=${LOADS:-1000} ;;
        batches) seeds=2592 ;;
        slow_consumers) seeds=8 ;;
        *) seeds=${LOADS:-200} ;;
    esac
    LD_LIBRARY_PATH=${release%/*} timeout 1800 "$folder/play" "$suite" 0 "$seeds" >"$folder/$suite-release.txt" &
    LD_LIBRARY_PATH=$target/release timeout 1800 "$folder/play" "$suite" 0 "$seeds" >"$folder/$suite-today.txt"
    wait $!
    tests/loads/judge.py "$suite" "$folder/$suite"-{release,today}.txt
    pass "loads: $suite"
done
