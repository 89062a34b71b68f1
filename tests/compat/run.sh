#!/usr/bin/env bash
# run.sh [CHECK...]: checks that programs written for the releases in releases.txt keep working with the current
# library.
#
#   CHECK      verifies that                                                                      releases checked
#   waits      large reservations rarely starve in randomly generated broker simulations          none
#   groups     simulated brokers do no worse (hangs, reads, time) with groups than without        none
#   calls      an existing C++ method calls no newer C function, unless its class refuses older   all releases
#              libraries when it is constructed
#   abi        C and C++ tests built with old headers pass with the current library               the oldest, 0.2.5
#                                                                                                 and the latest
#   sweep      body_release.hpp, which users have copied from the old examples, still             0.2.9
#              passes its workloads, with LOADS seeds (default: 20)
#   layout     C++ classes keep their size, and plugins and programs work across versions         the latest
#   brokers    simulated brokers do no worse than with the old library; the tolerances            the latest
#              and exemptions are in tests/compat/compare_brokers.py
#   headers    old C and C++ sources compile with the current headers                             the latest
#   api        cargo-semver-checks and japicmp find no breaking change                            the latest
#   rust java  old tests pass, except those that tests/compat lists as expecting an old bug       the latest
#   examples   the old examples run with the current library                                      only if named,
#   demo       the old demo runs with the current library                                         or with RELEASES
#
# To keep CI from growing with each release, the default run omits the slow Java scenarios, and runs only the main test
# of each C++ header for older releases. Checks that use the current headers or classes skip the tests that are
# unchanged since the release, because the regular suites run the same code. RELEASES=all, or a list such as
# RELEASES='0.2.1 0.2.2', runs everything for those releases. BROKERS sets the number of simulated brokers of each kind
# (default: 500, or 2,000 with RELEASES).
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/common.sh
source tests/compat/checks/simulations.sh
source tests/compat/checks/calls.sh
source tests/compat/checks/programs.sh
source tests/compat/checks/layout.sh
source tests/compat/checks/rust-java.sh
today=$PWD

# blazingmq_tests SOURCES: prints where that source tree has the BlazingMQ tests, which were in tests/ up to 0.2.11.
blazingmq_tests() { if [[ -d $1/tests/blazingmq ]]; then echo "$1/tests/blazingmq"; else echo "$1/bindings/blazingmq/tests"; fi; }

usual_checks=(waits groups calls abi sweep layout brokers headers api rust java)
checks=("${usual_checks[@]}" examples demo)
if (($# == 0)); then
    set -- "${usual_checks[@]}"
    [[ -z ${RELEASES:-} ]] || set -- "${checks[@]}"
fi
for check in "$@"; do
    [[ " ${checks[*]} " == *" $check "* ]] || { echo "Unknown check '$check'. Choose from: ${checks[*]}" >&2 && exit 2; }
done
scripts/install-deps.sh cpp python
make build
mkdir -p "$target/compat"

# These checks run once, in the current tree.
[[ " $* " != *" waits "* ]] || check_waits
[[ " $* " != *" groups "* ]] || check_groups
[[ " $* " != *" calls "* ]] || check_calls
[[ ! " $*" =~ ^( waits| groups| calls)+$ ]] || exit 0 # no other check was requested

scripts/install-deps.sh demo bench doctest patch
[[ " $* " != *" api "* ]] || scripts/install-deps.sh compat
if [[ " $* " =~ \ (api|java)\  ]]; then
    scripts/install-deps.sh java
    scripts/require-jdk.sh 17 mvn java javac
    scripts/build-java.sh
fi

# The others run in a copy of the sources of the old release $release, whose commit is $commit. $today is the current
# tree, and $todays_half holds what the layout check builds from it once for all releases.
todays_half=$target/compat/today
rm -rf "$todays_half"
mkdir "$todays_half"

# is_repeat PATH...: succeeds if the files under these paths have at most been moved since the old release, so that they
# can be skipped (never with RELEASES). $moved_to has the current path of each file that has moved.
is_repeat() {
    local file files
    [[ -z ${RELEASES:-} ]] && files=$(find "$@" -type f -exec realpath --relative-to=. {} + 2>/dev/null) || return 1
    for file in $files; do is_same_code "$file" "$today/${moved_to[$file]:-$file}" || return 1; done
}

mapfile -t versions < <(releases | cut -d ' ' -f 1)
[[ ${RELEASES:-} != all ]] || RELEASES=${versions[*]}
for release in ${RELEASES:-}; do
    [[ " ${versions[*]} " == *" $release "* ]] || { echo "Unknown release '$release' in RELEASES. Choose from: all ${versions[*]}" >&2 && exit 2; }
done

is_checked_in_full() { [[ -n ${RELEASES:-} || $release == "${versions[-1]}" ]]; }

# is_due CHECK: succeeds if CHECK should run for the release $release.
is_due() {
    case $1 in
        waits | groups | calls) false ;;
        abi) is_checked_in_full || [[ $release == "${versions[0]}" || $release == 0.2.5 ]] ;; # 0.2.5 froze the C++ layouts
        sweep) [[ $release == 0.2.9 ]] ;;
        layout) is_checked_in_full && [[ $release != 0.2.[0-4] ]] ;; # Usage and Reservation were smaller before 0.2.5
        *) is_checked_in_full ;;
    esac
}

# Patches the old release's sources with each tests/compat/*.patch whose name has a version or range matching $release.
apply_patches() {
    local changes range
    for changes in tests/compat/*.patch; do
        range=$(basename "$changes" .patch | cut -d - -f 1)
        if printf '%s\n' "${range%..*}" "$release" "${range#*..}" | sort --version-sort --check=quiet; then
            sed "s/@RELEASE@/$release/" "$changes" | patch --quiet --force --no-backup-if-mismatch -p1 -d "$sources"
        fi
    done
}

while read -r -u 3 release commit; do
    [[ " ${RELEASES:-$release} " == *" $release "* ]] || continue
    cd "$today"
    if ! scripts/has-commit.sh "$commit"; then
        [[ -z ${CI:-} ]] || exit 1
        echo "SKIPPED: the programs of $release"
        continue
    fi
    sources=$target/compat/$release/sources
    rm -rf "$sources"
    mkdir -p "$sources"
    git archive "$commit" | tar -x -C "$sources"
    apply_patches
    declare -A moved_to=()
    while read -r old new; do moved_to[$old]=$new; done < <(! is_checked_in_full || moves_since "$commit")
    cd "$sources"
    for check in "$@"; do
        is_due "$check" || continue
        if [[ $check == java ]] && is_repeat java/queuecore{,-activemq}/src/test; then
            echo "SKIPPED: the Java tests of $release, which are the same as today's"
            continue
        fi
        started=$SECONDS
        "check_$check"
        # Restore the old crate, which check_rust removes. Other checks build it or follow the manual's links into it.
        [[ $check != rust ]] || git -C "$today" archive "$commit" src build.rs Cargo.{toml,lock} | tar -x
        pass "programs of $release: $check ($((SECONDS - started)) s)"
    done
done 3< <(releases)
