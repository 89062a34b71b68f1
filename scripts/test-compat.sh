#!/usr/bin/env bash
# test-compat.sh [CHECK...]: checks that the programs of the releases in tests/compat/releases.txt keep working. The checks
# need `make build` and scripts/build-java.sh.
#
#   CHECK      verifies that                                                                      runs for
#   waits      large requests starve no more than the manual says                                 no release
#   groups     random brokers do no worse with groups than with bare cursors                      no release
#   calls      an existing C++ method calls no newer C function, unless its class refuses older   all releases
#              libraries when it is constructed
#   abi        C and C++ tests built with old headers pass with the current library               the oldest, 0.2.5
#                                                                                                 and the latest
#   sweep      the code for releasing bodies that users have copied from the examples still       0.2.9
#              passes its workloads, with LOADS seeds (default: 20)
#   layout     C++ classes keep their size, and plugins and programs work across versions         the latest
#   brokers    random brokers do no worse than with the old library; the exemptions are in        the latest
#              tests/compat/compare_brokers.py
#   headers    old C and C++ sources compile with the current headers                             the latest
#   api        cargo-semver-checks and japicmp find no breaking change                            the latest
#   rust java  old tests pass, except those that tests/compat lists as expecting an old bug       the latest
#   examples   the old examples run with the current library                                      only if named,
#   demo       the old demo does                                                                  or with RELEASES
#
# So that CI does not grow with each release, the default run leaves out the slow Java scenarios, and older releases run only the main
# test of each C++ header. A check that uses today's headers or classes skips the tests that have not changed since the release, because
# today's suites run the same code. RELEASES=all, or a list such as RELEASES='0.2.1 0.2.2', runs everything for those releases.
# BROKERS is the number of random brokers of each kind, 500 by default and 2,000 with RELEASES.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/common.sh
today=$PWD
usual_checks=(waits groups calls abi sweep layout brokers headers api rust java)
checks=("${usual_checks[@]}" examples demo)
if (($# == 0)); then
    set -- "${usual_checks[@]}"
    [[ -z ${RELEASES:-} ]] || set -- "${checks[@]}"
fi
for check in "$@"; do
    [[ " ${checks[*]} " == *" $check "* ]] || { echo "$check is none of the checks: ${checks[*]}" >&2 && exit 2; }
done
mkdir -p "$target/compat"

# Large requests starve no more than the manual says. This needs no release.
if [[ " $* " == *" waits "* ]]; then
    g++ -std=c++17 -O2 -rdynamic -Iinclude tests/compat/random_waits.cpp -L"$target/release" -lqueuecore -o "$target/compat/waits"
    LD_LIBRARY_PATH=$target/release "$with_timeout" "$target/compat/waits"
    pass "random waits"
fi

# play_brokers PROGRAM FOLDER OF A LIBRARY: prints the results of brokers with the calls of 0.2.0, with later calls, and with
# the recommended setup.
play_brokers() {
    local first count=500
    [[ -z ${RELEASES:-} ]] || count=2000
    for first in 0 1000000 2000000; do LD_LIBRARY_PATH=$2 "$with_timeout" "$1" $first $((first + ${BROKERS:-$count})); done
}

# Random brokers do no worse with groups than with bare cursors. This needs no release either.
if [[ " $* " == *" groups "* ]]; then
    build=(g++ -std=c++17 -O2 -rdynamic -Iinclude tests/compat/random_brokers.cpp -L"$target/release" -lqueuecore)
    "${build[@]}" -o "$target/compat/bare"
    "${build[@]}" -o "$target/compat/groups" -DWITH_GROUPS
    play_brokers "$target/compat/bare" "$target/release" >"$target/compat/bare.txt" &
    play_brokers "$target/compat/groups" "$target/release" >"$target/compat/groups.txt"
    wait $!
    tests/compat/compare_brokers.py groups "$target"/compat/{bare,groups}.txt
    pass "random brokers with groups"
fi

# compile_wrappers SOURCES FOLDER [FLAG...]: compiles every method of the C++ headers in SOURCES, for compare_calls.py.
compile_wrappers() {
    mkdir -p "$2"
    cp "$1/include/queuecore.h" "$2"
    g++ -std=c++17 -fkeep-inline-functions -ffunction-sections -fdata-sections -I"$1/include" -I"$1/bindings/blazingmq" \
        -I"$1/tests/blazingmq/bde" "${@:3}" -c tests/compat/wrappers.cpp -o "$2/wrappers.o"
}

# A program that is only recompiled either runs on an older library, or is refused when it starts.
check_calls() {
    local calls=$target/compat/calls release commit name folders=() compilers=()
    rm -rf "$calls"
    while read -r release commit; do
        if ! scripts/has-commit.sh "$commit"; then
            [[ -z ${CI:-} ]] || exit 1
            echo "SKIPPED: the calls of existing methods" && return
        fi
        folders+=("$calls/$release")
        mkdir -p "$calls/$release"
        git archive "$commit" include bindings/blazingmq tests/blazingmq | tar -x -C "$calls/$release"
        compile_wrappers "$calls/$release" "$calls/$release" -DIS_RELEASE &
        compilers+=($!)
        ((${#compilers[@]} < 2)) || wait "${compilers[-2]}"
    done < <(releases)
    compile_wrappers . "$calls/today"
    wait "${compilers[-1]}"
    g++ "$calls/today/wrappers.o" -Wl,--gc-sections -pthread -L"$target/release" -lqueuecore -o "$calls/wrappers"
    LD_LIBRARY_PATH=$target/release "$with_timeout" "$calls/wrappers" >"$calls/accepted.txt"
    tests/compat/compare_calls.py "$calls/accepted.txt" "$calls/today" "${folders[@]}"
    # An explicit instantiation compiles methods that the program never calls, and eager binding requires their functions.
    g++ -std=c++17 -Iinclude -include tests/owning/host.hpp -include queuecore/shared_group.hpp -x c++ -c - -o "$calls/instantiated.o" \
        <<<'template class queuecore::owning::Group<Body, Journal>; template class queuecore::owning::SharedGroup<Body, Journal>;'
    nm --undefined-only "$calls/instantiated.o" | grep -oP ' \Kqc_\w+' | while read -r name; do
        grep --quiet "$name(" "$calls/0.2.9/queuecore.h" || { echo "Instantiating a group requires $name" >&2 && exit 1; }
    done
    pass "existing methods call no function that their library may lack"
}
[[ " $* " != *" calls "* ]] || check_calls

# Each other check runs in a copy of the release's sources.

# is_repeat PATH...: whether these files or directories are the same today, and the run may therefore skip them.
is_repeat() {
    local path
    [[ -z ${RELEASES:-} ]] || return 1
    for path in "$@"; do diff --recursive --brief "$path" "$today/$path" &>/dev/null || return 1; done
}

# compare_brokers RULES [COMPILER FLAG]: random brokers do no worse with today's library than with the release's.
compare_brokers() {
    local library
    library=$(cd "$today" && library_of "$commit")
    g++ -std=c++17 -O2 -rdynamic -Iinclude "${@:2}" "$today/tests/compat/random_brokers.cpp" "$library" -o ../brokers
    play_brokers ../brokers "${library%/*}" >../brokers-release.txt &
    play_brokers ../brokers "$target/release" >../brokers-today.txt
    wait $!
    "$today/tests/compat/compare_brokers.py" "$1" ../brokers-{release,today}.txt
}

check_brokers() {
    compare_brokers "$release"
    if [[ -e include/queuecore/group.hpp ]]; then
        echo "With groups:"
        compare_brokers groups -DWITH_GROUPS
    fi
}

# build_and_run_test LEVEL SOURCE
build_and_run_test() {
    local program=../programs/${2##*/}.out compiler=(g++ -std=gnu++17)
    [[ $2 != *.c ]] || compiler=(gcc -std=gnu99)
    quietly "${compiler[@]}" "$1" -pthread -Iinclude -Ibindings/blazingmq -Itests/blazingmq/bde "$2" -L"$target/release" -lqueuecore -o "$program" &&
        LD_LIBRARY_PATH=$target/release quietly "$with_timeout" "$program"
}

# Its C and C++ tests, built with its headers, run with today's library.
check_abi() {
    local source name level=-O1 tests=()
    [[ $(soname "$target/release/libqueuecore.so") == "libqueuecore.so.${release%.*}" ]]
    is_checked_in_full || level=-O0
    for source in tests/{blazingmq,cpp}/*.cpp; do
        name=$(basename "$source" _test.cpp)
        if is_checked_in_full || [[ $name == blazingmq || -e $today/include/queuecore/$name.hpp ]]; then tests+=("$source"); fi
    done
    ((${#tests[@]}))
    mkdir -p ../programs
    export -f build_and_run_test quietly
    printf '%s\0' "${tests[@]}" tests/c/*.c |
        target=$target with_timeout=$with_timeout xargs -0 -n 1 -P "$(nproc)" bash -c 'build_and_run_test "$@"' - $level
}

# Its workloads with hung consumers, which use the body_release.hpp of its examples, pass with today's library.
check_sweep() {
    LIBRARY=$target/release/libqueuecore.so CARGO_TARGET_DIR=$PWD/target LOADS=${LOADS:-20} \
        quietly scripts/test-loads.sh release_body{,+weighted}
}

# Releases up to 0.2.8 have their examples in docs/.
examples_directory() { if [[ -d docs/examples ]]; then echo docs/examples; else echo examples; fi; }

# So do the programs of its manual.
check_examples() { CARGO_TARGET_DIR=$target quietly "$with_timeout" scripts/test-docs.sh "$(examples_directory)"/*.{c,cpp}; }

# So does its demo.
check_demo() {
    quietly cmake -S cpp-example -B ../demo-build -DCMAKE_CXX_FLAGS=-O1 -Dqueuecore_DIR="$PWD/cmake" -DQUEUECORE_TARGET_DIR="$target"
    quietly cmake --build ../demo-build -j "$(nproc)"
    quietly "$with_timeout" ../demo-build/queuecore-demo ../demo
}

# is_repeated_source SOURCE: whether it and the headers that it includes with quotes are repeats. No other suite compiles the benchmarks.
is_repeated_source() {
    local includes file
    [[ $1 != benches/* ]] && includes=$(gcc -MM -MG -nostdinc -I. "$1" 2>/dev/null) || return 1
    for file in $includes; do [[ ! -f $file ]] || is_repeat "$file" || return 1; done
}

# sources_to_compile FIND_TEST...: prints the matching sources that are no repeats, separated by NUL.
sources_to_compile() {
    local source
    find tests "$(examples_directory)" cpp-example benches "$@" | while read -r source; do
        is_repeated_source "$source" || printf '%s\0' "$source"
    done
}

# Its tests, examples, demo and benchmarks compile with today's headers.
check_headers() {
    local each=(xargs -0 --no-run-if-empty -n 1 -P "$(nproc)")
    local flags=(-fsyntax-only -Wall -Wextra -Werror -Wno-deprecated-declarations
        -I"$today/include" -I"$today/bindings/blazingmq" -I"$today/tests/blazingmq/bde")
    sources_to_compile -name '*.c' | "${each[@]}" gcc -std=c99 "${flags[@]}"
    sources_to_compile -name '*.cpp' -not -path '*/backlog/*' | "${each[@]}" g++ -std=c++17 "${flags[@]}"
    # The backlog header wraps one of BlazingMQ's, so it needs folders of its own.
    find tests -path '*/backlog/*.cpp' -print0 | "${each[@]}" g++ -std=c++17 \
        -I"$today/bindings/blazingmq/backlog" -Itests/blazingmq/bmq "${flags[@]}"
}

# class_sizes INCLUDE_FOLDER: prints the size and alignment of each class and struct of the headers, private ones too.
class_sizes() {
    g++ -std=c++17 -fsyntax-only -fdump-lang-class=stdout -I"$1" "$today/tests/compat/mixed/steps.cpp" |
        awk '/^Class (queuecore::|qc_)/ && !/<lambda/ { name = $0; getline; size = $0; getline; print name size $0 }' | sort -u
}

# mix_builds LEVEL: runs a program with today's headers and a shared object with the release's. Today's half is compiled once per run.
mix_builds() {
    local mixed=$today/tests/compat/mixed build=(g++ -std=c++17 "$1" -Wall -Wextra -Werror -pthread -fPIC -L"$target/release")
    [[ -e $todays_half/steps$1.o ]] || "${build[@]}" -I"$today/include" -c "$mixed/steps.cpp" -o "$todays_half/steps$1.o"
    "${build[@]}" -Iinclude -DIS_RELEASE -shared "$mixed/steps.cpp" -lqueuecore -o "../plugin$1.so"
    "${build[@]}" "$mixed/main.cpp" "$todays_half/steps$1.o" "../plugin$1.so" -lqueuecore -o "../mixed$1"
    LD_LIBRARY_PATH=$target/release "$with_timeout" "../mixed$1"
}

# load_after_release: runs today's calls from a shared object that is loaded after the release's, whose inline functions therefore win.
load_after_release() {
    local mixed=$today/tests/compat/mixed build=(g++ -std=c++17 -O0 -Wall -Wextra -Werror -pthread -fPIC -L"$target/release")
    [[ -e $todays_half/later.so ]] || "${build[@]}" -I"$today/include" -shared "$mixed/later_plugin.cpp" -lqueuecore -o "$todays_half/later.so"
    "${build[@]}" -Iinclude -DIS_RELEASE -shared "$mixed/later_plugin.cpp" -lqueuecore -o ../earlier.so
    "${build[@]}" "$mixed/later_main.cpp" -Wl,--no-as-needed ../earlier.so "$todays_half/later.so" -lqueuecore -o ../later
    LD_LIBRARY_PATH=$target/release "$with_timeout" ../later
}
todays_half=$target/compat/today
rm -rf "$todays_half"
mkdir "$todays_half"

compare_class_sizes() {
    [[ -e $todays_half/sizes.txt ]] || class_sizes "$today/include" >"$todays_half/sizes.txt"
    class_sizes include >../sizes.txt
    grep --quiet 'queuecore::Reservation ' ../sizes.txt
    # The read pool may change if its inline namespace gets a new name.
    local namespace
    namespace=$(grep -oPm 1 'inline namespace \K\w+' "$today/include/queuecore/read_pool.hpp")
    sed -i "/::read_pool_v[0-9]*::/ { /::$namespace::/!d }" ../sizes.txt
    if comm -23 ../sizes.txt "$todays_half/sizes.txt" | grep .; then
        echo "These classes of $release were removed, or have another size or alignment today." >&2
        return 1
    fi
}

# No C++ class has changed its layout: a shared object with its headers works in a program with today's.
check_layout() {
    # At -O0, the loader picks one copy of each inline function. At -O2, each side has its own.
    local unoptimized status=0
    (compare_class_sizes; mix_builds -O0) &
    unoptimized=$!
    (mix_builds -O2; load_after_release) &
    wait $! || status=$?
    wait $unoptimized || status=$?
    return $status
}

# No public item of its crate or its jars has changed, and no Rust struct or enum has grown.
check_api() {
    local module
    quietly cargo semver-checks --manifest-path "$today/Cargo.toml" --package queuecore --baseline-root "$PWD" \
        --release-type minor --default-features --features async
    quietly mvn --batch-mode -f "$today/tests/compat/japicmp.xml" -Dmdep.outputFile="$PWD/japicmp.txt" \
        org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath
    quietly mvn --batch-mode -f java/pom.xml package -Dmaven.test.skip
    for module in queuecore queuecore-activemq; do
        quietly java -cp "$(<japicmp.txt)" japicmp.JApiCmp --old "java/$module/target/$module-$release.jar" \
            --new "$today/java/$module/target/$module-$version.jar" --exclude 'org.queuecore.activemq.internal;org.queuecore.activemq.asm' \
            --ignore-missing-classes --only-incompatible --error-on-binary-incompatibility --error-on-source-incompatibility
    done
}

# rust_test_programs: prints the kind, the name and the directory of each target that has tests.
rust_test_programs() {
    cargo metadata --no-deps --format-version 1 | python3 -c '
import json, os, sys
for target in json.load(sys.stdin)["packages"][0]["targets"]:
    if target["test"]:
        print(target["kind"][0], target["name"], os.path.relpath(os.path.dirname(target["src_path"])))'
}

# Its Rust tests and benchmarks compile with today's crate: the old package becomes one that depends on it. If there is a file
# VERSION-skipped.txt, the tests also run, except those that it names.
check_rust() {
    local skipped=$today/tests/compat/$release-skipped.txt skips kind name directory programs=()
    rm -r src build.rs
    sed -i -e 's/^name = "queuecore"$/name = "old-programs"/' -e '/^members = /d' -e '/^\[lib\]$/,/^$/d' \
        -e "/^\[dependencies\]$/a queuecore = { path = '$today', features = ['async'] }" Cargo.toml
    # With today's profiles, Cargo reuses the crates that today's tests have compiled.
    sed -i '/^\[profile\./,/^$/d' Cargo.toml
    { echo && sed -n '/^\[profile\./,/^$/p' "$today/Cargo.toml"; } >>Cargo.toml
    cp "$today/Cargo.lock" .
    quietly cargo check --all-targets --all-features --target-dir "$target"
    [[ -e $skipped ]] || return 0
    mapfile -t skips < <(sed -n 's/^\([a-z][^ ]*\).*/--skip=\1/p' "$skipped")
    rust_test_programs >../rust-tests.txt
    [[ -s ../rust-tests.txt ]]
    while read -r kind name directory; do
        is_repeat "$directory" tests/common || programs+=("--$kind" "$name")
    done <../rust-tests.txt
    ((${#programs[@]})) || return 0
    quietly cargo test "${programs[@]}" --features async --target-dir "$target" \
        --config "target.'cfg(all())'.runner=['$with_timeout']" -- --exact "${skips[@]}"
}

# Its Java tests, compiled with its classes, run with today's jars. They also compile with them.
check_java() {
    local module jar classpath options selection=()
    [[ -n ${RELEASES:-} ]] || selection=(--exclude-tag slow)
    quietly mvn --batch-mode -f java/pom.xml test-compile dependency:build-classpath \
        -Dmdep.outputFile=target/classpath -DexcludeGroupIds=org.queuecore,org.ow2.asm
    quietly mvn --batch-mode -f java/pom.xml --non-recursive dependency:copy -DoutputDirectory="$PWD" -Dmdep.stripVersion \
        -Dartifact=org.junit.platform:junit-platform-console-standalone:1.14.4
    for module in queuecore queuecore-activemq; do
        ! is_repeat "java/$module/src/test" || continue
        jar=$today/java/$module/target/$module-$version.jar
        classpath=$jar:junit-platform-console-standalone.jar:$(<"java/$module/target/classpath")
        options=(-Xcheck:jni)
        [[ $module == queuecore ]] || options=("-javaagent:$jar" "-Dagent=$jar")
        # InstalledBrokerIT tests the release's manual, which names the release's jar.
        quietly "$with_timeout" java -ea "${options[@]}" -cp "$PWD/java/$module/target/test-classes:$classpath" \
            org.junit.platform.console.ConsoleLauncher execute --scan-classpath "java/$module/target/test-classes" \
            --include-classname '.*(Test|IT)' --exclude-classname '.*InstalledBrokerIT' "${selection[@]}" --fail-if-no-tests
        find "java/$module/src/test" -name '*.java' -print0 | quietly xargs -0 javac -proc:none -cp "$classpath" -d recompiled
    done
}

mapfile -t versions < <(releases | cut -d ' ' -f 1)
[[ ${RELEASES:-} != all ]] || RELEASES=${versions[*]}
for release in ${RELEASES:-}; do
    [[ " ${versions[*]} " == *" $release "* ]] || { echo "RELEASES: $release is none of: all ${versions[*]}" >&2 && exit 2; }
done

is_checked_in_full() { [[ -n ${RELEASES:-} || $release == "${versions[-1]}" ]]; }

# is_due CHECK: whether $release gets it.
is_due() {
    case $1 in
        waits | groups | calls) false ;;
        abi) is_checked_in_full || [[ $release == "${versions[0]}" || $release == 0.2.5 ]] ;; # 0.2.5 froze the C++ layouts
        sweep) [[ $release == 0.2.9 ]] ;;
        layout) is_checked_in_full && [[ $release != 0.2.[0-4] ]] ;; # their Usage and Reservation were smaller
        *) is_checked_in_full ;;
    esac
}

# Applies each patch whose name has $release, or a range with it.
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
    cd "$sources"
    for check in "$@"; do
        is_due "$check" || continue
        if [[ $check == java ]] && is_repeat java/queuecore{,-activemq}/src/test; then
            echo "SKIPPED: the Java tests of $release, which are the same as today's"
            continue
        fi
        started=$SECONDS
        "check_$check"
        # The Rust check replaces the release's crate with today's. Other checks build that crate or follow the manual's links into it.
        [[ $check != rust ]] || git -C "$today" archive "$commit" src build.rs Cargo.{toml,lock} | tar -x
        pass "programs of $release: $check ($((SECONDS - started)) s)"
    done
done 3< <(releases)
