#!/usr/bin/env bash
# run.sh [UNITTEST ARGUMENT...]: runs the black-box tests of the STOMP broker. The arguments go to unittest, for example
# `-v test_frames` or `-k full_store`. Set STOMP_BROKER to test another broker executable.
set -euo pipefail
broker=${STOMP_BROKER:+$(realpath -e "$STOMP_BROKER")}
cd "$(dirname "$0")/../../.."
source scripts/common.sh
scripts/install-deps.sh python stomp-tests
[[ -n $broker ]] || make build-stomp-broker
export STOMP_BROKER=${broker:-$target/stomp/release/stomp-broker}
python=$PWD/examples/stomp-broker/python.sh

cd examples/stomp-broker/tests
exec "$with_timeout" "$python" -m unittest "$@"
