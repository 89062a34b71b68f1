# shellcheck shell=bash
# Sets $newest to the newest installed JDK's directory ($JDK overrides it), and $newest_version to its major version.

# major_version DIRECTORY: prints the major version of the JDK in DIRECTORY, or nothing if there is no JDK.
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
    echo "JDK is \"$JDK\", which is not a JDK. Set it to a directory with bin/java and a release file, or unset it." >&2
    exit 2
fi
