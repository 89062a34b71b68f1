#!/usr/bin/env bash
# test-stomp.sh BROKER [UNITTEST ARGUMENT...]: runs the black-box tests in examples/stomp-broker/tests against a broker
# executable. The other arguments go to unittest, for example `-v test_frames` or `-k full_store`.
# The first run installs the client library stomp.py from PyPI into a virtual environment in the target directory.
set -euo pipefail
(($#)) || { echo "usage: $0 BROKER [UNITTEST ARGUMENT...]" >&2 && exit 2; }
STOMP_BROKER=$(realpath -e "$1")
export STOMP_BROKER
cd "$(dirname "$0")/.."
source scripts/common.sh
venv=$target/stomp/venv
stomp_version=9.0.0

# Checking the version also repairs an interrupted installation, and applies a change of the pin.
installed=$("$venv/bin/python3" -c 'from importlib.metadata import *; print(version("stomp.py"))' 2>/dev/null || true)
if [[ $installed != "$stomp_version" ]]; then
    python3 -m venv "$venv"
    "$venv/bin/pip" install --quiet --disable-pip-version-check "stomp.py==$stomp_version"
fi

cd examples/stomp-broker/tests
exec "$with_timeout" "$venv/bin/python3" -B -m unittest "${@:2}"
