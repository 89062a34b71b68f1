#!/usr/bin/env bash
# test-compat.sh [waits] [groups] [brokers] [abi] [headers] [layout] [api] [rust] [java]: checks that the programs of the releases in tests/compat/releases.txt keep
# working. Without arguments, it runs all checks. They need `make build` and scripts/build-java.sh.
#
# By default, each release gets the checks abi, headers, layout and api, and only the first and the latest get the long ones: brokers, rust
# and java. RELEASES=all runs them for each release, and RELEASES='0.2.1 0.2.2' checks only these, in full.
# BROKERS is the number of random brokers of each kind, 2,000 by default.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/common.sh
today=$PWD
(($#)) || set -- waits groups brokers abi headers layout api rust java

# Large requests starve no more than the manual says. This needs no release.
if [[ " $* " == *" waits "* ]]; then
    mkdir -p "$target/compat"
    g++ -std=c++17 -O2 -rdynamic -Iinclude tests/compat/random_waits.cpp -L"$target/release" -lqueuecore -o "$target/compat/waits"
    LD_LIBRARY_PATH=$target/release "$target/compat/waits"
    pass "random waits"
fi

# play_brokers PROGRAM FOLDER OF A LIBRARY: prints the results of brokers with the calls of 0.2.0, and with all calls.
play_brokers() {
    local first
    for first in 0 1000000; do LD_LIBRARY_PATH=$2 timeout 900 "$1" $first $((first + ${BROKERS:-2000})); done
}

# Random brokers do no worse with groups than with bare cursors. This needs no release either.
if [[ " $* " == *" groups "* ]]; then
    mkdir -p "$target/compat"
    build=(g++ -std=c++17 -O2 -rdynamic -Iinclude tests/compat/random_brokers.cpp -L"$target/release" -lqueuecore)
    "${build[@]}" -o "$target/compat/bare"
    "${build[@]}" -o "$target/compat/groups" -DWITH_GROUPS
    play_brokers "$target/compat/bare" "$target/release" >"$target/compat/bare.txt" &
    play_brokers "$target/compat/groups" "$target/release" >"$target/compat/groups.txt"
    wait $!
    tests/compat/compare_brokers.py groups "$target"/compat/{bare,groups}.txt
    pass "random brokers with groups"
fi

# Each other check runs in a copy of the release's sources.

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

# Its C and C++ tests, examples and demo, built with its headers, run with today's library.
check_abi() {
    local project
    [[ $(soname "$target/release/libqueuecore.so") == "libqueuecore.so.${release%.*}" ]]
    for project in tests cpp-example; do
        quietly cmake -S $project -B "../$project" -DCMAKE_CXX_FLAGS=-O1 -Dqueuecore_DIR="$PWD/cmake" -DQUEUECORE_TARGET_DIR="$target"
        quietly cmake --build "../$project" -j "$(nproc)"
    done
    quietly ctest --test-dir ../tests --output-on-failure --no-tests=error -j "$(nproc)"
    CARGO_TARGET_DIR=$target quietly scripts/test-docs.sh docs/examples/*.{c,cpp}
    quietly ../cpp-example/queuecore-demo ../demo
}

# They and its benchmarks compile with today's headers.
check_headers() {
    local folders=(tests docs/examples cpp-example benches)
    local flags=(-fsyntax-only -Wall -Wextra -Werror -Wno-deprecated-declarations
        -I"$today/include" -I"$today/bindings/blazingmq" -I"$today/tests/blazingmq/bde")
    find "${folders[@]}" -name '*.c' -print0 | xargs -0 gcc -std=c99 "${flags[@]}"
    find "${folders[@]}" -name '*.cpp' -not -path '*/backlog/*' -print0 | xargs -0 -n 1 -P "$(nproc)" g++ -std=c++17 "${flags[@]}"
    # The backlog header wraps one of BlazingMQ's, so it needs folders of its own.
    find tests -path '*/backlog/*.cpp' -print0 | xargs -0 --no-run-if-empty g++ -std=c++17 \
        -I"$today/bindings/blazingmq/backlog" -Itests/blazingmq/bmq "${flags[@]}"
}

# class_sizes INCLUDE_FOLDER: prints the size and alignment of each class and struct of the headers, private ones too.
class_sizes() {
    g++ -std=c++17 -fsyntax-only -fdump-lang-class=stdout -I"$1" "$today/tests/compat/mixed/steps.cpp" |
        awk '/^Class (queuecore::|qc_)/ && !/<lambda/ { name = $0; getline; size = $0; getline; print name size $0 }' | sort -u
}

# No C++ class has changed its layout: a shared object with its headers works in a program with today's.
check_layout() {
    local mixed=$today/tests/compat/mixed level build
    class_sizes include >../sizes-release.txt
    class_sizes "$today/include" >../sizes-today.txt
    grep --quiet 'queuecore::Reservation ' ../sizes-release.txt
    comm -23 ../sizes-{release,today}.txt | diff - /dev/null
    # At -O0, the loader picks one copy of each inline function. At -O2, each side has its own.
    for level in -O0 -O2; do
        build=(g++ -std=c++17 "$level" -Wall -Wextra -Werror -pthread -fPIC -L"$target/release")
        "${build[@]}" -Iinclude -DIS_RELEASE -shared "$mixed/steps.cpp" -lqueuecore -o ../plugin.so
        "${build[@]}" -I"$today/include" "$mixed"/{main,steps}.cpp ../plugin.so -lqueuecore -o ../mixed
        LD_LIBRARY_PATH=$target/release timeout 60 ../mixed
    done
}

# No public item of its crate has changed, and no struct or enum has grown.
check_api() {
    quietly cargo semver-checks --manifest-path "$today/Cargo.toml" --package queuecore --baseline-root "$PWD" \
        --release-type minor --all-features
}

# Its Rust tests and benchmarks compile with today's crate: the old package becomes one that depends on it. If there is a file
# VERSION-skipped.txt, the tests also run, except those that it names.
check_rust() {
    local skipped=$today/tests/compat/$release-skipped.txt skips
    rm -r src build.rs
    sed -i -e 's/^name = "queuecore"$/name = "old-programs"/' -e '/^members = /d' -e '/^\[lib\]$/,/^$/d' \
        -e "/^\[dependencies\]$/a queuecore = { path = '$today', features = ['async'] }" Cargo.toml
    cp "$today/Cargo.lock" .
    quietly cargo check --all-targets --all-features --target-dir "$target"
    [[ -e $skipped ]] || return 0
    mapfile -t skips < <(sed -n 's/^\([a-z][^ ]*\).*/--skip=\1/p' "$skipped")
    quietly cargo test --tests --features async --target-dir "$target" -- --exact "${skips[@]}"
}

# Its Java tests, compiled with its classes, run with today's jars. They also compile with them.
check_java() {
    local module jar classpath options
    quietly mvn --batch-mode -f java/pom.xml test-compile dependency:build-classpath \
        -Dmdep.outputFile=target/classpath -DexcludeGroupIds=org.queuecore,org.ow2.asm
    quietly mvn --batch-mode -f java/pom.xml --non-recursive dependency:copy -DoutputDirectory="$PWD" -Dmdep.stripVersion \
        -Dartifact=org.junit.platform:junit-platform-console-standalone:1.14.4
    for module in queuecore queuecore-activemq; do
        jar=$today/java/$module/target/$module-$version.jar
        classpath=$jar:junit-platform-console-standalone.jar:$(<java/$module/target/classpath)
        options=(-Xcheck:jni)
        [[ $module == queuecore ]] || options=("-javaagent:$jar" "-Dagent=$jar")
        # InstalledBrokerIT tests the release's manual, which names the release's jar.
        quietly java -ea "${options[@]}" -cp "$PWD/java/$module/target/test-classes:$classpath" \
            org.junit.platform.console.ConsoleLauncher execute --scan-classpath java/$module/target/test-classes \
            --include-classname '.*(Test|IT)' --exclude-classname '.*InstalledBrokerIT' --fail-if-no-tests
        find java/$module/src/test -name '*.java' -print0 | quietly xargs -0 javac -proc:none -cp "$classpath" -d recompiled
    done
}

mapfile -t versions < <(awk '/^[0-9]/ { print $1 }' tests/compat/releases.txt)
[[ ${RELEASES:-} != all ]] || RELEASES=${versions[*]}
for release in ${RELEASES:-}; do
    [[ " ${versions[*]} " == *" $release "* ]] || { echo "RELEASES: $release is none of: all ${versions[*]}" >&2 && exit 2; }
done

# is_due CHECK: whether $release gets it.
is_due() {
    case $1 in
        waits | groups) false ;;
        layout) [[ $release != 0.2.[0-4] ]] ;; # their Usage and Reservation were smaller
        brokers | rust | java) [[ " ${RELEASES:-${versions[0]} ${versions[-1]}} " == *" $release "* ]] ;;
        *) true ;;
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
        "check_$check"
        pass "programs of $release: $check"
    done
done 3< <(grep '^[0-9]' tests/compat/releases.txt)
