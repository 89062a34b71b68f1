#!/usr/bin/env bash
# Checks what a Linux machine can check of the support for macOS and Windows. It runs no code on them.
# It downloads Rust's standard library for both, with rustup.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/common.sh
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

for triple in aarch64-apple-darwin x86_64-pc-windows-msvc; do
    add_rust_target $triple
    # Cargo compiles a build script for the host only, so its check below would not see a fault in this one.
    quietly clippy-driver --edition 2024 -D warnings --target $triple --emit metadata --out-dir "$scratch" build.rs
    RUSTFLAGS="-D warnings" quietly cargo check --locked --features async --lib --tests --examples --target $triple
    pass "build.rs, the crate and its tests compile for $triple"
done

# cmake_refuses SYSTEM FOLDER: configuring the project fails, and the message names the system.
cmake_refuses() {
    local output
    ! output=$(cmake -S "$2" -B "$2/build-$1" -DCMAKE_SYSTEM_NAME="$1" -DCMAKE_SYSTEM_PROCESSOR="$(uname -m)" \
        -Dqueuecore_DIR="$PWD/cmake" 2>&1) && [[ $(tr -s ' \n' ' ' <<<"$output") == *"supports only Linux, not $1."* ]]
}
for line in "add_subdirectory(\"$PWD\" queuecore)" 'find_package(queuecore REQUIRED)'; do
    project=$scratch/${line%%(*}
    mkdir "$project"
    printf '%s\n' 'cmake_minimum_required(VERSION 3.16)' 'project(broker NONE)' "$line" >"$project/CMakeLists.txt"
    cmake_refuses Darwin "$project"
    cmake_refuses Windows "$project"
    pass "${line%%(*} stops with a message for macOS and Windows"
done

# The jar's library for macOS is this build. `test` writes no jar, so none is left with it.
RUSTFLAGS="--cfg portable" CARGO_TARGET_DIR=$target/portable scripts/build-java.sh test --projects queuecore
nm --dynamic --undefined-only java/queuecore/target/classes/native/*/libqueuecore_jni.so | awk '/sched_getcpu/ { exit 1 }'
pass "the tests of Java's tracker, with the portable library"
echo "$passed passed, 0 failed"
