#!/usr/bin/env bash
# Checks the API reference, and the links and code blocks of all pages. Also follows the commands in the README and in
# docs/getting-started.md.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/common.sh
trap - ERR # it counts failures itself
scripts/install-deps.sh python cpp java
make build docs

# Runs the README's commands in a stand-in for a clone, because the build directory may be elsewhere. The library is already built.
readme_commands_run() (
    local clone=$target/docs-test/clone commands
    commands=$(sed -n '/^## A first program/,/^## /p' README.md | awk '/^```/ { inside = /sh$/; next } inside')
    rm -rf "$clone"
    mkdir -p "$clone/target"
    ln -s -t "$clone" "$PWD/examples" "$PWD/include"
    ln -s -t "$clone/target" "$target/release"
    cd "$clone" || return
    prints_expected examples/orders.cpp "$with_timeout" bash -ec "make() { [[ \$* == build ]]; }; $commands"
)

is_each_test_directory_in_the_manual() {
    local directory status=0
    for directory in tests/*/; do
        grep -q "^| [^|]*\`$(basename "$directory")\`" tests/README.md || { echo "tests/README.md does not list $directory" && status=1; }
    done
    return $status
}

"$with_timeout" tests/docs/check_api_reference.py "$target/docs"
for language in C++ C Rust Java; do
    check "getting started in $language" "$with_timeout" python3 -B tests/docs/follow_tutorial.py "$language"
done
check "the commands in the README" readme_commands_run
check "the table of test directories" is_each_test_directory_in_the_manual
check "the links and code blocks of all pages" scripts/check_docs.py
echo "$passed passed, $failed failed"
((failed == 0))
