#!/usr/bin/env bash
# test-loads.sh [SUITE...]: runs the brokers of tests/loads. It needs `make build`. The suites for consumers also run with the library
# of 0.2.4, which had no resting queues. `producers` stands for all suites that judge the waits of producers.
#
# LOADS is the number of seeded loads in each suite. LIBRARY names another libqueuecore.so in place of today's.
set -euo pipefail
library=${LIBRARY:+$(realpath -e "$LIBRARY")}
cd "$(dirname "$0")/.."
source scripts/common.sh
library=${library:-$target/release/libqueuecore.so}
(($#)) || set -- plain reserved mixed_sizes short_pages two_groups all_wake batches slow_consumers producers
folder=$target/loads
mkdir -p "$folder"

build() { g++ -std=c++17 -O2 -Wall -Wextra -Werror -pthread -Iinclude "tests/loads/$1.cpp" "$library" -o "$folder/$1"; }

# run_with LIBRARY PROGRAM [ARGUMENT...]
run_with() { LD_LIBRARY_PATH=${1%/*} timeout 1800 "$folder/$2" "${@:3}"; }

# judge_consumers SUITE SEEDS
judge_consumers() {
    scripts/has-commit.sh $first_with_groups
    release=${release:-$(library_of $first_with_groups)}
    run_with "$release" main "$1" 0 "$2" >"$folder/$1-release.txt" &
    run_with "$library" main "$1" 0 "$2" >"$folder/$1-today.txt"
    wait $!
    tests/loads/judge.py "$1" "$folder/$1"-{release,today}.txt
}

# judge_producers SUITE SEEDS
judge_producers() {
    run_with "$library" main "$1" 0 "$2" >"$folder/$1-today.txt"
    tests/loads/judge_waits.py "$1" "$folder/$1-today.txt"
}

build cases &
build main
wait $!
release=
read -r -a suites <<<"${*/#producers/cases beside_caches standing_notices reservations admissions}"
for suite in "${suites[@]}"; do
    case $suite in
        cases) run_with "$library" cases ;;
        reservations) judge_producers "$suite" "${LOADS:-700}" ;;
        admissions | beside_caches | standing_notices) judge_producers "$suite" "${LOADS:-300}" ;;
        plain) judge_consumers "$suite" "${LOADS:-1000}" ;;
        batches) judge_consumers "$suite" 2592 ;;
        slow_consumers) judge_consumers "$suite" 8 ;;
        *) judge_consumers "$suite" "${LOADS:-200}" ;;
    esac
    pass "loads: $suite"
done
