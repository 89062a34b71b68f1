#!/usr/bin/env bash
# Runs the tests of Java's tracker on the newest installed JDK, with virtual threads.
# It looks beside the default JDK and in /usr/lib/jvm. JDK names the folder of another one.
set -euo pipefail
cd "$(dirname "$0")/.."
first_with_virtual_threads=21
# Since this version, a virtual thread can lose its carrier while it holds a monitor.
first_with_unpinned_monitors=24

source scripts/newest-jdk.sh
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

# With the options of the manual, Java prints no warning.
declare -A path_options=([class]="--class-path" [module]="--add-modules org.queuecore --module-path")
for path in class module; do
    access=$(tr '\n' ' ' <docs/usage.md | grep -oP "[-\w=.]+(?=. for the $path path)")
    # shellcheck disable=SC2086 # several options
    scripts/with-timeout.sh "$newest/bin/java" "$access" ${path_options[$path]} java/queuecore/target/classes examples/Usage.java 2>&1 |
        diff <(sed -n 's|^// prints: ||p' examples/Usage.java) -
done
