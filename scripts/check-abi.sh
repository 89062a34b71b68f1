#!/usr/bin/env bash
# Checks that the C ABI does not change by accident: include/queuecore.h must declare the interface that tests/abi.txt
# records. `check-abi.sh --update` rewrites that file.
#
# While the soname is that of the latest release, both modes also fail if the interface breaks that release's, because
# its binaries would load the new library. This needs a clone with its history.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/common.sh

# Prints the declarations without comments, and then the constants that programs compile in. The scheduler's header is
# internal, but its calls are compiled into every program with a C++ read pool.
interface() {
    local header
    for header in include/queuecore.h include/queuecore/read_pool_scheduler.hpp; do
        grep -v '^#' $header | sed 's|//.*||; s|QUEUECORE_HOT||' | gcc -fpreprocessed -E -P - | tr -s ' \n' ' ' | sed 's/; /;\n/g; s/ $/\n/'
    done
    grep '^#define QC_' include/queuecore.h | grep -v '^#define QC_VERSION ' | sed 's| *//.*||'
}

read -r release commit < <(releases | tail -n 1)
if [[ $(series_of "$release") == "$(series_of "$version")" ]]; then
    scripts/has-commit.sh "$commit"
    if ! scripts/compare_abi.py <(git show "$commit:tests/abi.txt") <(interface); then
        echo "include/queuecore.h would break the binaries of $release, which have the same soname." \
            "Undo the change, or raise the version to one with a new soname." >&2
        exit 1
    fi
fi

if [[ ${1:-} == --update ]]; then
    interface >tests/abi.txt
elif ! diff tests/abi.txt <(interface); then
    echo "tests/abi.txt does not match include/queuecore.h. If you meant to change the C ABI, run" \
        "'scripts/check-abi.sh --update', and give each break an upgrade step in the changelog." >&2
    exit 1
fi
