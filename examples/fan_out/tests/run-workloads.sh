#!/usr/bin/env bash
# Runs the seeded workloads of workloads.cpp under both paging policies. LOADS sets their number (default: 300).
set -euo pipefail
cd "$(dirname "$0")/../../.."
source scripts/common.sh
scripts/install-deps.sh cpp
make build
program=$target/fan-out-workloads
compile_example examples/fan_out/tests/workloads.cpp "$program" -O2 -Werror
export LD_LIBRARY_PATH=$target/release

"$with_timeout" "$program" 0 "${LOADS:-300}"
pass "loads: fan_out"
WEIGHTED=1 "$with_timeout" "$program" 0 "${LOADS:-300}"
pass "loads: fan_out with weighted quotas"
