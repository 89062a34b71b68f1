#!/usr/bin/env bash
# Tests each way to install from source in docs/packages.md, by running the documented commands and using the result.
# Unless TEST_SCALE is full, the script tests only `make install`, and skips the methods that rebuild the library.
set -euo pipefail
cd "$(dirname "$0")/../.."
source tests/packages/common.sh
scripts/install-deps.sh cpp install
make build
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

page_script 'make install' | DESTDIR=$scratch/root quietly sh
check_static_library "$target/release/libqueuecore.a"
check_installed "$scratch/root/usr/local" "$scratch/installed"
pass "make install: find_package, bundling, pkg-config, static library"

{ page_lines find_package cmake && bundle_lines; } | new_project "$scratch/checkout-project"
build_and_run "$scratch/checkout-project" -Dqueuecore_DIR="$PWD/cmake" -DQUEUECORE_TARGET_DIR="$target"
check_bundle "$scratch/checkout-project"
pass "find_package and bundling, with a checkout"

# A broker that is partly written in Rust may install queuecore into its own top directory.
prefix="$scratch/my broker"
quietly make install DESTDIR= PREFIX="$prefix"
touch "$prefix/Cargo.toml"
page_lines find_package cmake | new_project "$prefix"
build_and_run "$prefix" -DCMAKE_PREFIX_PATH="$prefix"
pass "find_package, with a prefix that has a Cargo.toml and a space"
PKG_CONFIG_PATH=$prefix/lib/pkgconfig pkg-config --cflags --libs queuecore | xargs g++ "$prefix/broker.cpp" -o "$prefix/broker"
LD_LIBRARY_PATH=$prefix/lib run_broker "$prefix/broker"
pass "pkg-config, with a prefix that has a space"

# can_start_thread FUNCTION...: prints "yes" if these functions of the static library can reach pthread_create, or "no".
can_start_thread() {
    gcc -x c - -x none "${@/#/-Wl,--require-defined=}" -Wl,--gc-sections "$target/release/libqueuecore.a" \
        -lpthread -lm -ldl -o "$scratch/reachable" <<<'int main(void) { return 0; }' || return
    # Search the relocations, because the symbol table also lists the imports of code that the linker has discarded.
    readelf --relocs --wide "$scratch/reachable" | awk '/pthread_create/ { found = 1 } END { print found ? "yes" : "no" }'
}
mapfile -t other_functions < <(c_functions | grep --invert-match --line-regexp -e qc_read_pool_create -e qc_scheduler_start)
[[ $(can_start_thread qc_read_pool_create) == yes ]]
[[ $(can_start_thread "${other_functions[@]}") == no ]]
pass "only the functions that create a read pool can start a thread"

installed=-DCMAKE_PREFIX_PATH=$scratch/root/usr/local
for compiler in g++ clang++-22; do
    page_lines find_package cmake | new_project "$scratch/$compiler"
    build_and_run "$scratch/$compiler" "$installed" -DCMAKE_CXX_COMPILER=$compiler
done
pass "find_package, with GCC and Clang"

# In "merged", lib is a link to usr/lib, as on Debian. In "split", it is a link to a directory that has no headers beside it.
mkdir -p "$scratch"/{merged,split,disk}
ln -s "$scratch/root/usr/local/lib" "$scratch/merged/lib"
cp -a "$scratch/root/usr/local/lib" "$scratch/disk"
cp -a "$scratch/root/usr/local/include" "$scratch/split"
ln -s "$scratch/disk/lib" "$scratch/split/lib"
for prefix in merged split; do
    page_lines find_package cmake | new_project "$scratch/$prefix-project"
    build_and_run "$scratch/$prefix-project" -DCMAKE_PREFIX_PATH="$scratch/disk;$scratch/$prefix"
    grep --quiet "^queuecore_DIR.*/$prefix/lib/" "$scratch/$prefix-project/build/CMakeCache.txt"
done
pass "find_package follows links, and passes over a copy without headers"

# check_older_broker LANGUAGE SOURCE: checks that a broker in C or C++11 can use queuecore.h through the CMake package.
# The program declares `throw(int)`, so that it fails to compile if the package forces C++17 on its users.
check_older_broker() {
    local project=$scratch/older-$1
    mkdir "$project"
    printf '%s\n' '#include <queuecore.h>' '#ifdef __cplusplus' 'void send() throw(int);' '#endif' \
        'int main(void) { return qc_version() != QC_VERSION; }' >"$project/$2"
    printf '%s\n' 'cmake_minimum_required(VERSION 4.4)' "project(broker $1)" 'set(CMAKE_CXX_STANDARD 11)' "add_executable(broker $2)" \
        "$(page_lines find_package cmake | grep -v 'only for the C++ headers')" >"$project/CMakeLists.txt"
    quietly cmake -S "$project" -B "$project/build" "$installed"
    quietly cmake --build "$project/build"
    "$with_timeout" "$project/build/broker"
}
check_older_broker C broker.c
check_older_broker CXX broker.cpp
pass "brokers in C and C++11"

# `cargo check` runs build.rs too, and is quicker than a build.
CARGO_BUILD_BUILD_DIR=$scratch/plain cargo check --locked --quiet --target-dir "$scratch/plain"
[[ -L $scratch/plain/debug/libqueuecore.so.$(series_of "$version") ]]
pass "Cargo by itself creates the soname link"
[[ ${TEST_SCALE:-} == full ]] || exit 0

