#!/usr/bin/env bash
# test-docs.sh [PROGRAM...]: builds and runs programs in examples/, all by default, and compares the pages with them.
# The default includes tests/examples, which runs the example brokers through failures, and docs/getting-started.md.
#
# A program's expected output is in its last comments, after "prints:".
# The programs need `make build`, those in Java `scripts/build-java.sh`.
# Those in C and C++ run with AddressSanitizer, which also finds leaks.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/common.sh
trap - ERR # it counts failures itself
programs=$target/docs-test
mkdir -p "$programs"
failed=0
# The sanitizers of GCC 12 crash where the kernel randomises 32 bits of an address. Containers may forbid turning that off.
fixed_addresses=()
if setarch -R true 2>/dev/null; then fixed_addresses=(setarch -R); fi

# check NAME COMMAND...: counts the command as a test.
check() {
    local name=$1
    shift
    if "$@"; then
        pass "$name"
    else
        failed=$((failed + 1))
        echo "FAILED: $name"
    fi
}

build_and_run() {
    # Optimizing these programs would take longer than running them.
    local source=$1 program=$programs/${1##*/}.out flags=(-O0 -g1 -fsanitize=address -Werror)
    if [[ $source == *.java ]]; then
        "$with_timeout" java -cp "java/queuecore/target/queuecore-$version.jar" "$source"
    else
        [[ $source != *tests/* ]] || flags+=("$(doctest_main)")
        compile_example "$source" "$program" "${flags[@]}" &&
            LD_LIBRARY_PATH=$target/release "$with_timeout" "${fixed_addresses[@]}" "$program"
    fi
}

# prints_expected SOURCE COMMAND...
prints_expected() {
    "${@:2}" | diff <(sed -n 's|^// prints: ||p' "$1") -
}

# Compiling every example a second time would take too long, so this tries one per language.
examples_run_as_the_index_says() {
    local language
    scripts/build-examples.sh examples/usage.{c,cpp,rs} examples/Usage.java || return
    for language in c cpp rs; do
        prints_expected examples/usage.$language "$with_timeout" "$target/examples/usage-$language" || return
    done
    prints_expected examples/Usage.java "$with_timeout" java -cp "$target/examples/queuecore.jar:$target/examples" Usage
}

# Runs the README's commands in a stand-in for a clone, because the build directory may be elsewhere. The library is already built.
readme_commands_run() (
    local clone=$programs/clone commands
    commands=$(sed -n '/^## A first program/,/^## /p' README.md | awk '/^```/ { inside = /sh$/; next } inside')
    rm -rf "$clone"
    mkdir -p "$clone/target"
    ln -s -t "$clone" "$PWD/examples" "$PWD/include"
    ln -s -t "$clone/target" "$target/release"
    cd "$clone" || return
    prints_expected examples/orders.cpp "$with_timeout" bash -ec "make() { [[ \$* == build ]]; }; $commands"
)

is_each_example_in_the_index() {
    local source status=0
    for source in examples/*.{c,cpp,rs,java}; do
        grep -qF "](${source##*/})" examples/README.md || { echo "examples/README.md does not list $source" && status=1; }
    done
    return $status
}

is_each_test_directory_in_the_manual() {
    local directory status=0
    for directory in tests/*/; do
        grep -q "^| [^|]*\`$(basename "$directory")\`" docs/testing.md || { echo "docs/testing.md does not list $directory" && status=1; }
    done
    return $status
}

if (($# == 0)); then
    set -- examples/*.{c,cpp,rs,java} tests/examples/*.{c,cpp}
    for language in C++ C Rust Java; do
        check "getting started in $language" "$with_timeout" python3 -B scripts/follow_tutorial.py "$language"
    done
    check "the commands in the README" readme_commands_run
    check "the programs of make examples" examples_run_as_the_index_says
    check "the index of the examples" is_each_example_in_the_index
    check "the table of test directories" is_each_test_directory_in_the_manual
fi
for source in "$@"; do
    check "$source" prints_expected "$source" build_and_run "$source"
done
check "the links and code blocks of all pages" scripts/check_docs.py
echo "$passed passed, $failed failed"
((failed == 0))
