#!/usr/bin/env bash
# paging.sh: runs the paging tests in C, C++ and Rust, including both simulators. With PROMISES_ONLY=1, it leaves out the
# tests of rules, and ONLY is a regular expression that selects C and C++ tests. `make test-promises` and `make test-paging`
# call it, and tests/README.md has the other options.
set -euo pipefail
[[ ! -f ${LIBRARY:=} ]] || LIBRARY=$(realpath "$LIBRARY")
cd "$(dirname "$0")/.."
source scripts/common.sh
trap - ERR # it continues after a failure
scripts/install-deps.sh cpp doctest valgrind

# A commit's library and headers get today's tests, in a copy of this tree.
if [[ -n $LIBRARY && ! -f $LIBRARY ]]; then
    check_comparable "$LIBRARY"
    commit=$(git rev-parse --short "$LIBRARY^{commit}")
    copy=$target/paging/$commit parts=(src include cmake build.rs Cargo.toml Cargo.lock)
    rm -rf "$copy/tree"
    mkdir -p "$copy/tree"
    git ls-files -z --cached --others --exclude-standard -- . "${parts[@]/#/:!}" | tar -c --null --ignore-failed-read -T - | tar -x -C "$copy/tree"
    git archive "$commit" "${parts[@]}" | tar -x -C "$copy/tree"
    LIBRARY='' CARGO_TARGET_DIR=$copy/target MAKEFLAGS=--no-print-directory exec "$copy/tree/tests/paging.sh"
fi

make build
library=$(library_under_test)
libraries=$(loadable_library "$library")
scripts/build-cmake.sh tests test-build -DSIMULATIONS=ON

excluded='^(blazingmq|backlog|chrono_history|common|dedup|field_cases|first_use|history|many_cpus|sandbox|usage|waits)'
skipped=()
[[ ${TEST_SCALE:-} == full ]] || excluded+='|\+ahead$'
if [[ ${FEATURES:-} == *engine* ]]; then
    # The engine in src/paging has no bare cursors yet.
    excluded+='|a_bare_cursor_and_its_neighbouring_groups'
else
    excluded+='|\.engine_'
fi
if [[ -n ${PROMISES_ONLY:-} ]]; then
    excluded+='|\.rule_'
    skipped=(--skip rule_)
fi

status=0
ulimit -d $((4 << 20)) # a runaway test must not exhaust the machine
LD_LIBRARY_PATH=$libraries ctest --test-dir "$target/test-build" --output-on-failure --no-tests=error -j "$(nproc)" -R "${ONLY:-.}" -E "$excluded" ||
    status=1
if [[ -n $LIBRARY ]]; then
    echo "SKIPPED: the Rust tests, which need the library's sources. Pass a commit instead of a file."
else
    cargo test --locked --quiet --config "target.'cfg(all())'.runner=['tests/harness/with-timeout.sh']" --features "async ${FEATURES:-}" \
        --no-fail-fast --test={cursor,group,owning,footprint,usage} -- "${skipped[@]}" || status=1
    LD_LIBRARY_PATH=$libraries tests/same_reads/run.sh || status=1
fi
exit $status
