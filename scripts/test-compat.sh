#!/usr/bin/env bash
# test-compat.sh [CHECK...]: checks that programs written for the releases in tests/compat/releases.txt keep working
# with the current library. Run `make build` and scripts/build-java.sh first.
#
#   CHECK      verifies that                                                                      releases checked
#   waits      large reservations rarely starve in randomly generated broker simulations          none
#   groups     simulated brokers do no worse (hangs, store reads) with groups than without        none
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
    [[ " ${checks[*]} " == *" $check "* ]] || { echo "Unknown check '$check'. Choose from: ${checks[*]}" >&2 && exit 2; }
done
mkdir -p "$target/compat"

if [[ " $* " == *" waits "* ]]; then
    g++ -std=c++17 -O2 -rdynamic -Iinclude tests/compat/random_waits.cpp -L"$target/release" -lqueuecore -o "$target/compat/waits"
    LD_LIBRARY_PATH=$target/release "$with_timeout" "$target/compat/waits"
    pass "random waits"
fi

# play_brokers PROGRAM LIBRARY_DIRECTORY: runs a build of random_brokers.cpp, and prints the results. Its three seed
# ranges simulate brokers that use only the API of 0.2.0, that also use later calls, and that use the recommended setup.
play_brokers() {
    local first count=500
    [[ -z ${RELEASES:-} ]] || count=2000
    for first in 0 1000000 2000000; do LD_LIBRARY_PATH=$2 "$with_timeout" "$1" $first $((first + ${BROKERS:-$count})); done
}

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

# compile_wrappers SOURCES OUTPUT [FLAG...]: compiles every method of the C++ headers in SOURCES, for compare_calls.py.
compile_wrappers() {
    mkdir -p "$2"
    cp "$1/include/queuecore.h" "$2"
    g++ -std=c++17 -fkeep-inline-functions -ffunction-sections -fdata-sections -I"$1/include" -I"$1/bindings/blazingmq" \
        -I"$1/tests/blazingmq/bde" "${@:3}" -c tests/compat/wrappers.cpp -o "$2/wrappers.o"
}

# Checks that an old program, recompiled with the current headers, either runs on an older library or rejects that
# library at startup. The program must never die later of a missing C function.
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
    # Explicitly instantiating a group must not require a C function newer than 0.2.9. An instantiation compiles even
    # the methods that the program never calls, and eager binding would then fail on the older library.
    g++ -std=c++17 -Iinclude -include tests/owning/host.hpp -include queuecore/shared_group.hpp -x c++ -c - -o "$calls/instantiated.o" \
        <<<'template class queuecore::owning::Group<Body, Journal>; template class queuecore::owning::SharedGroup<Body, Journal>;'
    nm --undefined-only "$calls/instantiated.o" | grep -oP ' \Kqc_\w+' | while read -r name; do
        grep --quiet "$name(" "$calls/0.2.9/queuecore.h" ||
            { echo "Instantiating a group requires $name, which 0.2.9 lacks. Make its caller a member template." >&2 && exit 1; }
    done
    pass "existing methods call no function that their library may lack"
}
[[ " $* " != *" calls "* ]] || check_calls

# The check_* functions below run in a copy of the sources of the old release $release. $today is the current tree.

# is_repeat PATH...: succeeds if the paths are unchanged since the old release and can be skipped (never with RELEASES).
is_repeat() {
    local path
    [[ -z ${RELEASES:-} ]] || return 1
    for path in "$@"; do diff --recursive --brief "$path" "$today/$path" &>/dev/null || return 1; done
}

# compare_brokers RULES [COMPILER FLAG]: simulates the same brokers with the old and the current library, and fails on a
# regression in hangs or store reads. RULES, a version or "groups", selects the criteria in compare_brokers.py.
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

