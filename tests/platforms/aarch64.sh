#!/usr/bin/env bash
# Builds the library for aarch64, and checks under QEMU that the memory tracker rarely makes the getcpu system call.
# Like musl and glibc before 2.35, QEMU lacks restartable sequences (rseq). Set LIBRARY to test a prebuilt library.
set -euo pipefail
[[ ! -v LIBRARY ]] || LIBRARY=$(realpath -e "$LIBRARY")
cd "$(dirname "$0")/../.."
source scripts/common.sh
scripts/install-deps.sh aarch64
triple=aarch64-unknown-linux-gnu
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

if [[ ! -v LIBRARY ]]; then
    add_rust_target $triple
    CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc RUSTFLAGS="-D warnings" \
        cargo build --release --locked --quiet --target $triple --target-dir "$target/aarch64"
    LIBRARY=$target/aarch64/$triple/release/libqueuecore.so
fi
cp "$LIBRARY" "$scratch/$(soname "$LIBRARY")"
aarch64-linux-gnu-gcc -std=gnu2x -O1 -Wall -Wextra -Werror -Iinclude tests/platforms/cpu_lookups.c "$LIBRARY" -pthread -o "$scratch/program"

for workload in reserve admit refused contended; do
    for levels in 1 3 30; do
        operations=$("$with_timeout" qemu-aarch64-static -L /usr/aarch64-linux-gnu -E LD_LIBRARY_PATH="$scratch" \
            -strace -D "$scratch/trace" "$scratch/program" $workload $levels)
        calls=$(grep -oF 'getcpu(' "$scratch/trace" | wc -l)
        result="$workload, $levels levels: $calls system calls in $operations operations"
        ((calls * 50 <= operations)) || { echo "$result, which is more than one in 50" >&2 && exit 1; }
        pass "$result"
    done
done
echo "$passed passed, 0 failed"
