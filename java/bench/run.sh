#!/usr/bin/env bash
# Measures the counter alone and in whole brokers, and writes target/bench/java.json. ROUNDS=5 takes about an hour and a half.
# ROWS is a regular expression that selects rows by name: ROWS='jmh|uncached' make bench BENCH=java
# THREADS is a list of thread counts for each row: ROWS=jmh_half THREADS=1,8,32,64 repeats the table of ActiveMQ's pull request.
# JDK is the directory of another JDK to measure on, version 25 or later.
# RELEASE_JAR is the agent of an earlier release: the rows jmh_* then show that too.
set -euo pipefail
cd "$(dirname "$0")/../.."
scripts/install-deps.sh java
source scripts/common.sh
scripts/build-java.sh
mvn --batch-mode --quiet -Dstyle.color=never -f java/bench/pom.xml package
bench=java/bench/target
trap 'rm -rf "$bench"/data-*' EXIT # the stores of brokers that were interrupted
javac -d $bench/atomic -cp "$bench/lib/*" java/bench/atomic/org/apache/activemq/usage/MemoryUsage.java
"${JDK:+$JDK/bin/}java" -Drounds="${ROUNDS:-5}" -Drows="${ROWS:-}" -Drelease="${RELEASE_JAR:-}" \
    -cp "$bench/classes:$(echo $bench/lib/*.jar | tr ' ' ':')" org.queuecore.bench.Main \
    "java/queuecore-activemq/target/queuecore-activemq-$version.jar" "java/queuecore/target/queuecore-$version.jar" $bench/atomic \
    "$target/bench/java.json"
