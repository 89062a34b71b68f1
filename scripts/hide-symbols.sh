#!/usr/bin/env bash
# hide-symbols.sh ARCHIVE: makes all symbols of the static library local, except the functions of the C ABI.
# CROSS_COMPILE is the prefix of the binutils for another architecture, such as aarch64-linux-gnu-.
#
# rustc leaves every crate's symbols global. A broker plugin would export them, and could clash with other Rust code.
set -euo pipefail
archive=$1 tools=${CROSS_COMPILE:-}
[[ $("${tools}ar" t "$archive") != queuecore.o ]] || exit 0
scratch=$(mktemp -d "$archive.XXXXXX")
trap 'rm -rf "$scratch"' EXIT

"${tools}readelf" --syms --wide "$archive" | awk '$5 == "GLOBAL" && $8 ~ /^qc_/ { print "--undefined=" $8 }' >"$scratch/roots"
# Dissolve COMDAT section groups, because the broker's linker could discard ours in favour of another library's copy,
# which our local symbols cannot refer to. Do not add --gc-sections, because it turns weak references to functions of a
# newer glibc into strong ones.
"${tools}ld" --relocatable --force-group-allocation "@$scratch/roots" "$archive" -o "$scratch/queuecore.o"
"${tools}objcopy" --wildcard --keep-global-symbol='qc_*' --remove-section=.llvmbc --remove-section=.llvmcmd "$scratch/queuecore.o"
"${tools}ar" rcsD "$scratch/archive" "$scratch/queuecore.o"
# Preserve the archive's modification time, or every build would relink the broker.
touch --reference="$archive" "$scratch/archive"
chmod --reference="$archive" "$scratch/archive"
mv "$scratch/archive" "$archive"
