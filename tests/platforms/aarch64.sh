#!/usr/bin/env bash
# Builds the library for aarch64, and checks under QEMU that the memory tracker rarely makes the getcpu system call.
# Like musl and glibc before 2.35, QEMU lacks restartable sequences (rseq). It then runs the tracker's Rust tests there.
# Set LIBRARY to check only the system calls, with a prebuilt library.
set -euo pipefail
[[ ! -v LIBRARY ]] || LIBRARY=$(realpath -e "$LIBRARY")
cd "$(dirname "$0")/../.."
source scripts/common.sh
scripts/install-deps.sh aarch64
triple=aarch64-unknown-linux-gnu
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
prebuilt=${LIBRARY:-}

# cross COMMAND ARGUMENT...: runs Cargo for aarch64.
cross() {
    CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc RUSTFLAGS="-D warnings" \
        cargo "$1" --locked --quiet --target $triple --target-dir "$target/aarch64" \
        --config "target.$triple.runner=['$with_timeout', 'qemu-aarch64-static', '-L', '/usr/aarch64-linux-gnu']" "${@:2}"
}

if [[ -z $prebuilt ]]; then
    add_rust_target $triple
    cross build --release
    LIBRARY=$target/aarch64/$triple/release/libqueuecore.so
fi
cp "$LIBRARY" "$scratch/$(soname "$LIBRARY")"
aarch64-linux-gnu-gcc -std=gnu2x -O1 -Wall -Wextra -Werror -Iinclude tests/platforms/cpu_lookups.c "$LIBRARY" -pthread -o "$scratch/program"

# rarely_asks_for_cpu WORKLOAD LEVELS: fails if more than one operation in 50 makes the system call.
rarely_asks_for_cpu() {
    local operations calls
    operations=$("$with_timeout" qemu-aarch64-static -L /usr/aarch64-linux-gnu -E LD_LIBRARY_PATH="$scratch" \
        -strace -D "$scratch/trace" "$scratch/program" "$@") || return
    calls=$(awk '{ calls += gsub(/getcpu\(/, "") } END { print calls + 0 }' "$scratch/trace") || return
    echo "    $calls system calls in $operations operations"
    ((calls * 50 <= operations))
}

for workload in reserve admit refused contended; do
    for levels in 1 3 30; do
        check "$workload, $levels levels: at most one system call in 50 operations" rarely_asks_for_cpu $workload $levels
    done
done

# QEMU passes membarrier on to the host, so counters get owners. On an x86-64 host it keeps that CPU's stronger memory
# order, so these tests check the code that is specific to aarch64, but cannot reveal a missing fence.
if [[ -z $prebuilt ]]; then
    export QUEUECORE_SAMPLE_TESTS=1
    check "the tracker's unit tests" cross test --lib -- usage:: per_message::
    check "the tests of the tracker's Rust API" cross test --test usage
fi
echo "$passed passed, $failed failed"
((failed == 0)) || exit 1
