#!/usr/bin/env bash
# Runs the tests of Java's tracker on the newest installed JDK, with virtual threads.
# It looks beside the default JDK and in /usr/lib/jvm. JDK names the folder of another one.
set -euo pipefail
cd "$(dirname "$0")/.."
first_with_virtual_threads=21
# Since this version, a virtual thread can lose its carrier while it holds a monitor.
first_with_unpinned_monitors=24

# major_version FOLDER: prints nothing if that is no JDK.
major_version() {
    [[ ! -x $1/bin/java || ! -r $1/release ]] || sed -n 's/^JAVA_VERSION="\([0-9]*\).*/\1/p' "$1/release"
}

default=${JAVA_HOME:-$(dirname "$(dirname "$(realpath "$(command -v java)")")")}
candidates=("$default" "$(dirname "$default")"/* /usr/lib/jvm/*)
[[ -z ${JDK:-} ]] || candidates=("$JDK")
newest='' newest_version=0
for folder in "${candidates[@]}"; do
    version=$(major_version "$folder")
    if ((${version:-0} > newest_version)); then
        newest=$folder newest_version=$version
    fi
done

if [[ -n ${JDK:-} && -z $newest ]]; then
    echo "JDK is \"$JDK\", which is not the folder of a JDK" >&2
    exit 2
fi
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
