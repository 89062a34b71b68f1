#!/usr/bin/env bash
# test-loads.sh [SUITE...]: runs the brokers of tests/loads. It needs `make build`. The suites for consumers replay some seeds with the
# library of 0.2.4, which had no resting queues. `producers` stands for all suites that judge the rules for producers.
# With +ahead after a suite's name, each of its queues reads ahead; `all_ahead` does that for 100 seeds of most suites.
# With +weighted, its groups have weighted quotas. `both_policies` stands for all of these suites, with each policy.
# `weighted_quotas`, `restarts` and `paging` choose their own policies. `sample` is what CI runs.
#
# LOADS is the number of seeded loads in each suite that has no fixed number below.
# SHRINKING is the mode of qc_usage_set_window_shrinking for all brokers. The judges' bounds are those of the default mode.
# LIBRARY names another libqueuecore.so in place of today's.
set -euo pipefail
library=${LIBRARY:+$(realpath -e "$LIBRARY")}
cd "$(dirname "$0")/.."
source scripts/common.sh
library=${library:-$target/release/libqueuecore.so}
(($#)) || set -- both_policies weighted_quotas restarts paging
folder=$target/loads
mkdir -p "$folder"
mapfile -t doctest_programs < <(grep --files-with-matches '^TEST_CASE' tests/loads/*.cpp | xargs basename --suffix=.cpp)
# These run with each policy. `cases` does too, as a part of `producers`.
mapfile -t single_loads < <(printf '%s\n' "${doctest_programs[@]}" | grep -vxE 'cases|restarts|weighted_quotas')

# build PROGRAM [FLAG...]: builds it once in a run. With lazy binding, it also starts with a library that lacks the newer calls.
declare -A is_built
build() {
    [[ -z ${is_built[$1]:-} ]] || return 0
    g++ -std=c++17 -O2 -Wall -Wextra -Werror -pthread -Wl,-z,lazy -Iinclude "tests/loads/$1.cpp" "$library" "${@:2}" -o "$folder/$1"
    is_built[$1]=yes
}

# run PROGRAM [ARGUMENT...]
run() { LD_LIBRARY_PATH=${library%/*} "$with_timeout" "$folder/$1" "${@:2}"; }

# play SUITE SEEDS
play() {
    build main
    LD_LIBRARY_PATH=${library%/*} play_seeds "$folder/$1-today.txt" "$2" "$folder/main" "$1"
}

# judge_consumers SUITE SEEDS
judge_consumers() {
    scripts/has-commit.sh $first_with_groups
    release=${release:-$(library_of $first_with_groups)}
    play "$@"
    "$with_timeout" tests/loads/judge.py "$1" "$folder/$1-today.txt" "$folder/main" "$release"
}

# judge_producers SUITE SEEDS
judge_producers() {
    play "$@"
    tests/loads/judge_waits.py "$1" "$folder/$1-today.txt"
}

run_suite() {
    local kind=$1
    [[ " ${doctest_programs[*]} " != *" $1 "* ]] || kind=doctest
    case $kind in
        doctest)
            build "$1" "$(doctest_main)"
            run "$1" --timeout=0 # LOADS sets the length of some tests, so only TEST_TIMEOUT applies
            ;;
        paging)
            build "$1"
            run "$1"
            ;;
        fan_out)
            build fan_out
            run fan_out 0 "${LOADS:-300}"
            ;;
        reservations) judge_producers "$1" "${LOADS:-700}" ;;
        admissions | beside_caches | standing_notices) judge_producers "$1" "${LOADS:-300}" ;;
        stalls | slow_disk) judge_producers "$1" 300 ;;
        idle_queues) judge_producers "$1" 8 ;;
        plain) judge_consumers "$1" "${LOADS:-1000}" ;;
        batches) judge_consumers "$1" 2592 ;;
        slow_consumers) judge_consumers "$1" 8 ;;
        *) judge_consumers "$1" "${LOADS:-200}" ;;
    esac
    pass "loads: $1${READ_AHEAD:+ with read-ahead}${WEIGHTED:+ with weighted quotas}"
}

run_suites() {
    local name
    for name in "$@"; do
        case $name in
            *+weighted) WEIGHTED=1 run_suites "${name%+weighted}" ;;
            *+ahead) READ_AHEAD=1 run_suites "${name%+ahead}" ;;
            all_ahead) LOADS=${LOADS:-100} run_suites {plain,reserved,mixed_sizes,short_pages,two_groups,producers,seeded_read_causes}+ahead ;;
            both_policies) run_suites {without_ahead,all_ahead}{,+weighted} ;;
            sample) run_suites without_ahead {two_groups,cases,release_body,rejections,shared_sockets}+weighted weighted_quotas restarts ;;
            without_ahead) run_suites plain reserved mixed_sizes short_pages two_groups all_wake batches slow_consumers producers "${single_loads[@]}" fan_out ;;
            producers) run_suites cases beside_caches standing_notices reservations admissions stalls slow_disk idle_queues ;;
            *) run_suite "$name" ;;
        esac
    done
}

release=
run_suites "$@"
