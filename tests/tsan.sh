#!/usr/bin/env bash
# Runs the tests of the memory tracker and of the C read pool under ThreadSanitizer.
#
# The sanitizer reports false races unless it also sees the standard library's locks, so this script compiles that from
# source. It uses the default toolchain if that has the rust-src component, and otherwise another one from rustup.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/common.sh

# runtime_of RUSTC...: prints the path of that compiler's sanitizer runtime, and fails if it lacks that or rust-src.
runtime_of() {
    [[ -d $("$@" --print sysroot)/lib/rustlib/src/rust/library ]] &&
        compgen -G "$("$@" --print target-libdir)/librustc-*_rt.tsan.a"
}

with_toolchain=()
if ! runtime=$(runtime_of rustc); then
    # Try nightly first, because the other installed toolchains may be too old for the library.
    for toolchain in nightly $(rustup toolchain list 2>/dev/null | cut -d ' ' -f 1); do
        with_toolchain=(rustup run "$toolchain")
        if runtime=$(runtime_of "${with_toolchain[@]}" rustc 2>/dev/null); then break; fi
    done
fi
if [[ -z $runtime ]]; then
    echo "No Rust toolchain has both rust-src and ThreadSanitizer. With rustup, run: rustup component add rust-src" >&2
    exit 1
fi
"${with_toolchain[@]}" rustc --version
host=$("${with_toolchain[@]}" rustc --print host-tuple)

# instrumented COMMAND ARGUMENT...: runs Cargo. RUSTC_BOOTSTRAP lets a stable toolchain accept the -Z options.
instrumented() {
    RUSTC_BOOTSTRAP=1 RUSTFLAGS=-Zsanitizer=thread "${with_toolchain[@]}" cargo "$1" --locked --quiet -Zbuild-std \
        --target "$host" --target-dir "$target/tsan" --config "target.$host.runner=[\"$with_timeout\"]" "${@:2}"
}

instrumented test --lib --test usage -- usage:: per_message:: field_cases::

instrumented build --profile test --lib
for source in tests/c/read_pool*.c; do
    program=$target/tsan/$(basename "$source" .c)
    gcc -std=c11 -O1 -g -fsanitize=thread -Iinclude -c "$source" -o "$program.o"
    # The library needs Rust's version of the runtime, so link that instead of GCC's.
    gcc "$program.o" "$target/tsan/$host/debug/libqueuecore.a" -Wl,--whole-archive "$runtime" -Wl,--no-whole-archive \
        -pthread -ldl -lm -o "$program"
    "$with_timeout" "$program"
    pass "$source"
done
