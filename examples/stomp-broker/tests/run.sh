#!/usr/bin/env bash
# test-stomp.sh BROKER [UNITTEST ARGUMENT...]: runs the black-box tests in examples/stomp-broker/tests against a broker
# executable. The other arguments go to unittest, for example `-v test_frames` or `-k full_store`.
# Some tests require the packages that `scripts/install-deps.sh venv stomp-tests` installs.
set -euo pipefail
(($#)) || { echo "usage: $0 BROKER [UNITTEST ARGUMENT...]" >&2 && exit 2; }
STOMP_BROKER=$(realpath -e "$1")
export STOMP_BROKER
cd "$(dirname "$0")/.."
source scripts/common.sh
python=$PWD/scripts/stomp-python.sh

cd examples/stomp-broker/tests
exec "$with_timeout" "$python" -m unittest "${@:2}"
