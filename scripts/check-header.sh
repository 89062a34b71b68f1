#!/usr/bin/env bash
# Checks include/queuecore.h: it is generated from the present code, compiles in all versions of C and C++, and describes the
# same interface as tests/abi.txt. `check-header.sh --update` writes that file.
#
# Old programs must keep working. So functions, options and statistics may only be added, the latter two
# at the end of their struct.
set -euo pipefail
cd "$(dirname "$0")/.."

# The header without comments, one declaration per line.
interface() { grep -v '^#' include/queuecore.h | sed 's|//.*||' | gcc -fpreprocessed -E -P - | tr -s ' \n' ' ' | sed 's/; /;\n/g'; }

if [[ ${1:-} == --update ]]; then
    interface >tests/abi.txt
    exit
fi

before=$(cat include/queuecore.h)
cargo build --features header --locked --quiet
if [[ $before != "$(cat include/queuecore.h)" ]]; then
    echo "include/queuecore.h was out of date. It is written now: commit it." >&2
    exit 1
fi
for standard in c99 c11 c17 c2x; do
    gcc -std=$standard -Wall -Wextra -Wpedantic -Werror -fsyntax-only -x c include/queuecore.h
done
for standard in c++11 c++14 c++17 c++20; do
    g++ -std=$standard -Wall -Wextra -Wpedantic -Werror -fsyntax-only -x c++ include/queuecore.h
done
if ! diff tests/abi.txt <(interface); then
    echo "The C interface has changed. If old programs keep working with it, run 'scripts/check-header.sh --update'." >&2
    exit 1
fi
