#!/usr/bin/env bash
# Runs the tests that reach the crate's unsafe code under Miri, which finds undefined behaviour, data races and leaks.
#
# Miri does not see mapped memory or rseq, which `cfg(miri)` turns off. Of the C interface, it sees only object.rs and
# per_message/. `make test-asan test-sanitizers` runs those parts.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/common.sh

if ! cargo +nightly miri --version >/dev/null 2>&1; then
    echo "Miri is missing: rustup component add --toolchain nightly miri rust-src" >&2
    exit 1
fi

# The owning group keeps the address of each body in a number, so provenance cannot be strict.
export MIRIFLAGS="-Zmiri-permissive-provenance -Zmiri-num-cpus=4 ${MIRIFLAGS:-}"

# miri NAME ARGUMENT...: the arguments of `cargo test` must select a test.
miri() {
    mkdir -p "$target/miri"
    TEST_TIMEOUT=${TEST_TIMEOUT:-7200} "$with_timeout" cargo +nightly miri test --locked --quiet --profile dev --features async "${@:2}" | tee "$target/miri/last.log"
    grep --quiet '^test result: ok. [1-9]' "$target/miri/last.log"
    pass "$1"
}

miri "heaps, and the objects of the C interface" --lib -- memory:: ffi::
miri "the history's index" --test history -- --exact small
miri "the counter's shards" --lib -- many_threads_count_while_others_listen
miri "trackers and cursors on four threads" --test usage -- stress::
miri "the bodies of the owning group" --test owning
