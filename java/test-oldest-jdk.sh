#!/usr/bin/env bash
# Runs the tests of the Java memory tracker on the oldest installed JDK, or on the one in the directory JDK. Before
# Java 22, the tracker accesses native memory with sun.misc.Unsafe, so the default JDK does not run that code.
set -euo pipefail
cd "$(dirname "$0")/.."
scripts/install-deps.sh java

source java/oldest-jdk.sh
if ((oldest_version >= 22)); then
    echo "SKIPPED: the tracker's tests with sun.misc.Unsafe. Found no Java 17 to 21; set JDK to its directory"
    exit 0
fi
echo "The tracker's tests on Java $oldest_version"
scripts/build-java.sh test --projects queuecore "-Djvm=$oldest/bin/java"
