# shellcheck shell=bash
# Functions that follow docs/packages.md and check an installation. Source this file from the repository root.
source scripts/common.sh

# page_lines HEADING LANGUAGE [DIRECTORY]: prints the first LANGUAGE code block under HEADING in docs/packages.md. The
# placeholder /path/to/queuecore is replaced by DIRECTORY, which defaults to the current directory.
page_lines() {
    awk -v heading="### $1" -v fence='```'"$2" '
        inside && /^```/ { exit }
        inside { print; next }
        /^#/ { in_section = $0 == heading }
        in_section && $0 == fence { inside = 1 }
        END { exit !inside }' docs/packages.md | sed "s|/path/to/queuecore|${3:-$PWD}|"
}

# page_script HEADING: prints the shell commands under HEADING in docs/packages.md as a script that runs without sudo.
page_script() {
    echo 'set -e; sudo() { "$@"; }'
    page_lines "$1" sh
}

# new_project DIRECTORY: creates a standalone CMake project that builds examples/dedup.cpp as the program `broker`.
# Standard input supplies the last lines of CMakeLists.txt, which add the dependency on queuecore.
new_project() {
    mkdir -p "$1"
    cp examples/dedup.cpp "$1/broker.cpp"
    # An installed package must also work with the CMake of the distribution that it is installed on.
    printf '%s\n' 'cmake_minimum_required(VERSION 3.16)' 'project(broker CXX)' \
        'add_executable(broker broker.cpp)' "$(cat)" >"$1/CMakeLists.txt"
}

# run_broker COMMAND...: runs a build of examples/dedup.cpp, and compares its output with the `// prints:` comments.
run_broker() { prints_expected examples/dedup.cpp "$with_timeout" "$@"; }

# build_and_run DIRECTORY [CMAKE OPTION...]: builds a project created by new_project, and checks its program's output.
build_and_run() {
    quietly cmake -S "$1" -B "$1/build" "${@:2}"
    quietly cmake --build "$1/build"
    run_broker "$1/build/broker"
}

# check_bundle DIRECTORY: installs a project that build_and_run has built with the lines of `bundle_lines`, and checks
# that its program runs with a copy of the library in that installation.
bundle_lines() { page_lines 'Install the library with your broker' cmake; }
check_bundle() {
    quietly cmake --install "$1/build" --prefix "$1/bundle"
    [[ $(realpath -e "$1/bundle/lib/libqueuecore.so.$(series_of "$version")") == "$(realpath "$1")"/bundle/* ]]
    run_broker "$1/bundle/bin/broker"
}

# check_static_library ARCHIVE: links the whole archive into a shared object, which must export exactly the functions of
# queuecore.h. Then links a program against that object, to check that the installed glibc resolves all its imports.
check_static_library() {
    "${CROSS_COMPILE:-}gcc" -shared -Wl,--no-undefined,--whole-archive "$1" -Wl,--no-whole-archive -lpthread -ldl -lm -o "$1.plugin"
    diff <(c_functions) <(exports "$1.plugin")
    "${CROSS_COMPILE:-}gcc" -Iinclude examples/usage.c "$1.plugin" -pthread -o "$1.program"
    rm "$1.plugin" "$1.program"
}

c_functions() { grep -oP '\bqc_\w+(?=\()' tests/abi.txt | sort -u; }
exports() { "${CROSS_COMPILE:-}nm" --dynamic --defined-only "$1" | awk '{ print $3 }' | sort; }

# check_installed PREFIX DIRECTORY: tests the installation in PREFIX by following docs/packages.md in a new project.
check_installed() {
    local prefix=$1 project=$2
    diff -r --exclude=blazingmq include "$prefix/include"
    # The installation must have each BlazingMQ header, but none of their tests, stubs or benchmarks.
    diff <(cd bindings/blazingmq && find . -name '*.h' -not -path './tests/*' -not -path './bench/*' -exec md5sum {} + | sort) \
        <(cd "$prefix/include/queuecore/blazingmq" && find . -type f -exec md5sum {} + | sort)
    check_static_library "$prefix/lib/libqueuecore.a"
    {
        page_lines find_package cmake
        bundle_lines
        echo 'add_library(plugin MODULE broker.cpp)'
        page_lines 'The static library' cmake
    } | new_project "$project"
    build_and_run "$project" -DCMAKE_PREFIX_PATH="$prefix"
    check_bundle "$project"
    exports "$project/build/libplugin.so" | awk '/^qc_/ { exit 1 }'
    page_script pkg-config | env --chdir="$project" PKG_CONFIG_PATH="$prefix/lib/pkgconfig" sh
    LD_LIBRARY_PATH=$prefix/lib run_broker "$project/broker"
}