# With an empty Maven repository, earlier installations cannot satisfy the dependency, and ~/.m2 stays unchanged.
scripts/install-deps.sh demo java
repository=-Dmaven.repo.local=$scratch/m2
quietly bash -c "$(page_lines 'Local Maven repository' sh) ${repository@Q}"
install -D examples/Usage.java "$scratch/maven/src/main/java/Usage.java"
cat >"$scratch/maven/pom.xml" <<POM
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>example</groupId><artifactId>broker</artifactId><version>1</version>
  <properties><maven.compiler.release>25</maven.compiler.release></properties>
  $(page_lines 'Local Maven repository' xml)
</project>
POM
quietly mvn --batch-mode --quiet "$repository" -f "$scratch/maven/pom.xml" compile
"$with_timeout" java -cp "$scratch/maven/target/classes:$scratch/m2/org/queuecore/queuecore/$version/*" Usage |
    diff <(sed -n 's|^// prints: ||p' examples/Usage.java) -
pass "Maven: a project uses the jar from the local repository"

# Copy the working tree, including uncommitted changes, into a new git repository for the test projects to depend on.
sources=$scratch/vendored/third_party/queuecore
mkdir -p "$sources"
tar -c --exclude={.git,target,./build,./dist} --exclude-caches-all . | tar -x --no-same-owner -C "$sources"
git -C "$sources" init --quiet --initial-branch=main
git -C "$sources" add .
git -C "$sources" -c user.name=test -c user.email= -c commit.gpgsign=false commit --quiet -m Sources

# Turn off optimization to speed up the remaining Cargo builds.
export CARGO_PROFILE_RELEASE_OPT_LEVEL=0
commit=$(page_script FetchContent | env --chdir="$sources" sh)
{ page_lines FetchContent cmake "$sources" | sed "s/<commit>/$commit/" && bundle_lines; } | new_project "$scratch/fetched"
build_and_run "$scratch/fetched" -DCMAKE_CXX_COMPILER=clang++-22
check_bundle "$scratch/fetched"
pass "FetchContent and bundling, with Clang"

{
    page_lines add_subdirectory cmake
    echo 'add_executable(static_broker broker.cpp)'
    echo 'target_link_libraries(static_broker queuecore::static)'
    echo 'target_compile_features(static_broker PRIVATE cxx_std_17)'
} | new_project "$scratch/vendored"
CARGO_BUILD_BUILD_DIR=$scratch/cargo-build build_and_run "$scratch/vendored" -G Ninja
run_broker "$scratch/vendored/build/static_broker"
check_static_library "$scratch/vendored/build/third_party/queuecore/target/release/libqueuecore.a"
[[ -z $(git -C "$sources" status --porcelain --ignored) ]]
pass "add_subdirectory with Cargo's build.build-dir, which writes nothing to the sources"

CARGO_BUILD_BUILD_DIR=$scratch/cargo-build CARGO_TARGET_DIR=$scratch/target DESTDIR=$scratch/other-root \
    quietly make -C "$sources" build install demo ARGS=--version
check_installed "$scratch/other-root/usr/local" "$scratch/other-installed"
pass "make build, make install and the start of the demo, with Cargo's build.build-dir"

crate=$scratch/crate
mkdir -p "$crate/src"
cp Cargo.lock "$crate"
printf '%s\n' 'package = { name = "plugin", edition = "2024" }' 'lib.crate-type = ["cdylib"]' >"$crate/Cargo.toml"
page_lines Cargo toml >>"$crate/Cargo.toml"
echo '#[unsafe(no_mangle)] extern "C" fn start() { drop(queuecore::Heap::default()) }' >"$crate/src/lib.rs"
quietly cargo build --manifest-path "$crate/Cargo.toml" --target-dir "$crate/target"
[[ $(exports "$crate/target/debug/libplugin.so") == start ]]
[[ $(soname "$crate/target/debug/libplugin.so") != libqueuecore* ]]
pass "Cargo: a shared library gets neither our symbols nor our soname"
[[ -z $(find "$crate/target" -xtype l) ]]
pass "Cargo: the build leaves no dangling link"

quietly cargo package --manifest-path "$sources/Cargo.toml" --package queuecore --features async --locked --target-dir "$crate/target"
tar -tzf "$crate/target/package/queuecore-$version.crate" | awk '/\.(java|cpp|sh)$/ { exit 1 }'
pass "cargo package: the crate builds by itself, and has no Java, C++ or scripts"

# Test install-deps.sh with stub commands that simulate a non-root user who has Rust and apt-get, but at first no C++
# compiler, and then no SQLite.
mkdir "$scratch/bin"
fake() { printf '#!/bin/sh\n%s\n' "$2" >"$scratch/bin/$1" && chmod +x "$scratch/bin/$1"; }
prints_the_command() {
    local output
    ! output=$(PATH=$scratch/bin "$BASH" scripts/install-deps.sh cpp </dev/null 2>&1) &&
        [[ $output == *"apt-get install "*libsqlite3-dev* && $output != *"not found"* ]]
}
fake cargo true
fake apt-get false
fake id 'echo 1000'
[[ $(PATH=$scratch/bin "$BASH" scripts/install-deps.sh cpp 2>&1 || true) == "g++ is missing. Install GCC "* ]]
pass "a missing toolchain is named, and not installed"
fake g++ false
fake cmake true
prints_the_command
fake sudo false
prints_the_command
pass "without sudo, or if it refuses, the missing packages and the command are printed"
echo "$passed passed, 0 failed"
