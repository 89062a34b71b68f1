#!/usr/bin/env bash
# lint-sources.sh [FILE...]: checks C and C++ files with clang-tidy, and Java files with `javac -Xlint -Werror`.
# Paths start at the top of the repository. The files in .lint-ignore are only checked if they are named.
#
# clang-tidy takes several seconds per file. So by default, it checks the files that have changed since the commit in
# .ci/last-passed, and a header as part of a source that includes it. With TEST_SCALE=full, or if .clang-tidy has changed,
# it checks every file by itself, so that the static analyzer also visits the functions of a header that no source reaches.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/common.sh
scratch=$target/lint
maven=(mvn --batch-mode --quiet -Dstyle.color=never)

# sources: prints the C, C++ and Java files of the working tree that are not exempt.
sources() {
    git ls-files --cached --others --exclude-standard -- '*.c' '*.h' '*.cpp' '*.hpp' '*.java' |
        grep --invert-match --line-regexp --fixed-strings "$(cat .lint-ignore && git ls-files --deleted)"
}

# tidy HEADERS FILE: also reports faults in the included headers that match the regular expression.
tidy() {
    local headers=$1 file=$2 flags=(-x c++ -std=c++23) output
    [[ $file != *.c ]] || flags=(-std=c23)
    # A header that C programs include is checked as C.
    if [[ $file == *.h ]] && git grep --quiet --untracked "include.*[\"/<]${file##*/}" -- '*.c'; then
        flags=(-x c -std=gnu23)
    fi
    if [[ $file == *.h || $file == *.hpp ]]; then
        flags+=(-Wno-unused-function -Wno-unused-variable -Wno-pragma-once-outside-header)
    fi
    # A header that wraps another of the same name only works when it is found in the include path.
    if grep --quiet '^#include_next' "$file"; then
        flags+=(-include "${file##*/}")
    fi
    # By default, the analyzer spends seconds on each function that uses the C++ library.
    output=$(clang-tidy-22 --quiet --header-filter="$headers" "$file" -- -Wall -Wextra "${flags[@]}" \
        -Xclang -analyzer-config -Xclang max-nodes=10000 -Iinclude -Ibindings/blazingmq{,/backlog} -Ibindings/blazingmq/tests/{bde,bmq} 2>&1) ||
        { echo "$output" && return 1; }
}
export -f tidy

# without_included_headers LIST: leaves out the headers that a C or C++ source in the list includes.
without_included_headers() {
    local included
    included=$({ grep -E '\.(c|cpp)$' <<<"$1" || true; } | xargs --no-run-if-empty gcc -MM -MG -nostdinc -Iinclude |
        { grep -oP '\S+\.h(pp)?(?!\S)' || true; } | xargs --no-run-if-empty realpath --canonicalize-missing --relative-to=.)
    grep --invert-match --line-regexp --fixed-strings "$included" <<<"$1"
}

lint_native() {
    local headers names=("$@" "${reported_files[@]}")
    headers=$(IFS='|' && echo "/(${names[*]##*/})\$")
    printf '%s\0' "$@" | xargs -0 -n 1 -P "$(nproc)" bash -c 'tidy "$@"' - "$headers"
}

lint_java() {
    # java/pom.xml sets these options for its modules. The other files need their classes, and the benchmarks a jar.
    scripts/build-java.sh package -DskipTests
    local file module classpath
    local -A dependencies
    mkdir -p "$scratch"
    for file in "$@"; do
        [[ $file != java/queuecore*/src/*/java/* ]] || continue
        classpath=java/queuecore/target/classes:java/queuecore-activemq/target/classes
        module=$(dirname "$file")
        while [[ $module == */* && ! -e $module/pom.xml ]]; do module=${module%/*}; done
        if [[ -e $module/pom.xml ]]; then
            if [[ ! -v dependencies[$module] ]]; then
                "${maven[@]}" -f "$module/pom.xml" dependency:build-classpath -Dmdep.outputFile="$scratch/classpath"
                dependencies[$module]=$(<"$scratch/classpath")
            fi
            classpath+=:$module/src/main/java:$module/src/test/java:${dependencies[$module]}
        fi
        javac -Xlint:all,-path -Werror -proc:none -implicit:none -cp "$classpath" -d "$scratch" "$file"
    done
}

files=("$@") reported_files=() native=() java=()
if (($# == 0)); then
    list=$(sources)
    mapfile -t reported_files <<<"$list"
    changed=$(changed_files)
    if [[ ${TEST_SCALE:-} != full ]] && ! grep --quiet --line-regexp .clang-tidy <<<"$changed"; then
        # javac is quick, and a change to one Java class can cause a warning in another.
        list=$(grep --line-regexp --fixed-strings "$changed"$'\n'"$(git ls-files '*.java')" <<<"$list")
        list=$(without_included_headers "$list")
    fi
    mapfile -t files <<<"$list"
fi
for file in "${files[@]}"; do
    [[ -f $file ]] || { echo "No such file: $file" >&2 && exit 1; }
    if [[ $file == *.java ]]; then java+=("$file"); else native+=("$file"); fi
done
((${#native[@]} == 0)) || lint_native "${native[@]}"
((${#java[@]} == 0)) || lint_java "${java[@]}"
