#!/usr/bin/env bash
# with-timeout.sh COMMAND...: runs a test program, and fails after TEST_TIMEOUT seconds (900 by default, 0 for no limit).
# The timeout only turns a hang into a failure, so it is far longer than any test needs. It also ends the program's child processes.
set -euo pipefail

# `timeout` starts a process group of its own, which Ctrl-C does not reach unless this script forwards it.
trap 'kill $!' HUP INT TERM
timeout --verbose --kill-after=10 "${TEST_TIMEOUT:-900}" "$@" &
wait $!
