#!/usr/bin/env bash
# Pins the rules of cursors and groups with the seeded brokers of tests/trace. All commands need `make build`.
#
#   trace.sh check                       today's library gives the digests in tests/trace
#   trace.sh update                      writes those files, after a change of the rules
#   trace.sh compare OLD [FIRST [COUNT]] prints the first event that differs between OLD and today's library, in so many seeds.
#                                        OLD is a commit, or the path of a libqueuecore.so. Parts whose calls it lacks are skipped.
#                                        FIRST counts from the first seed of each part
#
# LIBRARY names another libqueuecore.so in place of today's: that of `cargo build` also checks invariants.
# PARTS selects some of these parts:
#   cursors      bare cursors
#   groups       groups with the default settings
#   recommended  groups with equal quotas, a read limit, released bodies and read-ahead. The name is that of an older setup:
#                the manual now recommends weighted quotas and reclaiming
#   weighted     the same with weighted quotas, also beside groups with equal ones
#   reclaiming   the same with groups that release sent bodies and expire unused credit by themselves
set -euo pipefail
library=${LIBRARY:+$(realpath -e "$LIBRARY")}
old=${2:-}
[[ ! -f $old ]] || old=$(realpath "$old")
cd "$(dirname "$0")/.."
source scripts/common.sh
library=${library:-$target/release/libqueuecore.so}
work=$target/trace
read -r -a parts <<<"${PARTS:-cursors groups recommended weighted reclaiming}"

refuse() { echo "$1" >&2 && exit 2; }

# choose_part PART: the functions below work on that part. A library can run it if it has the function $newest_call.
choose_part() {
    part=$1
    case $part in
        cursors) program=cursors digests=digests.txt first_seed=0 pinned_seeds=500 newest_call=qc_cursor_create ;;
        groups) program=groups digests=group_digests.txt first_seed=0 pinned_seeds=1200 newest_call=qc_group_create ;;
        recommended) program=groups digests=recommended_digests.txt first_seed=1000000 pinned_seeds=400 newest_call=qc_group_release_body ;;
        weighted) program=groups digests=weighted_digests.txt first_seed=2000000 pinned_seeds=400 newest_call=qc_group_set_policy ;;
        reclaiming) program=groups digests=reclaiming_digests.txt first_seed=3000000 pinned_seeds=400 newest_call=qc_group_sent ;;
        *) refuse "PARTS: $part is none of cursors, groups, recommended, weighted and reclaiming" ;;
    esac
    digests=tests/trace/$digests
}

# play old|new ARGUMENT...
play() { LD_LIBRARY_PATH=$work/$1 "$with_timeout" "$work/$program" "${@:2}"; }

# use_library old|new FILE
use_library() {
    local name
    name=$(soname "$2" 2>/dev/null || true)
    [[ $name == libqueuecore.so.* ]] || refuse "$2 is no libqueuecore.so"
    mkdir -p "$work/$1"
    ln -sf "$2" "$work/$1/$name"
}

# With lazy binding, the program also starts with a library that lacks the newer calls.
build_program() {
    [[ ${built_program:-} != "$program" ]] || return 0
    use_library new "$library"
    g++ -std=c++17 -O1 -Wall -Wextra -Wshadow -Werror -rdynamic -Wl,-z,lazy -Iinclude "tests/trace/$program.cpp" "$library" -o "$work/$program"
    built_program=$program
}

fingerprint() { sha256sum "$digests" | cut -c 1-8; }

# first_seed_that_differs FILE FILE
first_seed_that_differs() { paste -d ' ' "$1" "$2" | awk '$2 "" != $4 "" { print $1; exit }'; }

check() {
    play new digests "$first_seed" "$pinned_seeds" >"$work/new.txt"
    if ! cmp --quiet "$digests" "$work/new.txt"; then
        echo "The brokers of the part '$part' behave differently, first in seed $(first_seed_that_differs "$digests" "$work/new.txt")."
        echo "To see how:      scripts/trace.sh compare $(git log -1 --format=%h -- "$digests" 2>/dev/null || echo COMMIT)"
        echo "If it is meant:  scripts/trace.sh update"
        exit 1
    fi
    if ! grep --quiet "$(fingerprint)" CHANGELOG.md; then
        echo "The digests of $part have changed. Say in CHANGELOG.md what users will notice, with their fingerprint $(fingerprint)."
        exit 1
    fi
    pass "$pinned_seeds seeded brokers behave as pinned: $part"
}

update() {
    play new digests "$first_seed" "$pinned_seeds" >"$work/new.txt"
    cp "$work/new.txt" "$digests"
    echo "Say in CHANGELOG.md what users will notice, with the fingerprint of the digests of $part: $(fingerprint)"
}

# compare FIRST COUNT
compare() {
    local seed
    [[ $1 =~ ^[0-9]{1,18}$ && $2 =~ ^[1-9][0-9]{0,17}$ ]] || refuse "FIRST must be a number from 0, and COUNT one from 1"
    [[ -f $old ]] || git rev-parse --verify --quiet "$old^{commit}" >/dev/null || refuse "$old is neither a file nor a commit"
    [[ -f $old ]] || old=$(library_of "$old") || exit
    use_library old "$old"
    if [[ $(readelf --dyn-syms --wide "$old") != *$newest_call* ]]; then
        echo "SKIPPED: $part, because the old library lacks $newest_call"
        return
    fi
    # If a library crashes, its output ends early, and so differs.
    play old digests $((first_seed + 10#$1)) "$2" >"$work/old.txt" &
    play new digests $((first_seed + 10#$1)) "$2" >"$work/new.txt" || true
    wait $!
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
    *) sed -n '2,/^set /s/^# \?//p' scripts/trace.sh >&2 && exit 2 ;;
esac
for name in "${parts[@]}"; do
    choose_part "$name"
    build_program
    if [[ $1 == compare ]]; then compare "${3:-0}" "${4:-$pinned_seeds}"; else "$1"; fi
done
