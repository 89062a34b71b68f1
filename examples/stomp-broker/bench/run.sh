#!/usr/bin/env bash
# Compares the example STOMP broker with ActiveMQ Classic, and writes target/bench/stomp.txt.
# ROUNDS is the number of rounds (default: 5). WORKLOAD selects the workloads whose names contain it.
# By default, ActiveMQ skips the large backlog. WORKLOAD=large includes it for one round, which takes several minutes.
# Set STOMP_BROKER to measure another broker executable.
set -euo pipefail
(($# == 0)) || { echo "usage: [STOMP_BROKER=FILE] $0" >&2 && exit 2; }
broker=${STOMP_BROKER:+$(realpath -e "$STOMP_BROKER")}
cd "$(dirname "$0")/../../.."
source scripts/common.sh
trap - ERR # Its message is meant for test suites.

scripts/install-deps.sh java
[[ -n $broker ]] || make build-stomp-broker
cargo build --release --locked --quiet -p queuecore-stomp-bench --target-dir "$target/stomp"
quietly mvn --batch-mode -f examples/stomp-broker/bench/pom.xml compile
classpath=examples/stomp-broker/bench/target/classes:$(<examples/stomp-broker/bench/target/classpath)

# The data stays out of /tmp, which may be a tmpfs, where fsync costs nothing.
mkdir -p "$target/bench"
data=$(mktemp -d "$target/stomp/data.XXXXXX")

# The benchmark cleans up after its own errors, but not after a signal. The kernel kills its brokers when it dies.
clean_up() {
    kill %% 2>/dev/null || true
    wait
    rm -rf "$data"
}
trap clean_up EXIT

# The heap sizes are those of ActiveMQ's own start script.
"$target/stomp/release/queuecore-stomp-bench" "$data" "${broker:-$target/stomp/release/stomp-broker}" \
    java -Xms64M -Xmx1G -Dorg.slf4j.simpleLogger.defaultLogLevel=error -cp "$classpath" ActiveMqLauncher |
    tee "$target/bench/stomp.txt" &
wait %%
