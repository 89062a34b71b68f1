# shellcheck shell=bash disable=SC2154 # ../run.sh sources this file, and sets the variables
# The checks that build an old release's C and C++ programs: abi, sweep, examples, demo and headers.

# build_and_run_test OPTIMIZATION_FLAG SOURCE: builds a test with the old headers, and runs it with the current library.
build_and_run_test() {
    local program=../programs/${2##*/}.out compiler=(g++ -std=gnu++17)
    [[ $2 != *.c ]] || compiler=(gcc -std=gnu99)
    quietly "${compiler[@]}" "$1" -pthread -Iinclude -Ibindings/blazingmq -I"$(blazingmq_tests .)/bde" "$2" \
        -L"$target/release" -lqueuecore -o "$program" &&
        LD_LIBRARY_PATH=$target/release quietly "$with_timeout" "$program"
}

# Checks that the old release's C and C++ tests, built with the old headers, pass with the current library.
check_abi() {
    local source name level=-O1 tests=()
    [[ $(soname "$target/release/libqueuecore.so") == "libqueuecore.so.${release%.*}" ]]
    is_checked_in_full || level=-O0
    for source in "$(blazingmq_tests .)"/*.cpp tests/cpp/*.cpp; do
        name=$(basename "$source" _test.cpp)
        if is_checked_in_full || [[ $name == blazingmq || -e $today/include/queuecore/$name.hpp ]]; then tests+=("$source"); fi
    done
    ((${#tests[@]}))
    mkdir -p ../programs
    export -f build_and_run_test blazingmq_tests quietly
    printf '%s\0' "${tests[@]}" tests/c/*.c |
        target=$target with_timeout=$with_timeout xargs -0 -n 1 -P "$(nproc)" bash -c 'build_and_run_test "$@"' - $level
}

# Checks that the old release's example body_release.hpp still copes with stalled consumers on the current library.
check_sweep() {
    LIBRARY=$target/release/libqueuecore.so CARGO_TARGET_DIR=$PWD/target LOADS=${LOADS:-20} \
        quietly scripts/test-loads.sh release_body{,+weighted}
}

# Releases up to 0.2.8 have their examples in docs/.
examples_directory() { if [[ -d docs/examples ]]; then echo docs/examples; else echo examples; fi; }

# Checks that the old release's C and C++ examples run with the current library.
check_examples() {
    local runner=(scripts/test-docs.sh "$(examples_directory)"/*.{c,cpp}) # up to 0.2.11
    [[ -e ${runner[0]} ]] || runner=(examples/tests/run.sh examples/*.{c,cpp} examples/*/main.{c,cpp})
    # LIBRARY_BUILT_IN keeps the old runner from replacing the current library with its own.
    CARGO_TARGET_DIR=$target LIBRARY_BUILT_IN=$target quietly "$with_timeout" "${runner[@]}"
}

# Checks that the old release's demo program (cpp-example) builds and runs with the current library.
check_demo() {
    quietly cmake -S cpp-example -B ../demo-build -DCMAKE_CXX_FLAGS=-O1 -Dqueuecore_DIR="$PWD/cmake" -DQUEUECORE_TARGET_DIR="$target"
    quietly cmake --build ../demo-build -j "$(nproc)"
    quietly "$with_timeout" ../demo-build/queuecore-demo ../demo
}

# is_repeated_source SOURCE: succeeds if SOURCE can be skipped, because neither it nor its local headers have changed
# since the old release. Benchmarks are never skipped, because no other test suite compiles them.
is_repeated_source() {
    local includes file
    [[ $1 != benches/* && $1 != */bench/* ]] && includes=$(gcc -MM -MG -nostdinc -I. "$1" 2>/dev/null) || return 1
    for file in $includes; do [[ ! -f $file ]] || is_repeat "$file" || return 1; done
}

# sources_to_compile FIND_TEST...: prints the matching sources, NUL-separated, unless is_repeated_source skips them.
sources_to_compile() {
    local source
    find tests "$(examples_directory)" cpp-example benches bindings "$@" | while read -r source; do
        is_repeated_source "$source" || printf '%s\0' "$source"
    done
}

# Checks that the old release's tests, examples, demo and benchmarks compile with the current headers.
check_headers() {
    local each=(xargs -0 --no-run-if-empty -n 1 -P "$(nproc)")
    local flags=(-fsyntax-only -Wall -Wextra -Werror -Wno-deprecated-declarations
        -I"$today/include" -I"$today/bindings/blazingmq" -I"$today/bindings/blazingmq/tests/bde")
    sources_to_compile -name '*.c' | "${each[@]}" gcc -std=c99 "${flags[@]}"
    sources_to_compile -name '*.cpp' -not -path '*/backlog/*' | "${each[@]}" g++ -std=c++17 "${flags[@]}"
    # The header in bindings/blazingmq/backlog wraps a BlazingMQ header, so its tests require extra include directories.
    find "$(blazingmq_tests .)" -path '*/backlog/*.cpp' -print0 | "${each[@]}" g++ -std=c++17 \
        -I"$today/bindings/blazingmq/backlog" -I"$(blazingmq_tests .)/bmq" "${flags[@]}"
}
