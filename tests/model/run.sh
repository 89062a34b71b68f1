#!/usr/bin/env bash
# Detects changes in the behaviour of cursors and groups. The script runs the deterministic broker simulations in
# tests/model, one per random seed, and compares digests of their events.
#
#   run.sh check                       checks that the current library produces the digests recorded in tests/model
#   run.sh update                      records new digests, after an intended change of behaviour
#   run.sh compare OLD [FIRST [COUNT]] prints the first event that differs between OLD (a commit or a libqueuecore.so)
#                                      and the current library. Runs COUNT seeds of each part (see PARTS), starting at
#                                      offset FIRST, and skips the parts that call functions which OLD lacks. A 0.2
#                                      library runs with weighted quotas, unless you set QUOTAS=equal
#
# Set LIBRARY to test another libqueuecore.so, such as the debug build of `cargo build`, which also checks invariants.
# Set PARTS to run only some parts of the simulations:
#   cursors      cursors without a group
#   groups       groups with the default settings
#   tuned        groups with a read limit, released bodies and read-ahead
#   reclaiming   like `tuned`, but most brokers report their messages as sent
set -euo pipefail
library=${LIBRARY:+$(realpath -e "$LIBRARY")}
old=${2:-}
[[ ! -f $old ]] || old=$(realpath "$old")
cd "$(dirname "$0")/../.."
source scripts/common.sh
library=${library:-$target/release/libqueuecore.so}
work=$target/trace
read -r -a parts <<<"${PARTS:-cursors groups tuned reclaiming}"

refuse() { echo "$1" >&2 && exit 2; }

# choose_part PART: selects the simulation program, digest file and seeds for one entry of PARTS. Also sets $newest_call
# to the C function that a library must export to run these simulations.
choose_part() {
    part=$1
    case $part in
        cursors) program=cursors digests=cursor_digests.txt first_seed=0 pinned_seeds=500 newest_call=qc_cursor_create ;;
        groups) program=groups digests=group_digests.txt first_seed=0 pinned_seeds=1200 newest_call=qc_group_create ;;
        tuned) program=groups digests=tuned_digests.txt first_seed=1000000 pinned_seeds=400 newest_call=qc_group_release_body ;;
        reclaiming) program=groups digests=reclaiming_digests.txt first_seed=3000000 pinned_seeds=400 newest_call=qc_group_sent ;;
        *) refuse "Unknown part '$part' in PARTS. Choose from cursors, groups, tuned and reclaiming" ;;
    esac
    digests=tests/model/$digests
}

# play old|new ARGUMENT...: runs the selected simulation program with the old or the new library.
declare -A directory_of
play() { LD_LIBRARY_PATH=${directory_of[$1]} "$with_timeout" "$work/$program" "${@:2}"; }

# Builds the simulation program with lazy binding, so that it also starts with a library that lacks newer functions.
build_program() {
    [[ ${built_program:-} != "$program" ]] || return 0
    directory_of[new]=$(loadable_library "$library")
    mkdir -p "$work"
    g++ -std=c++23 -O1 -Wall -Wextra -Wshadow -Werror -rdynamic -Wl,-z,lazy -Iinclude "tests/model/$program.cpp" \
        -L"${directory_of[new]}" -lqueuecore -o "$work/$program"
    built_program=$program
}

first_seed_that_differs() { paste -d ' ' "$1" "$2" | awk '$2 "" != $4 "" { print $1; exit }'; }

check_digests() {
    play new digests "$first_seed" "$pinned_seeds" >"$work/new.txt"
    if ! cmp --quiet "$digests" "$work/new.txt"; then
        echo "The brokers of the part '$part' behave differently, first in seed $(first_seed_that_differs "$digests" "$work/new.txt")."
        echo "To see the difference:      tests/model/run.sh compare $(git log -1 --follow --diff-filter=AM --format=%h -- "$digests" 2>/dev/null || echo COMMIT)"
        echo "If the change is intended:  tests/model/run.sh update"
        exit 1
    fi
    pass "$pinned_seeds seeded brokers behave as pinned: $part"
}

update_digests() {
    play new digests "$first_seed" "$pinned_seeds" >"$work/new.txt"
    cp "$work/new.txt" "$digests"
}

# compare FIRST COUNT: runs COUNT seeds with the old and the new library, and prints the first event that differs.
compare() {
    local seed
    [[ $1 =~ ^[0-9]{1,18}$ && $2 =~ ^[1-9][0-9]{0,17}$ ]] || refuse "FIRST must be an integer >= 0, and COUNT an integer >= 1"
    [[ -f $old ]] || git rev-parse --verify --quiet "$old^{commit}" >/dev/null || refuse "$old is neither a file nor a commit"
    [[ -f $old ]] || old=$(library_of "$old") || exit
    directory_of[old]=$(loadable_library "$old")
    if [[ $(readelf --dyn-syms --wide "$old") != *$newest_call* ]]; then
        echo "SKIPPED: $part, because the old library lacks $newest_call"
        return
    fi
    # Ignore the exit status of the run with the new library: a crash truncates its output, which shows as a difference.
    play old digests $((first_seed + 10#$1)) "$2" >"$work/old.txt" &
    play new digests $((first_seed + 10#$1)) "$2" >"$work/new.txt" || true
    wait $! || refuse "The old library could not run the part '$part'."
    seed=$(first_seed_that_differs "$work/old.txt" "$work/new.txt")
    if [[ -z $seed ]]; then
        pass "$2 seeded brokers behave alike: $part"
        return
    fi
    play old events "$seed" >"$work/old-events.txt"
    play new events "$seed" >"$work/new-events.txt" || true
    echo "Seed $seed of $part differs. All of its events are in $work/{old,new}-events.txt."
    paste -d '\t' "$work"/{old,new}-events.txt >"$work/events.txt"
    awk -F '\t' '
        $1 == $2 { before[NR] = $1; delete before[NR - 10]; next }
        { for (line = NR - 10; line < NR; line++) if (line in before) print "     " before[line]
          print "old: " $1; print "new: " $2; exit }' "$work/events.txt"
    exit 1
}

case ${1:-}:$# in
    check:1 | update:1 | compare:[234]) ;;
    *) sed -n '2,/^set /s/^# \?//p' tests/model/run.sh >&2 && exit 2 ;;
esac
scripts/install-deps.sh cpp
[[ -n ${LIBRARY:-} ]] || make build
for name in "${parts[@]}"; do
    choose_part "$name"
    build_program
    if [[ $1 == compare ]]; then compare "${3:-0}" "${4:-$pinned_seeds}"; else "$1_digests"; fi
done
