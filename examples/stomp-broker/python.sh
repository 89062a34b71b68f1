#!/usr/bin/env bash
# python.sh ARGUMENT...: runs Python with the client library stomp.py, which the first run installs from PyPI
# into a virtual environment in the target directory.
set -euo pipefail
venv=$(cd "$(dirname "$0")/../.." && source scripts/common.sh && echo "$target/stomp/venv")
stomp_version=9.0.0

# Test suites that run in parallel share the environment.
mkdir -p "${venv%/*}"
exec 9>"$venv.lock"
flock 9
# Check the installed version of stomp.py, so that an interrupted installation or a new pinned version reinstalls it.
installed=$("$venv/bin/python3" -c 'from importlib.metadata import *; print(version("stomp.py"))' 2>/dev/null || true)
if [[ $installed != "$stomp_version" ]]; then
    python3 -m venv "$venv"
    "$venv/bin/pip" install --quiet --disable-pip-version-check "stomp.py==$stomp_version"
fi

exec "$venv/bin/python3" -B -u "$@" 9>&-
