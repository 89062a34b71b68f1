#!/usr/bin/env bash
# build-cmake.sh SOURCES BUILD [CMAKE FLAG...] [-- PROGRAM...]: builds a CMake project of this repository against the output
# of `make build`, in the directory BUILD of the target directory. By default, it builds all programs.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/common.sh
trap - ERR # the compiler has explained the failure
sources=$1 build=$target/$2 flags=()
shift 2
while (($#)) && [[ $1 != -- ]]; do
    flags+=("$1")
    shift
done
programs=("${@:2}")

quietly cmake -S "$sources" -B "$build" -DCMAKE_BUILD_TYPE=Release -DCMAKE_RULE_MESSAGES=OFF -DCMAKE_TARGET_MESSAGES=OFF \
    -Dqueuecore_DIR="$PWD/cmake" -DQUEUECORE_TARGET_DIR="$target" "${flags[@]}"
cmake --build "$build" -j "$(nproc)" --target "${programs[@]:-all}" -- --quiet
