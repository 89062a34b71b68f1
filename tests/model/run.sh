#!/usr/bin/env bash
# Detects changes of the paging decisions, by comparing digests of all that the seeded brokers of model_test.cpp observe.
#
#   run.sh check         checks that the library produces the digests in digests.txt
#   run.sh update        records new digests, after an intended change of behaviour
#   run.sh compare OLD   prints the first event that differs between OLD (a commit or a libqueuecore.so) and the library
#
# Set LIBRARY to test another libqueuecore.so, such as a debug build, which also checks its invariants. A digest covers
# a block of seeds. For `check` and `compare`, SEEDS and FIRST_SEED choose the blocks.
set -euo pipefail
LIBRARY=${LIBRARY:+$(realpath -e "$LIBRARY")}
old=${2:-}
[[ ! -f $old ]] || old=$(realpath "$old")
cd "$(dirname "$0")/../.."
source scripts/common.sh
work=$target/model

# replay LIBRARY
replay() { LD_LIBRARY_PATH=$(loadable_library "$1") TEST_SCALE=full "$with_timeout" "$target/test-build/simulations/model" rule_paging_decisions; }

compare() {
    local block
    [[ -f $old ]] || old=$(library_of "$old")
    TRACE=digests replay "$old" >"$work/old.txt"
    # A crash with the new library truncates its output, which shows as a difference.
    TRACE=digests replay "$library" >"$work/new.txt" || true
    block=$(paste -d ' ' "$work"/{old,new}.txt | awk '$2 "" != $4 "" && !found++ { print $1 }')
    [[ -n $block ]] || { pass "the seeded brokers behave alike" && return; }
    TRACE=events FIRST_SEED=$block SEEDS=1 replay "$old" >"$work/old.txt"
    TRACE=events FIRST_SEED=$block SEEDS=1 replay "$library" >"$work/new.txt" || true
    echo "Block $block differs. All of its events are in $work/{old,new}.txt."
    awk -F '\t' '
        $1 ~ /^time / { time = $1 }
        $1 == $2 { before[NR] = $1; delete before[NR - 10]; next }
        { print "at:  " time
          for (line = NR - 10; line < NR; line++) if (line in before) print "     " before[line]
          print "old: " $1; print "new: " $2; exit }' <(paste "$work"/{old,new}.txt || true)
    exit 1
}

case ${1:-}:$# in
    check:1 | update:1 | compare:2) ;;
    *) sed -n '2,/^set /s/^# \?//p' tests/model/run.sh >&2 && exit 2 ;;
esac
[[ -z $old || -f $old ]] || check_comparable "$old" || exit
scripts/install-deps.sh cpp doctest
make build
scripts/build-cmake.sh tests test-build -DSIMULATIONS=ON -- model
library=$(library_under_test)
mkdir -p "$work"
case $1 in
    check) replay "$library" && pass "the seeded brokers behave as their digests say" ;;
    update) (unset SEEDS FIRST_SEED && TRACE=digests replay "$library" >"$work/new.txt") && cp "$work/new.txt" tests/model/digests.txt ;;
    compare) compare ;;
esac
