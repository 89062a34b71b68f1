#!/usr/bin/env bash
# Runs the tests of the Java memory tracker with virtual threads, on the newest JDK that is installed next to the
# default JDK or in /usr/lib/jvm. To use another JDK, set JDK to its directory.
set -euo pipefail
cd "$(dirname "$0")/.."
scripts/install-deps.sh java
first_with_virtual_threads=21
# From Java 24 on, a virtual thread can be unmounted from its carrier thread while it holds a monitor.
first_with_unpinned_monitors=24

source java/newest-jdk.sh
if ((newest_version < first_with_virtual_threads)); then
    echo "SKIPPED: the tracker's tests with virtual threads. Found no Java $first_with_virtual_threads or later; set JDK to its folder"
    exit 0
fi
if ((newest_version < first_with_unpinned_monitors)); then
    echo "Found no Java $first_with_unpinned_monitors or later, so the tests cannot show a freeze of virtual threads"
fi
echo "The tracker's tests on Java $newest_version, with virtual threads"
scripts/build-java.sh test --projects queuecore "-Djvm=$newest/bin/java" -Dthreads=virtual \
    -Djvm.options=--enable-native-access=org.queuecore

# Check that Java prints no warning when it runs with the --enable-native-access options given in docs/usage.md.
declare -A path_options=([class]="--class-path" [module]="--add-modules org.queuecore --module-path")
for path in class module; do
    access=$(tr '\n' ' ' <docs/usage.md | grep -oP "[-\w=.]+(?=. for the $path path)")
    # shellcheck disable=SC2086 # an entry of path_options can hold several arguments, which must be split
    tests/harness/with-timeout.sh "$newest/bin/java" "$access" ${path_options[$path]} java/queuecore/target/classes examples/Usage.java 2>&1 |
        diff <(sed -n 's|^// prints: ||p' examples/Usage.java) -
done
