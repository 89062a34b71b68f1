#!/usr/bin/env bash
# Compiles the public C++ headers against libc++, with their templates instantiated. It differs from libstdc++ in its
# transitive includes, and marks more results as [[nodiscard]] with each version, so this uses the newest Clang that has it.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/common.sh

libcxx=
for compiler in $(compgen -c clang++ | sort --version-sort --reverse); do
    libcxx=$("$compiler" -stdlib=libc++ -include version -E -P -x c++ - <<<_LIBCPP_VERSION 2>/dev/null | tail -n 1) && break
    libcxx=
done
[[ -n $libcxx ]] || { echo "No Clang with libc++ is installed. Run scripts/install-deps.sh libc++" >&2 && exit 1; }
libcxx=$((libcxx >= 160000 ? libcxx / 10000 : libcxx / 1000)) # the major version; the format changed in 16
((libcxx >= 22)) || echo "SKIPPED: the [[nodiscard]] checks of libc++ 22, since only version $libcxx is installed"

compile=("$compiler" -stdlib=libc++ -fsyntax-only -Wall -Wextra -Wpedantic -Werror -D_LIBCPP_REMOVE_TRANSITIVE_INCLUDES
    -Iinclude -Ibindings/blazingmq -Itests/blazingmq/bde)
backlog=(-Ibindings/blazingmq/backlog -Itests/blazingmq/bmq -Wno-gnu-include-next tests/blazingmq/backlog/backlog_test.cpp)
for standard in c++17 c++20 c++2b; do
    "${compile[@]}" -std=$standard tests/compat/wrappers.cpp
    "${compile[@]}" -std=$standard "${backlog[@]}"
    pass "the headers compile as $standard with libc++ $libcxx"
done
# These also instantiate the member templates, with the arguments that real programs pass.
"${compile[@]}" -std=c++17 examples/*.cpp
pass "the examples compile with libc++ $libcxx"
