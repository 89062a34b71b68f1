#!/usr/bin/env bash
# Runs the tests that reach the crate's unsafe code under Miri, which finds undefined behaviour, data races and leaks.
#
# Miri does not cover the code for mmap and restartable sequences (rseq), which `cfg(miri)` disables. In src/ffi, it
# covers only handles.rs and per_message/. `make test-asan test-sanitizers` checks the code that Miri does not reach.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/common.sh

if ! cargo +nightly miri --version >/dev/null 2>&1; then
    echo "Miri is missing: rustup component add --toolchain nightly miri rust-src" >&2
    exit 1
fi

# The owning group stores the address of each message body as an integer, which rules out strict pointer provenance.
export MIRIFLAGS="-Zmiri-permissive-provenance -Zmiri-num-cpus=4 ${MIRIFLAGS:-}"

# miri NAME ARGUMENT...: runs `cargo test ARGUMENT...` under Miri, and also fails if the arguments select no test.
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
