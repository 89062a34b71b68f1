#!/usr/bin/env bash
# run.sh [UNITTEST ARGUMENT...]: tests the stores of the example brokers. The arguments go to unittest, for example
# `-v test_salvage` or `-k checkpoint`. SEEDS sets the number of simulated power losses per broker, and FIRST_SEED sets
# the first random seed. Set CPP_BROKER or STOMP_BROKER to test another broker executable.
set -euo pipefail
for name in CPP_BROKER STOMP_BROKER; do
    [[ ${!name:-} == */* ]] || continue # a bare name is looked up in PATH
    path=$(realpath -e "${!name}")
    export "$name=$path"
done
cd "$(dirname "$0")/../../.."
source scripts/common.sh
scripts/install-deps.sh cpp python sqlite
make build
[[ -n ${STOMP_BROKER:-} ]] || make build-stomp-broker
sources=examples/store/tests programs=$target/stores
mkdir -p "$programs"

# is_outdated PROGRAM PATH...: succeeds if PROGRAM is missing, or older than a C or C++ file under one of the paths.
is_outdated() { [[ ! -e $1 || -n $(find "${@:2}" -newer "$1" \( -name '*.[ch]' -o -name '*.[ch]pp' \) -print -quit) ]]; }

export STOMP_BROKER=${STOMP_BROKER:-$target/stomp/release/stomp-broker}
# LD_PRELOAD cannot hold a path with a space, so the dynamic linker finds this library by its name.
export DISK_LIBRARY=disk.so LD_LIBRARY_PATH=$programs${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}
if is_outdated "$programs/$DISK_LIBRARY" $sources/disk.c; then
    gcc -std=gnu23 -O1 -Wall -Wextra -Werror -shared -fPIC $sources/disk.c -o "$programs/$DISK_LIBRARY"
fi
if [[ ! -v CPP_BROKER ]]; then
    export CPP_BROKER=$programs/cpp-broker
    if is_outdated "$CPP_BROKER" $sources/stomp_adapter.cpp examples/{.,broker,store,prometheus}/*.hpp include; then
        compile_example $sources/stomp_adapter.cpp "$CPP_BROKER" -Werror
    fi
fi

export PYTHONPATH=$PWD/examples/stomp-broker/tests
cd $sources
exec "$with_timeout" python3 -B -m unittest "$@"
