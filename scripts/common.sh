# shellcheck shell=bash disable=SC2034 # the scripts that source this file use the variables
# Variables and functions shared by the build and test scripts. Source this file from the repository root.
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
first_with_groups=4c9e2a2 # the commit of release 0.2.4
with_timeout=$PWD/scripts/with-timeout.sh

passed=0
set -o errtrace
trap 'echo "FAILED after $passed tests, in line $LINENO of ${BASH_SOURCE[0]}: $BASH_COMMAND" >&2' ERR
pass() { passed=$((passed + 1)) && echo "ok  $1"; }

# quietly COMMAND...: runs COMMAND, and prints the command line and its output only if it fails.
quietly() {
    local output
    output=$("$@" 2>&1) || { printf '%s\n' "$*" "$output" >&2 && return 1; }
}

# play_seeds FILE COUNT COMMAND...: runs a simulation for the random seeds 0 to COUNT - 1, split over two processes, and
# writes the output to FILE in seed order. COMMAND receives a first seed and a count as its last arguments.
play_seeds() {
    local file=$1 count=$2 half=$(($2 / 2)) status=0
    "$with_timeout" "${@:3}" 0 $half >"$file" &
    "$with_timeout" "${@:3}" $half $((count - half)) >"$file.rest" || status=$?
    wait $! || status=$?
    cat "$file.rest" >>"$file"
    rm "$file.rest"
    return $status
}

# add_rust_target TRIPLE: installs Rust's standard library for the target TRIPLE, unless it is already installed.
add_rust_target() { [[ -d $(rustc --print target-libdir --target "$1") ]] || quietly rustup target add "$1"; }

# use_zig: makes the cross-compilation tools Zig and cargo-zigbuild available, and installs them if they are missing.
use_zig() {
    export PATH=$target/tools/bin:$PATH
    if ! command -v cargo-zigbuild >/dev/null || ! python3 -c 'import ziglang' 2>/dev/null; then
        python3 -m venv "$target/tools"
        "$target/tools/bin/pip" install --quiet cargo-zigbuild ziglang
        hash -r # Make the shell forget the cached path of the system's python3, which has no ziglang module.
    fi
}

# releases: prints the version and the commit of each release, oldest first.
releases() { grep '^[0-9]' tests/compat/releases.txt; }

# sources_of COMMIT: extracts the source tree of COMMIT, and prints the path of its directory.
sources_of() {
    local folder
    folder=$target/commits/$(git rev-parse --short "$1^{commit}") || return
    mkdir -p "$folder"
    git archive "$1" | tar -x -C "$folder" || return
    echo "$folder"
}

# library_of COMMIT: builds the shared library of a commit, and prints its path.
library_of() (
    # Take a lock, because test suites that run in parallel may build the same commit.
    mkdir -p "$target"
    exec 9>"$target/commits.lock"
    flock 9
    folder=$(sources_of "$1") || return
    # Override the user's Cargo build directory, which the current sources share and where the soname link would end up.
    CARGO_BUILD_BUILD_DIR=$folder/target \
        cargo build --release --locked --quiet --manifest-path "$folder/Cargo.toml" --target-dir "$folder/target" || return
    echo "$folder/target/release/libqueuecore.so"
)

# rust_dependencies: prints the directory in which `make build` leaves the crates that libqueuecore.rlib depends on.
rust_dependencies() { echo "$(cargo metadata --no-deps --format-version 1 | grep -oP '"build_directory":"\K[^"]+')/release/deps"; }

soname() { readelf --dynamic "$1" | sed -n 's/.*(SONAME).*\[\(.*\)\]/\1/p'; }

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

# new_project DIRECTORY: creates a standalone CMake project that builds examples/history.cpp as the program `broker`.
# Standard input supplies the last lines of CMakeLists.txt, which add the dependency on queuecore.
new_project() {
    mkdir -p "$1"
    cp examples/history.cpp "$1/broker.cpp"
    printf '%s\n' 'cmake_minimum_required(VERSION 3.16)' 'project(broker CXX)' \
        'add_executable(broker broker.cpp)' "$(cat)" >"$1/CMakeLists.txt"
}

# run_broker COMMAND...: runs a build of examples/history.cpp, and compares its output with the `// prints:` comments.
run_broker() { "$with_timeout" "$@" | diff <(sed -n 's|^// prints: ||p' examples/history.cpp) -; }

# build_and_run DIRECTORY [CMAKE OPTION...]: builds a project created by new_project, and checks its program's output.
build_and_run() {
    quietly cmake -S "$1" -B "$1/build" "${@:2}"
    quietly cmake --build "$1/build"
    run_broker "$1/build/broker"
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
    diff -r bindings/blazingmq "$prefix/include/queuecore/blazingmq"
    check_static_library "$prefix/lib/libqueuecore.a"
    {
        page_lines find_package cmake
        echo 'add_library(plugin MODULE broker.cpp)'
        page_lines 'The static library' cmake
    } | new_project "$project"
    build_and_run "$project" -DCMAKE_PREFIX_PATH="$prefix"
    exports "$project/build/libplugin.so" | awk '/^qc_/ { exit 1 }'
    page_script pkg-config | env --chdir="$project" PKG_CONFIG_PATH="$prefix/lib/pkgconfig" sh
    LD_LIBRARY_PATH=$prefix/lib run_broker "$project/broker"
}

# compile_example SOURCE PROGRAM [C/C++ FLAG...]: compiles a C, C++ or Rust program against the output of `make build`.
compile_example() {
    local flags=(-Wall -Wextra -Wpedantic -Iinclude -o "$2" -L"$target/release" "-Wl,-rpath,$target/release" -lqueuecore -pthread "${@:3}")
    if grep -q sqlite3 "$1"; then flags+=(-lsqlite3); fi
    case $1 in
    *.c) gcc -std=c99 "$1" "${flags[@]}" ;;
    *.cpp) g++ -std=c++17 "$1" "${flags[@]}" ;;
    *.rs)
        rustc --edition 2024 -D warnings "$1" -o "$2" \
            --extern queuecore="$target/release/libqueuecore.rlib" -L dependency="$(rust_dependencies)"
        ;;
    *) echo "$1 is not a C, C++ or Rust program." >&2 && return 1 ;;
    esac
}

# doctest_main: compiles the main function that the C++ doctest programs share into a static library, and prints its
# path. Unlike an object file, the library is left out of a program that has its own main function and no TEST_CASE.
doctest_main() (
    # Parallel suites share the compiled main function. A checksum gives each release and compiler its own copy.
    compile=(g++ -std=c++17 -Wall -Wextra -Werror tests/harness/doctest_main.cpp)
    checksum=$("${compile[@]}" -E | md5sum) || return
    file=$target/doctest/${checksum%% *}
    mkdir -p "$target/doctest"
    exec 9>"$file.lock"
    flock 9
    [[ -e $file.a ]] || { "${compile[@]}" -c -o "$file.o" && ar rcs "$file.a" "$file.o"; } || return
    echo "$file.a"
)