# build_and_run_test OPTIMIZATION_FLAG SOURCE: builds a test with the old headers, and runs it with the current library.
build_and_run_test() {
    local program=../programs/${2##*/}.out compiler=(g++ -std=gnu++17)
    [[ $2 != *.c ]] || compiler=(gcc -std=gnu99)
    quietly "${compiler[@]}" "$1" -pthread -Iinclude -Ibindings/blazingmq -Itests/blazingmq/bde "$2" -L"$target/release" -lqueuecore -o "$program" &&
        LD_LIBRARY_PATH=$target/release quietly "$with_timeout" "$program"
}

# Checks that the old release's C and C++ tests, built with the old headers, pass with the current library.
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

# Checks that the old release's example body_release.hpp still copes with stalled consumers on the current library.
check_sweep() {
    LIBRARY=$target/release/libqueuecore.so CARGO_TARGET_DIR=$PWD/target LOADS=${LOADS:-20} \
        quietly scripts/test-loads.sh release_body{,+weighted}
}

# Releases up to 0.2.8 have their examples in docs/.
examples_directory() { if [[ -d docs/examples ]]; then echo docs/examples; else echo examples; fi; }

# Checks that the old release's C and C++ examples run with the current library.
check_examples() { CARGO_TARGET_DIR=$target quietly "$with_timeout" scripts/test-docs.sh "$(examples_directory)"/*.{c,cpp}; }

# Checks that the old release's demo program (cpp-example) builds and runs with the current library.
check_demo() {
    quietly cmake -S cpp-example -B ../demo-build -DCMAKE_CXX_FLAGS=-O1 -Dqueuecore_DIR="$PWD/cmake" -DQUEUECORE_TARGET_DIR="$target"
    quietly cmake --build ../demo-build -j "$(nproc)"
    quietly "$with_timeout" ../demo-build/queuecore-demo ../demo
}

# is_repeated_source SOURCE: succeeds if SOURCE can be skipped, because neither it nor its local headers have changed
# since the old release. Benchmarks are never skipped, because no other test suite compiles them.
is_repeated_source() {
    local includes file
    [[ $1 != benches/* ]] && includes=$(gcc -MM -MG -nostdinc -I. "$1" 2>/dev/null) || return 1
    for file in $includes; do [[ ! -f $file ]] || is_repeat "$file" || return 1; done
}

# sources_to_compile FIND_TEST...: prints the matching sources, NUL-separated, unless is_repeated_source skips them.
sources_to_compile() {
    local source
    find tests "$(examples_directory)" cpp-example benches "$@" | while read -r source; do
        is_repeated_source "$source" || printf '%s\0' "$source"
    done
}

# Checks that the old release's tests, examples, demo and benchmarks compile with the current headers.
check_headers() {
    local each=(xargs -0 --no-run-if-empty -n 1 -P "$(nproc)")
    local flags=(-fsyntax-only -Wall -Wextra -Werror -Wno-deprecated-declarations
        -I"$today/include" -I"$today/bindings/blazingmq" -I"$today/tests/blazingmq/bde")
    sources_to_compile -name '*.c' | "${each[@]}" gcc -std=c99 "${flags[@]}"
    sources_to_compile -name '*.cpp' -not -path '*/backlog/*' | "${each[@]}" g++ -std=c++17 "${flags[@]}"
    # The header in bindings/blazingmq/backlog wraps a BlazingMQ header, so its tests require extra include directories.
    find tests -path '*/backlog/*.cpp' -print0 | "${each[@]}" g++ -std=c++17 \
        -I"$today/bindings/blazingmq/backlog" -Itests/blazingmq/bmq "${flags[@]}"
}

# class_sizes INCLUDE_DIRECTORY: prints the size and alignment of every class in the headers, even private ones.
class_sizes() {
    g++ -std=c++17 -fsyntax-only -fdump-lang-class=stdout -I"$1" "$today/tests/compat/mixed/steps.cpp" |
        awk '/^Class (queuecore::|qc_)/ && !/<lambda/ { name = $0; getline; size = $0; getline; print name size $0 }' | sort -u
}

# mix_builds OPTIMIZATION_FLAG: runs a program built with the current headers, with a plugin built with the old ones.
mix_builds() {
    local mixed=$today/tests/compat/mixed build=(g++ -std=c++17 "$1" -Wall -Wextra -Werror -pthread -fPIC -L"$target/release")
    [[ -e $todays_half/steps$1.o ]] || "${build[@]}" -I"$today/include" -c "$mixed/steps.cpp" -o "$todays_half/steps$1.o"
    "${build[@]}" -Iinclude -DIS_RELEASE -shared "$mixed/steps.cpp" -lqueuecore -o "../plugin$1.so"
    "${build[@]}" "$mixed/main.cpp" "$todays_half/steps$1.o" "../plugin$1.so" -lqueuecore -o "../mixed$1"
    LD_LIBRARY_PATH=$target/release "$with_timeout" "../mixed$1"
}

# Checks that a plugin built with the current headers works when it is loaded after one built with the old headers. In
# that order, the dynamic linker resolves the inline functions that both define to the old versions.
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
    # The read pool's classes may change size if their inline namespace is renamed, so ignore its former namespaces.
    local namespace
    namespace=$(grep -oPm 1 'inline namespace \K\w+' "$today/include/queuecore/read_pool.hpp")
    sed -i "/::read_pool_v[0-9]*::/ { /::$namespace::/!d }" ../sizes.txt
    if comm -23 ../sizes.txt "$todays_half/sizes.txt" | grep .; then
        echo "The classes above were removed, or changed size or alignment, since $release. Restore their layout." >&2
        return 1
    fi
}

# Checks that no C++ class has changed its layout, so that code built with old and current headers can share objects.
check_layout() {
    # Test both -O0, where program and plugin share one copy of each inline function, and -O2, where each has its own.
    local unoptimized status=0
    (compare_class_sizes; mix_builds -O0) &
    unoptimized=$!
    (mix_builds -O2; load_after_release) &
    wait $! || status=$?
    wait $unoptimized || status=$?
    return $status
}

# Checks that the public APIs of the Rust crate and the jars have had no breaking change since the old release. A new
# field or variant in an exhaustive Rust struct or enum counts as one.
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

# rust_test_programs: prints the kind, the name and the directory of each Cargo target that has tests.
rust_test_programs() {
    cargo metadata --no-deps --format-version 1 | python3 -c '
import json, os, sys
for target in json.load(sys.stdin)["packages"][0]["targets"]:
    if target["test"]:
        print(target["kind"][0], target["name"], os.path.relpath(os.path.dirname(target["src_path"])))'
}

# Checks that the old release's Rust tests and benchmarks compile with the current crate, by making the old package
# depend on it. If tests/compat/VERSION-skipped.txt exists, the tests also run, except those listed in that file.
check_rust() {
    local skipped=$today/tests/compat/$release-skipped.txt skips kind name directory programs=()
    rm -r src build.rs
    sed -i -e 's/^name = "queuecore"$/name = "old-programs"/' -e '/^members = /d' -e '/^\[lib\]$/,/^$/d' \
        -e "/^\[dependencies\]$/a queuecore = { path = '$today', features = ['async'] }" Cargo.toml
    # Copy the current build profiles, so that Cargo reuses the crates that it has compiled for the current tests.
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

# Checks that the old release's Java tests pass with the current jars without recompiling, and also compile with them.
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
        # Exclude InstalledBrokerIT, because it follows the old release's manual, which names the old jar.
        quietly "$with_timeout" java -ea "${options[@]}" -cp "$PWD/java/$module/target/test-classes:$classpath" \
            org.junit.platform.console.ConsoleLauncher execute --scan-classpath "java/$module/target/test-classes" \
            --include-classname '.*(Test|IT)' --exclude-classname '.*InstalledBrokerIT' "${selection[@]}" --fail-if-no-tests
        find "java/$module/src/test" -name '*.java' -print0 | quietly xargs -0 javac -proc:none -cp "$classpath" -d recompiled
    done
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
