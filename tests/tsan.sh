#!/usr/bin/env bash
# Runs the tests of the memory tracker and of the C read pool under ThreadSanitizer.
#
# The sanitizer reports false races unless it also sees the standard library's locks, so this script compiles that from
# source. It uses the default toolchain if that is suitable, and otherwise the first suitable one that rustup lists.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/common.sh
oldest_rust=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
export RUSTUP_AUTO_INSTALL=0

# sysroots: prints the directory of each installed toolchain, starting with the default one.
sysroots() {
    "${RUSTC:-rustc}" --print sysroot || true
    command -v rustup >/dev/null || return 0
    rustup toolchain list | while read -r name _; do rustup run "$name" rustc --print sysroot 2>/dev/null || true; done
}

# runtime_of SYSROOT: prints the path of the toolchain's sanitizer runtime, or fails if the toolchain is not suitable.
runtime_of() {
    [[ -d $1/lib/rustlib/src/rust/library ]] &&
        printf '%s\n' "rustc $oldest_rust" "$("$1/bin/rustc" --version)" | sort --version-sort --check=quiet &&
        compgen -G "$("$1/bin/rustc" --print target-libdir)/librustc-*_rt.tsan.a"
}

runtime=''
mapfile -t candidates < <(sysroots)
for sysroot in "${candidates[@]}"; do
    if runtime=$(runtime_of "$sysroot"); then break; fi
done
if [[ -z $runtime ]]; then
    echo "This test requires Rust $oldest_rust or later with rust-src and ThreadSanitizer. Run 'rustup component add rust-src'," \
        "or put conda-forge's rust and rust-src first in PATH." >&2
    exit 1
fi
export RUSTC=$sysroot/bin/rustc
"$RUSTC" --version
host=$("$RUSTC" --print host-tuple)

# instrumented COMMAND ARGUMENT...: runs Cargo. RUSTC_BOOTSTRAP lets a stable toolchain accept the -Z options, and the
# encoded flags take precedence over any others in the environment.
instrumented() {
    PATH=$sysroot/bin:$PATH RUSTC_BOOTSTRAP=1 CARGO_ENCODED_RUSTFLAGS=-Zsanitizer=thread cargo "$1" --locked --quiet -Zbuild-std \
        --target "$host" --target-dir "$target/tsan" --config "target.$host.runner=[\"$with_timeout\"]" "${@:2}"
}

instrumented test --lib --test usage -- usage:: per_message:: field_cases::

instrumented build --profile test --lib
for source in tests/c/read_pool*.c; do
    program=$target/tsan/$(basename "$source" .c)
    gcc -std=c23 -O1 -g -fsanitize=thread -Iinclude -c "$source" -o "$program.o"
    # The library needs Rust's version of the runtime, so link that instead of GCC's.
    gcc "$program.o" "$target/tsan/$host/debug/libqueuecore.a" -Wl,--whole-archive "$runtime" -Wl,--no-whole-archive \
        -pthread -ldl -lm -o "$program"
    "$with_timeout" "$program"
    pass "$source"
done
