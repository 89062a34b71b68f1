# shellcheck shell=bash disable=SC2154 # ../run.sh sources this file, and sets the variables
# The check that C++ code built with old and current headers can share a process.

# class_sizes INCLUDE_DIRECTORY: prints the size and alignment of every class in the headers, even private ones.
class_sizes() {
    g++ -std=c++17 -fsyntax-only -fdump-lang-class=stdout -I"$1" "$today/tests/compat/mixed/steps.cpp" |
        awk '/^Class (queuecore::|qc_)/ && !/<lambda/ { name = $0; getline; size = $0; getline; print name size $0 }' | sort -u
}

# mix_builds OPTIMIZATION_FLAG: runs a program built with the current headers, with a plugin built with the old ones.
mix_builds() {
    local mixed=$today/tests/compat/mixed build=(g++ -std=c++17 "$1" -Wall -Wextra -Werror -pthread -fPIC -L"$target/release")
    [[ -e $todays_half/steps$1.o ]] || "${build[@]}" -I"$today/include" -c "$mixed/steps.cpp" -o "$todays_half/steps$1.o"
    "${build[@]}" -Iinclude -DIS_RELEASE -shared "$mixed/steps.cpp" -lqueuecore -o "../plugin$1.so"
    "${build[@]}" "$mixed/main.cpp" "$todays_half/steps$1.o" "../plugin$1.so" -lqueuecore -o "../mixed$1"
    LD_LIBRARY_PATH=$target/release "$with_timeout" "../mixed$1"
}

# Checks that a plugin built with the current headers works when it is loaded after one built with the old headers. In
# that order, the dynamic linker resolves the inline functions that both define to the old versions.
load_after_release() {
    local mixed=$today/tests/compat/mixed build=(g++ -std=c++17 -O0 -Wall -Wextra -Werror -pthread -fPIC -L"$target/release")
    [[ -e $todays_half/later.so ]] || "${build[@]}" -I"$today/include" -shared "$mixed/later_plugin.cpp" -lqueuecore -o "$todays_half/later.so"
    "${build[@]}" -Iinclude -DIS_RELEASE -shared "$mixed/later_plugin.cpp" -lqueuecore -o ../earlier.so
    "${build[@]}" "$mixed/later_main.cpp" -Wl,--no-as-needed ../earlier.so "$todays_half/later.so" -lqueuecore -o ../later
    LD_LIBRARY_PATH=$target/release "$with_timeout" ../later
}

compare_class_sizes() {
    [[ -e $todays_half/sizes.txt ]] || class_sizes "$today/include" >"$todays_half/sizes.txt"
    class_sizes include >../sizes.txt
    grep --quiet 'queuecore::Reservation ' ../sizes.txt
    # The read pool's classes may change size if their inline namespace is renamed, so ignore its former namespaces.
    local namespace
    namespace=$(grep -oPm 1 'inline namespace \K\w+' "$today/include/queuecore/read_pool.hpp")
    sed -i "/::read_pool_v[0-9]*::/ { /::$namespace::/!d }" ../sizes.txt
    if comm -23 ../sizes.txt "$todays_half/sizes.txt" | grep .; then
        echo "The classes above were removed, or changed size or alignment, since $release. Restore their layout." >&2
        return 1
    fi
}

# Checks that no C++ class has changed its layout, so that code built with old and current headers can share objects.
check_layout() {
    # Test both -O0, where program and plugin share one copy of each inline function, and -O2, where each has its own.
    local unoptimized status=0
    (compare_class_sizes; mix_builds -O0) &
    unoptimized=$!
    (mix_builds -O2; load_after_release) &
    wait $! || status=$?
    wait $unoptimized || status=$?
    return $status
}
