#!/usr/bin/env bash
# Checks the support for macOS and Windows as far as possible on Linux, without running code on either system. The
# script downloads Rust's standard library for both targets with rustup.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/common.sh
scripts/install-deps.sh cpp java
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

for triple in aarch64-apple-darwin x86_64-pc-windows-msvc; do
    add_rust_target $triple
    # Check build.rs for the target separately, because `cargo check` compiles build scripts only for the build machine.
    quietly clippy-driver --edition 2024 -D warnings --target $triple --emit metadata --out-dir "$scratch" build.rs
    RUSTFLAGS="-D warnings" quietly cargo check --locked --features async --lib --tests --examples --target $triple
    pass "build.rs, the crate and its tests compile for $triple"
done

# cmake_refuses SYSTEM DIRECTORY: succeeds if CMake refuses to configure the project for SYSTEM, and names that system.
cmake_refuses() {
    local output
    ! output=$(cmake -S "$2" -B "$2/build-$1" -DCMAKE_SYSTEM_NAME="$1" -DCMAKE_SYSTEM_PROCESSOR="$(uname -m)" \
        -Dqueuecore_DIR="$PWD/cmake" 2>&1) && [[ $(tr -s ' \n' ' ' <<<"$output") == *"supports only Linux, not $1."* ]]
}
for line in "add_subdirectory(\"$PWD\" queuecore)" 'find_package(queuecore REQUIRED)'; do
    project=$scratch/${line%%(*}
    mkdir "$project"
    printf '%s\n' 'cmake_minimum_required(VERSION 4.4)' 'project(broker NONE)' "$line" >"$project/CMakeLists.txt"
    cmake_refuses Darwin "$project"
    cmake_refuses Windows "$project"
    pass "${line%%(*} stops with a message for macOS and Windows"
done

# Test the portable build, which the jar uses on macOS. Stop at Maven's `test` phase, so that this build does not end up
# in the jar for Linux.
RUSTFLAGS="--cfg portable" CARGO_TARGET_DIR=$target/portable scripts/build-java.sh test --projects queuecore
nm --dynamic --undefined-only java/queuecore/target/classes/native/*/libqueuecore_jni.so | awk '/sched_getcpu/ { exit 1 }'
pass "the tests of Java's tracker, with the portable library"
echo "$passed passed, 0 failed"
