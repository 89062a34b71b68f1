#!/usr/bin/env bash
# format-cpp.sh [--check]: formats the C and C++ files that are not in .clang-format-ignore. --check only reports
# violations. The version of clang-format is pinned, because each major version formats some code differently.
set -euo pipefail
cd "$(dirname "$0")/.."
case $* in
'') mode=(-i) ;;
--check) mode=(--dry-run --Werror) ;;
*) echo "usage: $0 [--check]" >&2 && exit 2 ;;
esac

scripts/install-deps.sh format
# Use `find` instead of `git ls-files`, so that the script also works in an unpacked source archive.
find benches bindings cpp-example examples include tests \( -name CMakeFiles -o -name target \) -prune -o \
    -type f \( -name '*.[ch]' -o -name '*.[ch]pp' \) -exec clang-format-22 "${mode[@]}" {} +
