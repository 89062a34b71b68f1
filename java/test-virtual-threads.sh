#!/usr/bin/env bash
# Runs the tests of the Java memory tracker with virtual threads.
set -euo pipefail
cd "$(dirname "$0")/.."
scripts/install-deps.sh java
scripts/build-java.sh test --projects queuecore -Dthreads=virtual -Djvm.options=--enable-native-access=org.queuecore

# Check that Java prints no warning when it runs with the --enable-native-access options given in docs/usage.md.
declare -A path_options=([class]="--class-path" [module]="--add-modules org.queuecore --module-path")
for path in class module; do
    access=$(tr '\n' ' ' <docs/usage.md | grep -oP "[-\w=.]+(?=. for the $path path)")
    # shellcheck disable=SC2086 # an entry of path_options can hold several arguments, which must be split
    tests/harness/with-timeout.sh java "$access" ${path_options[$path]} java/queuecore/target/classes examples/Usage.java 2>&1 |
        diff <(sed -n 's|^// prints: ||p' examples/Usage.java) -
done
