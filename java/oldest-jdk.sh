# shellcheck shell=bash
# Sets $oldest to the directory of the oldest installed JDK that JUnit supports, which is 17 or later, and $oldest_version
# to its major version. It looks next to the default JDK and in /usr/lib/jvm, unless $JDK names a directory.

# major_version DIRECTORY: prints the major version of the JDK in DIRECTORY, or nothing if there is no JDK.
major_version() {
    [[ ! -x $1/bin/java || ! -r $1/release ]] || sed -n 's/^JAVA_VERSION="\([0-9]*\).*/\1/p' "$1/release"
}

default=${JAVA_HOME:-$(dirname "$(dirname "$(realpath "$(command -v java)")")")}
candidates=("$default" "$(dirname "$default")"/* /usr/lib/jvm/*)
[[ -z ${JDK:-} ]] || candidates=("$JDK")
oldest='' oldest_version=0
for directory in "${candidates[@]}"; do
    version=$(major_version "$directory")
    if ((${version:-0} >= 17 && (oldest_version == 0 || version < oldest_version))); then
        oldest=$directory oldest_version=$version
    fi
done

if [[ -n ${JDK:-} && -z $oldest ]]; then
    echo "JDK is \"$JDK\", which is not a JDK 17 or later. Set it to a directory with bin/java and a release file, or unset it." >&2
    exit 2
fi
