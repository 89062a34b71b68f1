#!/usr/bin/env bash
# run.sh BROKER_BINARY: compares the example STOMP broker with ActiveMQ Classic, and writes target/bench/stomp.txt.
# ROUNDS is the number of rounds (default: 5). WORKLOAD selects the workloads whose names contain it.
# By default, ActiveMQ skips the large backlog. WORKLOAD=large includes it for one round, which takes several minutes.
set -euo pipefail
[[ $# == 1 && -f $1 && -x $1 ]] || { echo "usage: $0 BROKER_BINARY" >&2 && exit 2; }
broker=$(realpath "$1")
cd "$(dirname "$0")/../.."
source scripts/common.sh
trap - ERR # Its message is meant for test suites.

scripts/require-jdk.sh 17 mvn java
cargo build --release --locked --quiet -p queuecore-stomp-bench --target-dir "$target/stomp"
quietly mvn --batch-mode -f benches/stomp/pom.xml compile
classpath=benches/stomp/target/classes:$(<benches/stomp/target/classpath)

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
"$target/stomp/release/queuecore-stomp-bench" "$data" "$broker" \
    java -Xms64M -Xmx1G -Dorg.slf4j.simpleLogger.defaultLogLevel=error -cp "$classpath" ActiveMqLauncher |
    tee "$target/bench/stomp.txt" &
wait %%
