#!/usr/bin/env bash
# has-commit.sh COMMIT: fails, and says what to do, if this copy of the sources lacks a commit of the project's history.
set -euo pipefail
cd "$(dirname "$0")/.."

if [[ ! -e .git ]]; then
    echo "This check needs commit $1, and a source archive has no history. Run it in a git clone." >&2
    exit 1
fi
if ! git rev-parse --quiet --verify "$1^{commit}" >/dev/null; then
    echo "This check needs commit $1, which this clone lacks. If it is shallow, run: git fetch --unshallow" >&2
    exit 1
fi
