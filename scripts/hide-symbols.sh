#!/usr/bin/env bash
# hide-symbols.sh ARCHIVE: makes all symbols of the static library local, except the functions of queuecore.h.
# CROSS_COMPILE is the prefix of the binutils for another processor, such as aarch64-linux-gnu-.
#
# rustc leaves the symbols of all crates global. A plugin would export them, and they could clash with another Rust library.
set -euo pipefail
archive=$1 tools=${CROSS_COMPILE:-}
[[ $("${tools}ar" t "$archive") != queuecore.o ]] || exit 0
scratch=$(mktemp -d "$archive.XXXXXX")
trap 'rm -rf "$scratch"' EXIT

"${tools}readelf" --syms --wide "$archive" | awk '$5 == "GLOBAL" && $8 ~ /^qc_/ { print "--undefined=" $8 }' >"$scratch/roots"
# Section groups are dissolved: the host's linker could drop ours for another library's, whose symbols ours cannot reach.
# No --gc-sections: it turns weak references to functions of a later glibc into strong ones.
"${tools}ld" --relocatable --force-group-allocation "@$scratch/roots" "$archive" -o "$scratch/queuecore.o"
"${tools}objcopy" --wildcard --keep-global-symbol='qc_*' --remove-section=.llvmbc --remove-section=.llvmcmd "$scratch/queuecore.o"
"${tools}ar" rcsD "$scratch/archive" "$scratch/queuecore.o"
# With a new time, each build would link the host again.
touch --reference="$archive" "$scratch/archive"
chmod --reference="$archive" "$scratch/archive"
mv "$scratch/archive" "$archive"
