#!/usr/bin/env bash
# run.sh [NAME...]: runs benchmarks, and writes their results to target/bench. `make bench BENCH=NAME` calls this.
#
# Without a name, it runs the library's own, which take 25 minutes:
#   dedup           the deduplicator against the raw history and Boost's map, and its snapshots
#   history         the history against BlazingMQ's map, std, Boost and hashbrown
#   history-memory  the resident memory of one history and of many (option: IDS)
#   usage           the memory tracker against an atomic counter, a lock and tokio's semaphore (option: THREADS)
#   cursor          paging against the proposed fix; read-ahead, scaling and stall detection
#   paging          the store reads of a group and of two hand-written pagers
#   owning          the owning group against freeing bodies manually, and a shared group on two threads
#   read-pool       the read pool after a restart with many backlogs, and after store outages
#   blazingmq       the BlazingMQ drop-in against our reimplementation of the original
# These need Java or a whole broker:
#   per-call        the deduplicator's calls, skip_missing, remove_through and admitAsync in each language, at two sizes
#   broker          the C++ reference broker, end to end (45 minutes; options: ROUNDS, WORKLOAD)
#   stomp           the STOMP broker against ActiveMQ (8 minutes; options: ROUNDS, WORKLOAD)
#   java            the Java tracker, and complete ActiveMQ brokers (options: ROWS, THREADS, JDK)
# `build` only compiles all the C++ benchmarks.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/common.sh
programs=$target/benches results=$target/bench

# build [PROGRAM...]
build() {
    scripts/install-deps.sh cpp bench
    make build
    scripts/build-cmake.sh benches benches -- "$@"
}

bench_build() {
    cargo build --release --locked --quiet --example hashbrown_history
    build
}

bench_dedup() {
    build bench-dedup
    "$programs/bench-dedup" | tee "$results/dedup.txt"
}

bench_history() {
    cargo build --release --locked --quiet --example hashbrown_history
    build bench-history
    "$programs/bench-history" "$results/history.json"
}

bench_history-memory() {
    build history-memory
    "$programs/history-memory" ${IDS:+"$IDS"}
}

bench_usage() {
    build per-message core-states core-states-static one-thread hand-over many-cpus two-threads
    (
        cd "$programs"
        ./per-message
        ./core-states shared
        ./core-states-static static
        ./one-thread
        ./hand-over
        ./many-cpus
        for argument in 717 7170 --placement; do ./two-threads $argument; done
        printf '\nWithout rseq:'
        GLIBC_TUNABLES=glibc.pthread.rseq=0 ./two-threads 717
    ) | tee "$results/usage.txt"
    cargo bench --locked --quiet --bench usage
    cargo bench --locked --quiet --bench semaphore --features async
    cargo bench --locked --quiet --package queuecore-usage-calls
}

bench_cursor() {
    build bench-cursor bench-stall-watch
    "$programs/bench-cursor" "$results/cursor.json"
    "$programs/bench-stall-watch" | tee "$results/stall-watch.txt"
}

bench_paging() { TEST_SCALE=full tests/loads/run.sh pagers | tee "$results/paging.txt"; }

bench_owning() {
    scripts/install-deps.sh python valgrind
    build owning-hosts owning-threads
    benches/owning/run.py "$programs"/owning-{hosts,threads} | tee "$results/owning.txt"
}

bench_read-pool() {
    build read-pool read-pool-restart
    { "$programs/read-pool-restart" && "$programs/read-pool"; } | tee "$results/read-pool.txt"
}

bench_blazingmq() {
    build bench-blazingmq
    "$programs/bench-blazingmq" "$results/blazingmq.json"
}

bench_per-call() {
    scripts/install-deps.sh python java
    build per-call
    cargo build --release --locked --quiet --example per_call
    scripts/build-java.sh package -DskipTests --projects queuecore
    benches/per_call/run.py "$programs/per-call" "$target/release/examples/per_call" "java/queuecore/target/queuecore-$version.jar" |
        tee "$results/per-call.txt"
}

bench_broker() {
    build bench-broker
    "$programs/bench-broker" "${WORKLOAD:-}" | tee "$results/broker.txt"
}

bench_stomp() { examples/stomp-broker/bench/run.sh; }

bench_java() { java/bench/run.sh; }

(($#)) || set -- history history-memory usage cursor paging owning read-pool dedup blazingmq
for name in "$@"; do
    declare -F "bench_$name" >/dev/null || { echo "There is no benchmark $name." && sed -n '2,/^set /s/^# \?//p' benches/run.sh && exit 2; } >&2
done
mkdir -p "$results"
for name in "$@"; do "bench_$name"; done
