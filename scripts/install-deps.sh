#!/usr/bin/env bash
# install-deps.sh [cpp] [java] [bench] [lint]: installs the Debian packages that the library needs, and those of its C++
# programs, its Java parts, its benchmarks and `make lint`. Does nothing if all are there.
set -euo pipefail

if ! command -v cargo >/dev/null; then
    echo "Rust is missing. Install it from https://rustup.rs, then run this again." >&2
    exit 1
fi

missing=()
has_header() { echo "#include <$1>" | g++ -E -x c++ - >/dev/null 2>&1; }
command -v cc >/dev/null || missing+=(gcc libc6-dev)
for part in "$@"; do
    case $part in
    cpp)
        command -v g++ >/dev/null || missing+=(g++)
        command -v cmake >/dev/null || missing+=(cmake)
        has_header sqlite3.h || missing+=(libsqlite3-dev)
        ;;
    java)
        command -v javac >/dev/null || missing+=(default-jdk-headless)
        command -v mvn >/dev/null || missing+=(maven)
        python3 -c "import ensurepip" 2>/dev/null || missing+=(python3-venv)
        ;;
    bench)
        has_header boost/unordered/unordered_flat_map.hpp || missing+=(libboost1.81-dev)
        ;;
    lint)
        command -v shellcheck >/dev/null || missing+=(shellcheck)
        command -v clang-tidy >/dev/null || missing+=(clang-tidy)
        ;;
    esac
done
((${#missing[@]})) || exit 0

if ! command -v apt-get >/dev/null; then
    echo "Please install these packages (the names are Debian's): ${missing[*]}" >&2
    exit 1
fi
echo "Installing ${missing[*]}"
sudo=()
[[ $(id -u) == 0 ]] || sudo=(sudo)
"${sudo[@]}" apt-get update -qq
"${sudo[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "${missing[@]}" >/dev/null
