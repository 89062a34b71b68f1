# shellcheck shell=bash disable=SC2154 # ../run.sh sources this file, and sets the variables
# The checks that run randomly generated brokers: waits, groups and brokers.

# Checks that large reservations rarely starve.
check_waits() {
    g++ -std=c++17 -O2 -rdynamic -Iinclude tests/compat/random_waits.cpp -L"$target/release" -lqueuecore -o "$target/compat/waits"
    LD_LIBRARY_PATH=$target/release "$with_timeout" "$target/compat/waits"
    pass "random waits"
}

# play_brokers PROGRAM LIBRARY_DIRECTORY: runs a build of random_brokers.cpp, and prints the results. Its three seed
# ranges simulate brokers that use only the API of 0.2.0, that also use later calls, and that use the recommended setup.
play_brokers() {
    local first count=500
    [[ -z ${RELEASES:-} ]] || count=2000
    for first in 0 1000000 2000000; do LD_LIBRARY_PATH=$2 "$with_timeout" "$1" $first $((first + ${BROKERS:-$count})); done
}

# Checks that brokers do no worse with groups than with bare cursors.
check_groups() {
    local build=(g++ -std=c++17 -O2 -rdynamic -Iinclude tests/compat/random_brokers.cpp -L"$target/release" -lqueuecore)
    "${build[@]}" -o "$target/compat/bare"
    "${build[@]}" -o "$target/compat/groups" -DWITH_GROUPS
    play_brokers "$target/compat/bare" "$target/release" >"$target/compat/bare.txt" &
    play_brokers "$target/compat/groups" "$target/release" >"$target/compat/groups.txt"
    wait $!
    tests/compat/compare_brokers.py bare "$target"/compat/{bare,groups}.txt
    pass "random brokers with groups"
}

# compare_brokers RULES [COMPILER FLAG]: simulates the same brokers with the old and the current library, and fails on a
# regression in hangs or store reads. RULES, a version or "groups", selects the criteria in compare_brokers.py.
compare_brokers() {
    local library
    library=$(cd "$today" && library_of "$commit")
    g++ -std=c++17 -O2 -rdynamic -Iinclude "${@:2}" "$today/tests/compat/random_brokers.cpp" "$library" -o ../brokers
    play_brokers ../brokers "${library%/*}" >../brokers-release.txt &
    play_brokers ../brokers "$target/release" >../brokers-today.txt
    wait $!
    "$today/tests/compat/compare_brokers.py" "$1" ../brokers-{release,today}.txt
}

check_brokers() {
    compare_brokers "$release"
    if [[ -e include/queuecore/group.hpp ]]; then
        echo "With groups:"
        compare_brokers groups -DWITH_GROUPS
    fi
}
