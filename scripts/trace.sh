#!/usr/bin/env bash
# Pins the cursor's rules with the seeded brokers of tests/trace. All commands need `make build`.
#
#   trace.sh check                       today's library gives the digests of tests/trace/digests.txt
#   trace.sh update                      writes that file, after a change of the rules
#   trace.sh compare OLD [FIRST [COUNT]] prints the first event that differs between OLD and today's library, in so many seeds.
#                                        OLD is a commit, or the path of a libqueuecore.so
#
# LIBRARY names another libqueuecore.so in place of today's: that of `cargo build` also checks the cursor's invariants.
set -euo pipefail
library=${LIBRARY:+$(realpath -e "$LIBRARY")}
old=${2:-}
[[ ! -f $old ]] || old=$(realpath "$old")
cd "$(dirname "$0")/.."
source scripts/common.sh
library=${library:-$target/release/libqueuecore.so}
work=$target/trace
digests=tests/trace/digests.txt
pinned_seeds=500

refuse() { echo "$1" >&2 && exit 2; }

# play old|new ARGUMENT...
play() { LD_LIBRARY_PATH=$work/$1 "$work/trace" "${@:2}"; }

# use_library old|new FILE
use_library() {
    local name
    name=$(soname "$2" 2>/dev/null || true)
    [[ $name == libqueuecore.so.* ]] || refuse "$2 is no libqueuecore.so"
    mkdir -p "$work/$1"
    ln -sf "$2" "$work/$1/$name"
}

build_program() {
    use_library new "$library"
    g++ -std=c++17 -O1 -Wall -Wextra -Wshadow -Werror -rdynamic -Iinclude tests/trace/main.cpp "$library" -o "$work/trace"
}

fingerprint() { sha256sum $digests | cut -c 1-8; }

# first_seed_that_differs FILE FILE
first_seed_that_differs() { paste -d ' ' "$1" "$2" | awk '$2 "" != $4 "" { print $1; exit }'; }

check() {
    play new digests 0 $pinned_seeds >"$work/new.txt"
    if ! cmp --quiet $digests "$work/new.txt"; then
        echo "The cursor behaves differently, first in seed $(first_seed_that_differs $digests "$work/new.txt")."
        echo "To see how:      scripts/trace.sh compare $(git log -1 --format=%h -- $digests 2>/dev/null || echo COMMIT)"
        echo "If it is meant:  scripts/trace.sh update"
        exit 1
    fi
    if ! grep --quiet "$(fingerprint)" CHANGELOG.md; then
        echo "The digests have changed. Say in CHANGELOG.md what a host will notice, with their fingerprint $(fingerprint)."
        exit 1
    fi
    pass "$pinned_seeds seeded brokers behave as pinned"
}

update() {
    play new digests 0 $pinned_seeds >"$work/new.txt"
    cp "$work/new.txt" $digests
    echo "Say in CHANGELOG.md what a host will notice, with the fingerprint of the digests: $(fingerprint)"
}

# compare FIRST COUNT
compare() {
    local seed
    [[ $1 =~ ^[0-9]{1,18}$ && $2 =~ ^[1-9][0-9]{0,17}$ ]] || refuse "FIRST must be a number from 0, and COUNT one from 1"
    [[ -f $old ]] || git rev-parse --verify --quiet "$old^{commit}" >/dev/null || refuse "$old is neither a file nor a commit"
    [[ -f $old ]] || old=$(library_of "$old") || exit
    use_library old "$old"
    # If a library crashes, its output ends early, and so differs.
    play old digests "$1" "$2" >"$work/old.txt" &
    play new digests "$1" "$2" >"$work/new.txt" || true
    wait $!
    seed=$(first_seed_that_differs "$work/old.txt" "$work/new.txt")
    if [[ -z $seed ]]; then
        pass "$2 seeded brokers behave alike"
        return
    fi
    play old events "$seed" >"$work/old-events.txt"
    play new events "$seed" >"$work/new-events.txt" || true
    echo "Seed $seed differs. All of its events are in $work/{old,new}-events.txt."
    paste -d '\t' "$work"/{old,new}-events.txt >"$work/events.txt"
    awk -F '\t' '
        $1 == $2 { before[NR] = $1; delete before[NR - 10]; next }
        { for (line = NR - 10; line < NR; line++) if (line in before) print "     " before[line]
          print "old: " $1; print "new: " $2; exit }' "$work/events.txt"
    exit 1
}

case ${1:-}:$# in
    check:1 | update:1) build_program; "$1" ;;
    compare:[234]) build_program; compare "${3:-0}" "${4:-$pinned_seeds}" ;;
    *) sed -n '2,/^set /s/^# \?//p' scripts/trace.sh >&2 && exit 2 ;;
esac
