#!/usr/bin/env bash
# format-cpp.sh [--check]: formats the C and C++ files, except those in .clang-format-ignore. With --check, it only reports them.
# The version of clang-format is pinned, because each major version formats some code differently.
set -euo pipefail
cd "$(dirname "$0")/.."
case $* in
'') mode=(-i) ;;
--check) mode=(--dry-run --Werror) ;;
*) echo "usage: $0 [--check]" >&2 && exit 2 ;;
esac

scripts/install-deps.sh format
git ls-files -z --cached --others --exclude-standard '*.[ch]' '*.[ch]pp' |
    while IFS= read -r -d '' file; do [[ ! -f $file ]] || printf '%s\0' "$file"; done |
    xargs -0 --no-run-if-empty clang-format-19 "${mode[@]}"
