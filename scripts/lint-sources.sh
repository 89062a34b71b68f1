#!/usr/bin/env bash
# lint-sources.sh [FILE...]: checks C and C++ files with clang-tidy, and Java files with `javac -Xlint -Werror`.
# Paths start at the top of the repository. Files that already existed in 0.2.0 are only checked if they are named.
#
# clang-tidy takes several seconds per file. So by default, it checks the files that have changed in more than their
# place or formatting since all files last passed, which is at `last_passed` or the latest release, whichever is newer.
# It checks a header as part of a source that includes it. With LINT=all, or if .clang-tidy may have become stricter, it
# checks every file by itself, so that the static analyzer also visits the functions of a header that no source reaches.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/common.sh
scratch=$target/lint
baseline=9f67689
last_before_moves=37299e3 # files that moved before this commit lost their exemption, and are still checked
last_passed=d0d4667d # when this script gets slow, name a newer commit at which it has passed
maven=(mvn --batch-mode --quiet -Dstyle.color=never)

# files_since COMMIT FILTER: prints the sources that match this --diff-filter of git, and the untracked ones.
files_since() {
    local patterns=('*.c' '*.h' '*.cpp' '*.hpp' '*.java')
    git diff --name-only --no-renames --diff-filter="$2" "$1" -- "${patterns[@]}"
    git ls-files --others --exclude-standard -- "${patterns[@]}"
}

# without_unchanged COMMIT: copies a list of files, except those that have only been moved or reformatted since this
# commit. It keeps reformatted files with a NOLINT comment, which formatting can move to another line.
without_unchanged() {
    local file old
    local -A old_path
    while read -r old file; do old_path[$file]=$old; done < <(moves_since "$1")
    while read -r file; do
        old=$1:${old_path[$file]:-$file}
        if git cat-file -e "$old" 2>/dev/null; then
            ! is_same_code <(git show "$old") "$file" || continue
            [[ $file == *.java ]] || grep --quiet NOLINT "$file" ||
                ! is_same_code <(git show "$old" | clang-format-22 --assume-filename="$file") "$file" || continue
        fi
        echo "$file"
    done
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
    scripts/has-commit.sh $baseline
    [[ ${LINT:-all} == all ]] || { echo "LINT is \"$LINT\", but its only value is all" >&2 && exit 2; }
    read -r _ latest < <(releases | tail -n 1)
    scripts/has-commit.sh "$latest"
    scripts/has-commit.sh $last_passed
    if git merge-base --is-ancestor "$latest" $last_passed; then latest=$last_passed; fi
    # The exempt files are those of the baseline, whose examples were in docs/. They keep that status when they move.
    exempt=$(git ls-tree -r --name-only $baseline | sed 's|^docs/||')
    exempt+=$'\n'$(moves_since $last_before_moves | awk 'NR == FNR { exempt[$1]; next } $1 in exempt { print $2 }' <(echo "$exempt") -)
    list=$(files_since $baseline A | grep --invert-match --line-regexp --fixed-strings "$exempt")
    mapfile -t reported_files <<<"$list"
    # Adding a line that turns off a check cannot make a file fail.
    stricter=$(git show "$latest:.clang-tidy" | diff - .clang-tidy | grep '^[<>]' | grep --invert-match '^> *-[a-z]' || true)
    if [[ ${LINT:-} != all && -z $stricter ]]; then
        # javac is quick, and a change to one Java class can cause a warning in another.
        changed=$(files_since "$latest" AM | without_unchanged "$latest" && git ls-files '*.java')
        list=$(grep --line-regexp --fixed-strings "$changed" <<<"$list")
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
