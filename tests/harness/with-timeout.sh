#!/usr/bin/env bash
# with-timeout.sh COMMAND...: runs a test program, and kills it and its children after TEST_TIMEOUT seconds (0 for no
# limit). The timeout only turns a hang into a failure, so the default is far longer than any test needs.
set -euo pipefail

default=1800
# Allow a day if ROUNDS or LOOM_MAX_PREEMPTIONS is set, because they make the Rust and loom tests run many times longer.
[[ -z ${ROUNDS:-}${LOOM_MAX_PREEMPTIONS:-} ]] || default=86400
seconds=${TEST_TIMEOUT:-$default}

# `timeout` starts a process group of its own, which Ctrl-C does not reach unless this script forwards it.
# The signal goes to the whole group, because `timeout` does not pass on one that arrives just after it has forked.
trap 'kill -- -$! 2>/dev/null || kill $!' HUP INT TERM
timeout --kill-after=10 "$seconds" "$@" &
status=0
wait $! || status=$?
((status != 124)) || echo "$1 timed out after $seconds seconds. If it needs longer, set TEST_TIMEOUT." >&2
exit $status
